package faultcmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/logstore/vfs"
)

// DevMarker identifies a directory of `cordwood dev --dir`, and is locked while that runs.
const DevMarker = "cordwood-dev.lock"

var devNodeDir = regexp.MustCompile(`^n\d+$`)

// openDevDir makes a temporary directory, which release removes, or else locks the one to keep.
func openDevDir(a *cli.App, keep string, nodes int) (dir string, release func() error, err error) {
	if keep == "" {
		clearStale(a, os.TempDir())
		return makeOwnedDir(os.TempDir(), DemoPrefix+"dev-")
	}
	if dir, err = filepath.Abs(keep); err != nil {
		return "", nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", nil, err
	}
	if err := checkDevDir(dir, nodes); err != nil {
		return "", nil, err
	}
	lock, err := vfs.OS{}.Lock(filepath.Join(dir, DevMarker))
	if err != nil {
		return "", nil, &cli.Failure{Code: cli.ExitOther, Err: fmt.Errorf("--dir %s: %w", dir, err), Hint: "another cordwood dev may be using it"}
	}
	return dir, lock.Close, nil
}

// checkDevDir accepts an empty directory, or one that dev has used with the same number of nodes.
func checkDevDir(dir string, nodes int) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	_, err = os.Stat(filepath.Join(dir, DevMarker))
	foreign, found := errors.Is(err, os.ErrNotExist), 0
	for _, e := range entries {
		if foreign && e.Name() != "lost+found" {
			return cli.Usage(fmt.Sprintf("--dir %s holds files that are not from cordwood dev: name an empty or new directory", dir))
		}
		if devNodeDir.MatchString(e.Name()) {
			found++
		}
	}
	if found != 0 && found != nodes {
		return cli.Usage(fmt.Sprintf("--dir %s holds the data of %s: use --nodes %d, or another directory", dir, cli.Count(found, "node"), found))
	}
	return nil
}
