package harness

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// diagSocketID is struct inet_diag_sockid of sock_diag(7).
type diagSocketID struct {
	LocalPort, RemotePort [2]byte
	Local, Remote         [16]byte
	Interface             uint32
	Cookie                uint64
}

// socketInode looks up one IPv4 TCP connection in constant time. The inode is 0 if the connection was closed or reset. ok is false if
// the kernel cannot tell.
func socketInode(local, remote netip.AddrPort) (inode uint32, ok bool) {
	inode, err := querySocket(local, remote)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, hasSockDiag()
	}
	return inode, err == nil
}

// hasSockDiag looks up a socket that is known to exist, because a kernel without sock_diag for TCP reports every socket as missing.
var hasSockDiag = sync.OnceValue(func() bool {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return false
	}
	defer func() { _ = l.Close() }()
	_, err = querySocket(addrPort(l.Addr()), netip.AddrPort{})
	return err == nil
})

// querySocket returns the inode of a socket, or fs.ErrNotExist. The remote address of a listener is zero.
func querySocket(local, remote netip.AddrPort) (inode uint32, err error) {
	id := diagSocketID{Cookie: ^uint64(0)} // any cookie
	binary.BigEndian.PutUint16(id.LocalPort[:], local.Port())
	binary.BigEndian.PutUint16(id.RemotePort[:], remote.Port())
	copy(id.Local[:], local.Addr().Unmap().AsSlice())
	copy(id.Remote[:], remote.Addr().Unmap().AsSlice())
	req := struct { // inet_diag_req_v2
		unix.NlMsghdr
		Family, Protocol uint8
		_                [6]byte
		ID               diagSocketID
	}{Family: unix.AF_INET, Protocol: unix.IPPROTO_TCP, ID: id}
	req.NlMsghdr = unix.NlMsghdr{Len: uint32(binary.Size(req)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	var resp struct { // inet_diag_msg
		unix.NlMsghdr
		Errno int32 // negative; only in an NLMSG_ERROR
		ID    diagSocketID
		_     [16]byte
		Inode uint32
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, err
	}
	f := os.NewFile(uintptr(fd), "sock_diag")
	defer func() { _ = f.Close() }()
	if err := f.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return 0, err
	}
	if err := binary.Write(f, binary.NativeEndian, req); err != nil {
		return 0, err
	}
	if err := binary.Read(f, binary.NativeEndian, &resp); err != nil {
		return 0, err
	}
	switch {
	case resp.Type != unix.SOCK_DIAG_BY_FAMILY:
		return 0, unix.Errno(-resp.Errno)
	case resp.ID.RemotePort != id.RemotePort: // the kernel fell back to a listener on the local port
		return 0, fs.ErrNotExist
	}
	return resp.Inode, nil
}
