package vfs

// uncachedFS is the optional interface of an FS that supports OpenUncached. A wrapper of an FS should forward it.
type uncachedFS interface {
	openUncached(name string) (File, error)
}

// OpenUncached opens an existing file for reads that come from the device: they neither use nor fill the page cache. Any offset and
// length may be read. A file system that cannot bypass its cache, such as Mem or tmpfs, opens the file as Open does.
func OpenUncached(fsys FS, name string) (File, error) {
	if u, ok := fsys.(uncachedFS); ok {
		return u.openUncached(name)
	}
	return fsys.Open(name)
}

func (f *Fault) openUncached(name string) (File, error) {
	return f.open(OpOpen, name, func(name string) (File, error) { return OpenUncached(f.inner, name) })
}
