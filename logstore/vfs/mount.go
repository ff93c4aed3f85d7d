package vfs

// MountID is LookupMountID, with 0 if the id is unknown.
func MountID(name string) uint64 {
	id, _ := LookupMountID(name)
	return id
}
