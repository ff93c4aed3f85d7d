package logstore

import (
	"errors"
	"path"

	"cordwood/logstore/record"
)

// Kafka's format has no checksum over the epoch file, nor over a batch's leader epoch. If they disagree after a crash, epochSumFile tells
// which is right. It is never synced, and earlier versions do not update it: a mismatch only leaves the epoch file unverified.

// writeEpochsChecksum records the content of the epoch file. The caller holds mu, or the log is not open yet.
func (l *Log) writeEpochsChecksum(es epochs) error {
	return l.dir.failIfOffline(writeFileAt(l.dir.fs, l.file(epochSumFile), 0, []byte(checksum(encodeEpochs(es)))))
}

// failIfOffline handles the error of a write that nothing depends on. A lack of space or file descriptors does not fail its caller.
func (d *Dir) failIfOffline(err error) error {
	err = d.handleError(err)
	if errors.Is(err, record.ErrDirOffline) {
		return err
	}
	return nil
}

// verifyEpochs compares the epoch file with its checksum. An epoch is written before its first batch, so an intact file is also current,
// unless a power loss or a copy of a running node has kept older versions of both files.
func (f *Found) verifyEpochs() {
	sum, err := readFile(f.dir.fs, path.Join(f.path, epochSumFile), smallFileMax)
	f.epochsIntact = err == nil && !f.epochsLost && string(sum) == checksum(encodeEpochs(f.onDisk))
	earlier := f.dir.session.Earlier
	sameBoot := len(earlier) > 0 && earlier[len(earlier)-1].SameBoot
	f.epochsVerified = f.epochsIntact && sameBoot && !f.dir.copied
}
