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
	if _, err := f.inject(OpOpen, name); err != nil {
		return nil, err
	}
	inner, err := OpenUncached(f.inner, name)
	if err != nil {
		return nil, err
	}
	return &faultFile{File: inner, fs: f, uncached: true}, nil
}
