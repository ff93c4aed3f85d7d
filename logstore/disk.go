package logstore

import (
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"syscall"
	"time"

	"cordwood/logstore/record"
)

// diskState is the condition of a directory's disk.
type diskState struct {
	failure atomic.Pointer[error] // set once, by the first failed write or fsync
	full    atomic.Bool           // a write ran out of space; cleared when space is available
	low     atomic.Bool           // free space is below DiskStop
	free    atomic.Int64
	total   atomic.Int64
	// internalStop is the free space below which internal topics are rejected too. It is set when the disk becomes low.
	internalStop atomic.Int64
	reserveLent  atomic.Bool // see lendReserve
}

// usageInterval is how often Tick reads the disk's usage. fullMargin is how much must be free, beside the reserve,
// before a full directory accepts records again.
const (
	usageInterval = time.Second
	fullMargin    = 1 << 20
)

// State returns free and total bytes of the disk (-1 if unknown), and whether the directory failed or is full.
func (d *Dir) State() (free, total int64, offline, full bool) {
	return d.state.free.Load(), d.state.total.Load(), d.state.failure.Load() != nil, d.state.full.Load() || d.state.low.Load()
}

// DiskStop returns DirOptions.DiskStop.
func (d *Dir) DiskStop() int64 { return d.opt.DiskStop }

// checkOnline returns an error once the directory has failed.
func (d *Dir) checkOnline() error {
	if p := d.state.failure.Load(); p != nil {
		return fmt.Errorf("%w: %w", record.ErrDirOffline, *p)
	}
	return nil
}

// checkClientSpace rejects clients' records on a disk that is full or nearly full.
func (d *Dir) checkClientSpace() error {
	if d.state.low.Load() {
		return fmt.Errorf("%w: less than %d bytes are free in %s", record.ErrDirFull, d.opt.DiskStop, d.path)
	}
	return d.checkReplicaSpace()
}

// checkInternalSpace rejects records of internal topics once they have used their share of a nearly full disk. Until then consumers can
// join groups and commit, and so catch up.
func (d *Dir) checkInternalSpace() error {
	if stop := d.state.internalStop.Load(); d.state.low.Load() && d.state.free.Load() < stop {
		return fmt.Errorf("%w: less than %d bytes are free in %s, the minimum for internal topics", record.ErrDirFull, stop, d.path)
	}
	return d.checkReplicaSpace()
}

// checkReplicaSpace rejects records on a full disk.
func (d *Dir) checkReplicaSpace() error {
	if d.state.full.Load() {
		return fmt.Errorf("%w: %s", record.ErrDirFull, d.path)
	}
	return nil
}

// handleError updates the directory's state after an I/O error. Lack of space marks it full, lack of file descriptors fails only
// this call, and anything else takes it offline until restart. It returns nil for nil.
func (d *Dir) handleError(err error) error {
	if err == nil || errors.Is(err, record.ErrDirFull) || errors.Is(err, record.ErrDirOffline) {
		return err
	}
	var sync *syncError
	if !errors.As(err, &sync) && isNoSpace(err) {
		if d.state.full.CompareAndSwap(false, true) {
			d.logger.Warn("disk full: refusing appends", "dir", d.path, "err", err)
			d.freeReserve()
		}
		return fmt.Errorf("%w: %w", record.ErrDirFull, err)
	}
	if !errors.As(err, &sync) && (errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)) {
		return fmt.Errorf("%w: %w", record.ErrNoDescriptor, err)
	}
	return d.markOffline(err)
}

// isNoSpace reports whether a disk or a quota is full.
func isNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// markOffline takes the directory out of service until restart.
func (d *Dir) markOffline(err error) error {
	if d.state.failure.CompareAndSwap(nil, &err) {
		d.logger.Error("log directory offline after a disk error", "dir", d.path, "err", err)
		if d.opt.OnOffline != nil {
			d.opt.OnOffline(err)
		}
	}
	if errors.Is(err, record.ErrDirOffline) {
		return err
	}
	return fmt.Errorf("%w: %w", record.ErrDirOffline, err)
}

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

