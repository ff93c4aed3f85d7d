//go:build integration && linux

package loops

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// failingDevice is a loop device with ext4 whose blocks can fail. Device-mapper's targets are often missing and return only EIO, so the
// loop device reads a FUSE file, whose errors pass through the block layer as the status of a real device does.
type failingDevice struct {
	mu    sync.Mutex
	image []byte
	bad   map[int64]unix.Errno // by block; a write cures one, as a disk remaps a sector
}

const deviceBlock = 4096

// mountFailingDevice puts the data directory of a node that has not started on such a device. It skips the test where that is not allowed.
func mountFailingDevice(t *testing.T, c *e2e.Cluster, n *harness.Node, bytes int) *failingDevice {
	d := &failingDevice{image: make([]byte, bytes), bad: map[int64]unix.Errno{}}
	require.NoError(t, os.WriteFile(image(n), nil, 0o600))
	fuse, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Skip("this user may not use FUSE:", err)
	}
	options := fmt.Sprintf("fd=%d,rootmode=100000,user_id=%d,group_id=%d", fuse, os.Getuid(), os.Getgid())
	if err := unix.Mount("failing", image(n), "fuse", 0, options); err != nil {
		t.Skip("this user may not mount FUSE:", errors.Join(err, unix.Close(fuse)))
	}
	go d.serve(fuse)
	t.Cleanup(func() { require.NoError(t, unix.Unmount(image(n), unix.MNT_DETACH)) })

	// Without direct I/O the loop driver turns every error into EIO.
	out, err := exec.Command("losetup", "--find", "--show", "--direct-io=on", image(n)).CombinedOutput()
	if err != nil {
		t.Skip("there is no loop device:", err, string(out))
	}
	loop := strings.TrimSpace(string(out))
	t.Cleanup(func() { e2e.Exec(t, "losetup", "--detach", loop) })
	e2e.Exec(t, "mkfs.ext4", "-q", "-b", fmt.Sprint(deviceBlock), "-E", "nodiscard", loop)
	require.NoError(t, os.MkdirAll(n.DataDir(), 0o755))
	e2e.Exec(t, "mount", loop, n.DataDir())
	t.Cleanup(func() {
		_ = c.Close() // or the file system is busy
		e2e.Exec(t, "umount", n.DataDir())
	})
	return d
}

// extentLine matches a line of filefrag: the first and last block in the file, and the first on the device.
var extentLine = regexp.MustCompile(`(?m)^ *\d+: *(\d+)\.\. *(\d+): *(\d+)\.\.`)

// fail destroys the block that holds a byte of a file, and makes reads of it fail.
func (d *failingDevice) fail(t *testing.T, file string, pos int64, errno unix.Errno) {
	out, err := exec.Command("filefrag", "-e", "-s", fmt.Sprint("-b", deviceBlock), file).CombinedOutput()
	require.NoError(t, err, string(out))
	for _, match := range extentLine.FindAllStringSubmatch(string(out), -1) {
		var numbers [3]int64
		for i := range numbers {
			numbers[i], err = strconv.ParseInt(match[i+1], 10, 64)
			require.NoError(t, err)
		}
		if block := pos / deviceBlock; numbers[0] <= block && block <= numbers[1] {
			d.mu.Lock()
			defer d.mu.Unlock()
			onDevice := numbers[2] + block - numbers[0]
			d.bad[onDevice] = errno
			clear(d.image[onDevice*deviceBlock:][:deviceBlock])
			return
		}
	}
	t.Fatalf("%s has no block at byte %d:\n%s", filepath.Base(file), pos, out)
}

// The requests of the FUSE protocol (linux/fuse.h) that a single file needs, and the sizes of its headers.
const (
	fuseGetattr = 3
	fuseOpen    = 14
	fuseRead    = 15
	fuseWrite   = 16
	fuseInit    = 26

	fuseInHeader  = 40
	fuseOutHeader = 16
	fuseWriteIn   = 40
	fuseMaxWrite  = 128 << 10
)

// serve responds to the kernel until the file is unmounted.
func (d *failingDevice) serve(fuse int) {
	defer func() { _ = unix.Close(fuse) }()
	request := make([]byte, 2*fuseMaxWrite)
	for {
		n, err := unix.Read(fuse, request)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return
		}
		body, errno := d.respond(binary.NativeEndian.Uint32(request[4:]), request[fuseInHeader:n])
		response := binary.NativeEndian.AppendUint32(nil, uint32(fuseOutHeader+len(body)))
		response = binary.NativeEndian.AppendUint32(response, uint32(-int32(errno)))
		response = append(response, request[8:16]...)      // the request's id
		_, _ = unix.Write(fuse, append(response, body...)) // it fails for a request that expects no response
	}
}

func (d *failingDevice) respond(opcode uint32, in []byte) (out []byte, errno unix.Errno) {
	d.mu.Lock()
	defer d.mu.Unlock()
	native := binary.NativeEndian
	switch opcode {
	case fuseInit:
		out = make([]byte, 64)
		native.PutUint32(out, 7) // protocol version 7.31
		native.PutUint32(out[4:], 31)
		native.PutUint32(out[20:], fuseMaxWrite)
	case fuseGetattr:
		out = make([]byte, 104)
		native.PutUint64(out[16:], 1) // inode
		native.PutUint64(out[24:], uint64(len(d.image)))
		native.PutUint32(out[76:], unix.S_IFREG|0o600)
		native.PutUint32(out[80:], 1) // links
	case fuseOpen:
		out = make([]byte, 16)
		native.PutUint32(out[8:], 1) // FOPEN_DIRECT_IO: the page cache would turn every error into EIO
	case fuseRead:
		from := min(int64(native.Uint64(in[8:])), int64(len(d.image)))
		to := min(from+int64(native.Uint32(in[16:])), int64(len(d.image)))
		for block := from / deviceBlock; block*deviceBlock < to; block++ {
			if errno := d.bad[block]; errno != 0 {
				return nil, errno
			}
		}
		out = append(out, d.image[from:to]...)
	case fuseWrite:
		from := int64(native.Uint64(in[8:]))
		written := int64(copy(d.image[from:], in[fuseWriteIn:]))
		for block := from / deviceBlock; block*deviceBlock < from+written; block++ {
			delete(d.bad, block)
		}
		out = native.AppendUint64(nil, 0)
		native.PutUint32(out, uint32(written))
	default:
		return nil, unix.ENOSYS
	}
	return out, 0
}
