package vfs

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
)

// badSector is the content of a bad sector. Keeping that state in the file makes it behave as on a real disk: the old bytes are gone,
// and it survives restarts and renames until it is overwritten.
var badSector = bytes.Repeat([]byte("** bad sector **"), sector/16)

// MarkBadSectors destroys the sectors that overlap the bytes [from, to) of a file. While a Rule with BadSectors applies, reads that overlap
// them fail; otherwise they return wrong bytes. The length of the file does not change.
func MarkBadSectors(f File, from, to int64) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	if from < 0 || from >= min(to, size) {
		return fmt.Errorf("%s has %d bytes, and none in [%d, %d)", f.Name(), size, from, to)
	}
	for pos := from - from%sector; pos < min(to, size); pos += sector {
		if _, err := f.WriteAt(badSector[:min(sector, size-pos)], pos); err != nil {
			return err
		}
	}
	return nil
}

// readableBytes returns how many of the n bytes from off on come before the first bad sector.
func readableBytes(f File, off int64, n int) (int, error) {
	b := make([]byte, sector)
	for pos := off - off%sector; pos < off+int64(n); pos += sector {
		got, err := f.ReadAt(b, pos)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		if got >= minBadSector && bytes.HasPrefix(badSector, b[:got]) {
			return int(max(0, pos-off)), nil
		}
	}
	return n, nil
}

// minBadSector is the length from which on the last, partial sector of a file can be told from ordinary data.
const minBadSector = 8

// badSectorError returns the error of an uncached read of the file's bad sectors, or nil if no rule with BadSectors names the file.
func (s *ruleSet) badSectorError(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.rules, func(r Rule) bool { return r.BadSectors && r.matches(OpRead, name) })
	if i < 0 {
		return nil
	}
	return ruleErrors[cmp.Or(s.rules[i].Error, "ENODATA")]
}

// SyscallConn refuses sendfile while the file may have bad sectors, so that the caller reads it with ReadAt.
func (f *faultConn) SyscallConn() (syscall.RawConn, error) {
	f.fs.reread()
	if f.fs.set.badSectorError(f.Name()) != nil {
		return nil, errors.ErrUnsupported
	}
	return f.Conn.SyscallConn()
}