// withReserve runs a write that startup requires. If the disk is full, which may have happened while the node was down, it frees the
// reserve and retries once.
func (d *Dir) withReserve(write func() error) error {
	err := write()
	var sync *syncError
	if err == nil || errors.As(err, &sync) || !isNoSpace(err) || !d.FreeReserve() {
		return err
	}
	return write()
}

// lendReserve frees the reserve until Registered if little else is free. Recovery writes indexes and snapshots, and a node that cannot
// start cannot delete records either.
func (d *Dir) lendReserve() {
	if free, _, err := d.fs.Usage(d.path); err == nil && free < d.opt.Reserve {
		d.state.reserveLent.Store(true)
		d.freeReserve()
	}
}

// restoreReserve ends lendReserve. The caller holds filesMu.
func (d *Dir) restoreReserve() error {
	if !d.state.reserveLent.Swap(false) || d.state.full.Load() { // checkUsage restores that of a full disk
		return nil
	}
	return d.makeReserve()
}

// freeReserve frees space for the metadata log.
func (d *Dir) freeReserve() {
	if err := d.fs.Remove(d.file(reserveFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.logger.Warn("failed to remove the reserve file", "dir", d.path, "err", err)
	}
}

// makeReserve writes the reserve file unless it exists at its size. A disk without space for it counts as full.
func (d *Dir) makeReserve() error {
	name := d.file(reserveFile)
	info, err := d.fs.Stat(name)
	if err == nil && info.Size() == d.opt.Reserve {
		return nil
	}
	if err == nil {
		if err := d.fs.Remove(name); err != nil {
			return err
		}
	}
	if d.opt.Reserve == 0 {
		return nil
	}
	err = d.writeReserve(name)
	if err != nil && isNoSpace(err) {
		d.state.full.Store(true)
		d.freeReserve()
		d.logger.Warn("no space for the reserve file: refusing appends", "dir", d.path, "bytes", d.opt.Reserve)
		return nil
	}
	return err
}

func (d *Dir) writeReserve(name string) error {
	f, err := d.fs.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	buf := getBuf(chunkSize)
	defer putBuf(buf)
	b := (*buf)[:chunkSize]
	clear(b)
	for at := int64(0); at < d.opt.Reserve; at += int64(len(b)) {
		if _, err := f.WriteAt(b[:min(int64(len(b)), d.opt.Reserve-at)], at); err != nil {
			return err
		}
	}
	return nil
}

// checkUsage reads the disk's usage and updates the directory's states. The caller holds filesMu.
func (d *Dir) checkUsage(now time.Time) {
	if now.Sub(d.usageCheckedAt) < usageInterval {
		return
	}
	d.usageCheckedAt = now
	free, total, err := d.fs.Usage(d.path)
	if err != nil {
		free, total = -1, -1
	}
	d.state.free.Store(free)
	d.state.total.Store(total)
	low := err == nil && free < d.opt.DiskStop
	if low && !d.state.low.Load() {
		d.state.internalStop.Store(free / 2) // not of DiskStop: the disk may be far below that already
	}
	switch changed := d.state.low.CompareAndSwap(!low, low); {
	case changed && low:
		d.logger.Warn("disk nearly full: rejecting produce requests", "dir", d.path, "free", free, "minimum", d.opt.DiskStop)
	case changed:
		d.logger.Info("enough free disk space again: accepting produce requests", "dir", d.path, "free", free, "minimum", d.opt.DiskStop)
	}
	if !d.state.full.Load() || d.state.reserveLent.Load() || free < d.opt.Reserve+fullMargin {
		return
	}
	if err := d.makeReserve(); err != nil {
		_ = d.markOffline(err)
		return
	}
	if _, err := d.fs.Stat(d.file(reserveFile)); err == nil || d.opt.Reserve == 0 {
		d.state.full.Store(false)
		d.logger.Info("disk space is available again: accepting appends", "dir", d.path, "free", free)
	}
}
