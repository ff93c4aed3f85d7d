package logstore

import (
	"bytes"
	"errors"
	"slices"

	"cordwood/logstore/record"
)

// Kafka's format has no checksum over the epoch file, nor over a batch's leader epoch. If they disagree after a crash, epochSumFile tells
// which is right. It is never synced, and earlier versions do not update it: a mismatch only leaves the epoch file unverified.

// writeEpochsChecksum records what the epoch file holds once it is current. The caller holds mu, or the log is not open yet.
func (l *Log) writeEpochsChecksum(es epochs) error {
	return writeFileAt(l.dir.fs, l.file(epochSumFile), 0, []byte(checksum(encodeEpochs(es))))
}

// epochSumSize is the length of the checksum. Any bytes after it count only if they match it.
const epochSumSize = 8

// noteDeferredEpochs is writeEpochsChecksum for epochs that the file does not have yet. They follow the checksum, and end with a zero byte.
func (l *Log) noteDeferredEpochs(es epochs) error {
	content := encodeEpochs(es)
	return writeFileAt(l.dir.fs, l.file(epochSumFile), 0, slices.Concat([]byte(checksum(content)), content, []byte{0}))
}

// readEpochSum returns the checksum, and the epochs that noteDeferredEpochs has stored with it, if any.
func (f *Found) readEpochSum() (sum string, deferred epochs) {
	b, err := f.readListed(epochSumFile)
	if err != nil || len(b) < epochSumSize {
		return "", nil
	}
	sum = string(b[:epochSumSize])
	content, _, _ := bytes.Cut(b[epochSumSize:], []byte{0})
	if checksum(content) == sum {
		deferred, _ = decodeEpochs(content) // nil if they are malformed
	}
	return sum, deferred
}

// failIfOffline handles the error of a write that nothing depends on. A lack of space or file descriptors does not fail its caller.
func (d *Dir) failIfOffline(err error) error {
	err = d.handleError(err)
	if errors.Is(err, record.ErrDirOffline) {
		return err
	}
	return nil
}

// verifyEpochs compares the epoch file with its checksum. That is written before an epoch's first batch, so an intact file is also current,
// unless a power loss or a copy of a running node has kept older versions of both files.
func (f *Found) verifyEpochs(sum string) {
	f.epochsIntact = !f.epochsLost && sum == checksum(encodeEpochs(f.onDisk))
	f.epochsVerified = f.epochsIntact && f.listed && f.dir.pageCacheSurvived()
}
