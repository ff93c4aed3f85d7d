package logstore

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"io/fs"

	"cordwood/logstore/vfs"
)

// The reserve file holds space for a full disk, where even deleting records takes a few small writes first. It is released in two steps.
// Most of it goes when the disk becomes full, for the metadata log and internal topics. The program that has filled the disk may take that
// space too, so the last part goes only when a start, a stop, a deletion or the metadata log cannot do without it.

// lastReserve returns the size of the last part.
func (d *Dir) lastReserve() int64 { return d.opt.Reserve / 8 }

// reserveSize returns the size of the reserve file, 0 if there is none.
func (d *Dir) reserveSize() int64 {
	info, err := d.fs.Stat(d.file(reserveFile))
	if err != nil {
		return 0
	}
	return info.Size()
}

func (d *Dir) missingReserve() int64 { return max(0, d.opt.Reserve-d.reserveSize()) }

// FreeReserve deletes the reserve file and marks the directory full, on behalf of another store that ran out of space on the same
// disk. It reports whether there was a reserve. Any goroutine may call it.
func (d *Dir) FreeReserve() bool {
	_, err := d.fs.Stat(d.file(reserveFile))
	had := err == nil
	if d.state.full.CompareAndSwap(false, true) {
		d.logger.Warn("disk full: refusing appends", "dir", d.path)
	}
	d.freeReserve()
	return had
}

// withReserve runs a write that a start or a deletion requires. If the disk is full, it frees the reserve and retries once.
func (d *Dir) withReserve(write func() error) error {
	err := write()
	var sync *syncError
	if err == nil || errors.As(err, &sync) || !isNoSpace(err) {
		return err
	}
	if !d.FreeReserve() {
		return err
	}
	return write()
}

// lendReserve frees the reserve if little else is free, until Registered or the next start. Recovery and a clean shutdown write indexes
// and snapshots. A node that cannot start cannot delete records either, and one that cannot stop cleanly reports a loss after a reboot.
func (d *Dir) lendReserve() {
	if free, _, err := d.fs.Usage(d.path); err == nil && free < d.opt.Reserve {
		d.state.reserveLent.Store(true)
		d.freeReserve()
	}
}

// restoreReserve ends lendReserve. The caller holds filesMu.
func (d *Dir) restoreReserve() error {
	if !d.state.reserveLent.Swap(false) || d.state.full.Load() { // refillReserve restores that of a full disk
		return nil
	}
	return d.makeReserve()
}

// freeReserve releases all of the reserve.
func (d *Dir) freeReserve() {
	if err := d.fs.Remove(d.file(reserveFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.logger.Warn("failed to remove the reserve file", "dir", d.path, "err", err)
	}
	d.readUsage()
	d.state.beginShortage()
}

// shrinkReserve releases all but the last part of the reserve.
func (d *Dir) shrinkReserve() {
	if d.reserveSize() < d.lastReserve() || truncateFile(d.fs, d.file(reserveFile), d.lastReserve()) != nil {
		d.freeReserve()
		return
	}
	d.readUsage()
	d.state.beginShortage()
}

// makeReserve writes the reserve file unless it is complete. A disk without space for it counts as full.
func (d *Dir) makeReserve() error {
	if d.opt.Reserve == 0 {
		if _, err := d.fs.Stat(d.file(reserveFile)); err != nil {
			return nil //nolint:nilerr // there is none to remove
		}
		return d.fs.Remove(d.file(reserveFile))
	}
	if d.reserveIsComplete() {
		return nil
	}
	err := d.writeReserve(d.opt.Reserve)
	if !isNoSpace(err) {
		return err
	}
	d.state.full.Store(true)
	d.shrinkReserve()
	d.logger.Warn("no space for the reserve file: refusing appends", "dir", d.path, "bytes", d.opt.Reserve)
	return nil
}

// reserveIsComplete reports whether the file has its size and does not end in zeros, as it does if an earlier release wrote it or a power
// loss left it sparse.
func (d *Dir) reserveIsComplete() (complete bool) {
	err := withFile(d.fs, d.file(reserveFile), func(f vfs.File, size int64) error {
		tail := make([]byte, min(size, 64))
		err := readFull(f, tail, size-int64(len(tail)))
		complete = size == d.opt.Reserve && len(bytes.Trim(tail, "\x00")) > 0
		return err
	})
	return err == nil && complete
}

// writeReserve writes random bytes, which a file system can neither compress nor deduplicate.
func (d *Dir) writeReserve(size int64) error {
	var key [aes.BlockSize]byte
	_, _ = rand.Read(key[:]) // it never fails
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return err
	}
	random := cipher.NewCTR(block, make([]byte, aes.BlockSize)) // much faster than the random generators, and a start waits for it
	f, err := d.fs.Create(d.file(reserveFile))
	if err != nil {
		return err
	}
	buf := getBuf(chunkSize)
	defer putBuf(buf)
	for at := int64(0); at < size && err == nil; at += chunkSize {
		chunk := (*buf)[:min(chunkSize, size-at)]
		clear(chunk)
		random.XORKeyStream(chunk, chunk)
		_, err = f.WriteAt(chunk, at)
	}
	return errors.Join(err, f.Close()) // a network file system may report a full disk only now
}

// refillReserve restores as much of a full disk's reserve as free bytes allow. With all of it, the directory accepts appends again. The
// caller holds filesMu.
func (d *Dir) refillReserve(free int64) {
	missing := d.missingReserve()
	if free >= 0 && free < missing+fullMargin {
		if missing == d.opt.Reserve && missing > 0 && free >= 2*d.lastReserve() {
			d.refillLastReserve()
		}
		return
	}
	if err := d.makeReserve(); err != nil {
		_ = d.handleError(err)
		return
	}
	if d.missingReserve() > 0 {
		return
	}
	d.state.full.Store(false)
	free = d.readUsage()
	if !d.isLow(free) { // otherwise checkUsage logs when produce requests are accepted
		d.logger.Info("disk space is available again: accepting appends", "dir", d.path, "free", free)
	}
}

func (d *Dir) refillLastReserve() {
	if err := d.writeReserve(d.lastReserve()); err != nil {
		_ = d.handleError(err)
		d.freeReserve()
	}
	d.readUsage()
}
