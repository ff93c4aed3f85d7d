package recordcmd

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// hasWaitingInput reports whether in is a file or pipe with unread bytes. It reads none, since they may be meant for a later command.
func hasWaitingInput(in io.Reader) bool {
	f, ok := in.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	switch {
	case err != nil:
		return false
	case info.Mode().IsRegular():
		at, err := f.Seek(0, io.SeekCurrent)
		return err == nil && at < info.Size()
	case info.Mode()&os.ModeNamedPipe == 0:
		return false
	}
	pipe := []unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLIN}}
	_, err = unix.Poll(pipe, 0)
	return err == nil && pipe[0].Revents&unix.POLLIN != 0
}
