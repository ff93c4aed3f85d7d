package servercmd

import (
	"cmp"
	"fmt"
	"path/filepath"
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
	strays, quarantined, err := divergedDirectories(disk, dir)
	if err != nil {
		warn("it is unknown whether this node has stray directories or quarantined replicas: %v", err)
	}
	if len(quarantined) > 0 {
		warn("quarantined replicas may have records that no other has: %s", shortList(quarantined))
	}
	if len(strays) > 0 {
		warn("stray directories are not replicated: %s", shortList(strays))
	}
	setAside, err := setAsideDirectories(disk, dir)
	if err != nil {
		warn("it is unknown whether this node has set-aside segments: %v", err)
	}
	if len(setAside) > 0 {
		warn("set-aside segments are not replicated: %s", shortList(setAside))
	}
}

func divergedDirectories(disk vfs.FS, dir string) (strays, quarantined []string, err error) {
	entries, err := disk.ReadDir(dir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), "-stray") {
			strays = append(strays, e.Name())
		} else if broker.MayBeQuarantined(filepath.Join(dir, e.Name())) {
			quarantined = append(quarantined, e.Name())
		}
	}
	return strays, quarantined, err
}

// setAsideDirectories returns paths relative to dir. It continues after an unreadable partition, and returns the first error.
func setAsideDirectories(disk vfs.FS, dir string) (paths []string, err error) {
	partitions, err := disk.ReadDir(dir)
	for _, p := range partitions {
		if !p.IsDir() {
			continue
		}
		entries, readErr := disk.ReadDir(filepath.Join(dir, p.Name()))
		err = cmp.Or(err, readErr)
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), "cordwood-aside-") {
				paths = append(paths, filepath.Join(p.Name(), e.Name()))
			}
		}
	}
	return paths, err
}
