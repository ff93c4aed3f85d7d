package vfs

import "syscall"

var systemUnreadableErrors = []error{syscall.EDEVERR}

var systemErrorAliases map[string]error
