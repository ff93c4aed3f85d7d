package servercmd

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/logstore/vfs"
)

const (
	propertiesFile = "meta.properties"
	propertiesMax  = 64 << 10
)

// localStep is a step in a data directory. Its cluster is the one that describeData names, whatever the flags lead to.
func localStep(action string) cli.Step {
	return cli.Step{Place: "this machine", Action: action, Reported: true}
}

// describeData names the node whose data a directory holds. Any other directory is an error.
func describeData(disk vfs.FS, dir string) (string, error) {
	f, err := disk.Open(filepath.Join(dir, propertiesFile))
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := disk.Stat(dir); err != nil {
			return "", &cli.Failure{Code: cli.ExitNotFound, Err: err}
		}
		return "", cli.NewFailure(cli.ExitRefused, "%s is not a node's data directory: it has no %s", dir, propertiesFile)
	}
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	properties := map[string]string{}
	for sc := bufio.NewScanner(io.NewSectionReader(f, 0, propertiesMax)); sc.Scan(); {
		if k, v, ok := strings.Cut(sc.Text(), "="); ok {
			properties[k] = v
		}
	}
	about := "the data of node " + cli.Dash(properties["node.id"])
	if id := properties["cluster.id"]; id != "" {
		about += " of cluster " + id
	}
	return about, nil
}
