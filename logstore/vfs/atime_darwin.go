package vfs

import "os"

// skipAccessTimes does nothing: darwin has no O_NOATIME.
func skipAccessTimes(*os.File) {}
