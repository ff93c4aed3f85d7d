package servercmd

import (
	"fmt"
	"strings"

	"cordwood/cluster/broker"
	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/logstore/vfs"
)

// warnOfOnlyCopies names what a reset may delete permanently. It never prevents the reset, which is the remedy for unreadable metadata.
func warnOfOnlyCopies(a *cli.App, disk vfs.FS, dir string) {
	warn := func(format string, args ...any) {
		fmt.Fprintln(a.Err, "warning:", cli.Visible(fmt.Sprintf(format, args...)))
	}
	partitions, err := broker.LastReplicas(dir)
	if err != nil {
		warn("it is unknown whether other nodes have this node's partitions: %v", err)
	}
	if len(partitions) > 0 {
		warn("by this node's metadata, no other replica is in sync for %s: %s", cli.Count(len(partitions), "partition"), shortList(partitions))
	}
	strays, err := strayDirectories(disk, dir)
	if err != nil {
		warn("it is unknown whether this node has stray directories: %v", err)
	}
	if len(strays) > 0 {
		warn("stray directories are not replicated: %s", shortList(strays))
	}
}

func strayDirectories(disk vfs.FS, dir string) (names []string, err error) {
	entries, err := disk.ReadDir(dir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), "-stray") {
			names = append(names, e.Name())
		}
	}
	return names, err
}
