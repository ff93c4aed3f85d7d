//go:build !linux

package proc

import "syscall"

// endWithParent needs Linux. Elsewhere a child outlives a parent that did not stop it, unless it exits at the end of its input.
func endWithParent(*syscall.SysProcAttr) {}
