package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// errParentExited ends a node or a command whose parent has died.
var errParentExited = errors.New("the parent process has exited")

// ExitWithParent ends the process at once when the other end of the pipe is closed. The kernel closes it however the parent dies.
func ExitWithParent(fd int) {
	f := os.NewFile(uintptr(fd), "leash")
	if f == nil {
		return
	}
	_, _ = io.Copy(io.Discard, f)
	fmt.Fprintln(os.Stderr, errParentExited)
	os.Exit(ExitOther)
}
