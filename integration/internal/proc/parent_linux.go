package proc

import "syscall"

// endWithParent has the kernel terminate the child if its parent exits without stopping it.
func endWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGTERM }
