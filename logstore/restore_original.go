package logstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"cordwood/logstore/vfs"
)

// original is the content of original.json: that file's own identity. The file is written in place and never replaced, so the
// identity differs in a copy of the directory. No other local state distinguishes a restored backup from the original.
type original struct {
	Version int `json:"version"` // 1
	vfs.FileID
	Sum string `json:"sum,omitempty"` // of this file; see SealJSON
}

var errOriginal = errors.New("malformed identity of the directory")

func decodeOriginal(b []byte) (original, error) {
	var o original
	if err := UnsealJSON(b, &o); err != nil {
		return original{}, fmt.Errorf("%w: %w", errOriginal, err)
	}
	if o.Version > 1 {
		return original{}, fmt.Errorf("%w: version %d", errNewerVersion, o.Version)
	}
	if o.Version != 1 {
		return original{}, fmt.Errorf("%w: version %d", errOriginal, o.Version)
	}
	return o, nil
}

// loadOriginal detects whether this directory is a copy. One without the file is new, or older than this feature, and is an original
// from now on. So is one whose file is damaged: marks.json still shows whether it was rolled back.
func (d *Dir) loadOriginal() error {
	b, err := readFile(d.fs, d.file(originalFile), smallFileMax)
	if errors.Is(err, fs.ErrNotExist) {
		return d.writeOriginal()
	}
	if err != nil {
		return err
	}
	o, err := decodeOriginal(b)
	if errors.Is(err, errNewerVersion) {
		return &FileError{originalFile, err}
	}
	if err != nil {
		d.reportLost(originalFile, "the directory counts as the original, not as a copy", err)
		return d.writeOriginal()
	}
	id, err := d.fs.Identity(d.file(originalFile))
	if err != nil {
		return err
	}
	d.copied = !o.Same(id)
	return nil
}

// writeOriginal makes this directory an original.
func (d *Dir) writeOriginal() error {
	f, err := d.fs.OpenReadWrite(d.file(originalFile))
	if err != nil {
		return err
	}
	defer f.Close()
	id, err := d.fs.Identity(d.file(originalFile))
	if err != nil {
		return err
	}
	b, err := json.Marshal(original{Version: 1, FileID: id, Sum: NoSum})
	if err != nil {
		return err
	}
	if err := f.Truncate(0); err != nil {
		return err
	}
	if _, err := f.WriteAt(SealJSON(append(b, '\n')), 0); err != nil {
		return err
	}
	if err := syncFile(f); err != nil {
		return err
	}
	return syncDir(d.fs, d.path)
}

// Clean reports whether the last process that opened a log shut down cleanly, so that unmodified logs are complete.
func (d *Dir) Clean() bool { return d.session.CleanFlag }

// Copied reports whether this directory is a copy, such as a restored backup. It lacks any later writes to the original.
func (d *Dir) Copied() bool {
	d.filesMu.Lock()
	defer d.filesMu.Unlock()
	return d.copied
}
