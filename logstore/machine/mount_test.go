package machine

import (
	"testing"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
)

func TestPlaceIsTheNearestMount(t *testing.T) {
	mounted := []*procfs.MountInfo{
		{MountPoint: "/", FSType: "ext4", Source: "/dev/sda1"},
		{MountPoint: "/data", FSType: "xfs", Source: "/dev/sdb"},
		{MountPoint: "/data", FSType: "btrfs", Source: "/dev/sdc"},
		{MountPoint: `/data\040two`, FSType: "tmpfs", Source: "none"},
	}
	for dir, want := range map[string]Mount{
		"/":               {"ext4", "/dev/sda1"},
		"/database":       {"ext4", "/dev/sda1"},
		"/data":           {"btrfs", "/dev/sdc"},
		"/data/cordwood":  {"btrfs", "/dev/sdc"},
		"/data two/three": {"tmpfs", "none"},
	} {
		require.Equal(t, want, findMount(mounted, dir), dir)
	}
	require.Zero(t, findMount(nil, "/"))
}
