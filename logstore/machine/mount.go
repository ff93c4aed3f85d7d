package machine

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/prometheus/procfs"
)

// Mount is the file system that holds a directory. It is empty on systems without mountinfo.
type Mount struct {
	FileSystem string // its type, such as ext4
	Device     string // such as /dev/sda1; for a file system without a device, what the mount names instead
}

// PlaceOf finds the file system of a directory.
func PlaceOf(dir string) (Mount, error) {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return Mount{}, err
	}
	mounts, err := procfs.GetMounts()
	if errors.Is(err, fs.ErrNotExist) {
		return Mount{}, nil
	}
	return findMount(mounts, dir), err
}

// findMount returns the mount with the longest path above dir. Of several at one path, the last one hides the others.
func findMount(mounts []*procfs.MountInfo, dir string) (p Mount) {
	longest := -1
	for _, m := range mounts {
		at := unescape(m.MountPoint)
		if inside := dir == at || strings.HasPrefix(dir, strings.TrimSuffix(at, "/")+"/"); inside && len(at) >= longest {
			longest, p = len(at), Mount{FileSystem: m.FSType, Device: unescape(m.Source)}
		}
	}
	return p
}

// unescape decodes the octal escapes of mountinfo.
var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace
