package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"
)

// Kafka's transaction index has no checksum, and a missing file means that nothing was aborted, so damage would silently expose
// aborted records. A second file (`.txncrc`) therefore holds a CRC-32 of each entry. It is never synced: losing it only costs a rebuild.

// txnChecksums returns the checksums of encoded index entries.
func txnChecksums(index []byte) (sums []byte) {
	for entry := range slices.Chunk(index, txnEntrySize) {
		sums = binary.BigEndian.AppendUint32(sums, crc32.ChecksumIEEE(entry))
	}
	return sums
}

// readCheckedTxnIndex returns a segment's encoded transaction index and whether it matches its checksums. A missing file is empty.
func (l *Log) readCheckedTxnIndex(s *segment) (index []byte, intact bool, err error) {
	index, err = readFile(l.dir.fs, s.sibling(txnSuffix), smallFileMax)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, err
	}
	sums, err := readFile(l.dir.fs, s.sibling(txnCRCSuffix), smallFileMax)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, err
	}
	return index, bytes.Equal(sums, txnChecksums(index)), nil
}

// expectTxnIndex records the content of the segment's transaction index for checkTxnIndex.
func (s *segment) expectTxnIndex(txns []AbortedTxn) {
	s.txnIndexCRC.Store(crc32.ChecksumIEEE(encodeTxnIndex(txns)))
}

// checkTxnIndex detects damage that happened while the log was open.
func (s *segment) checkTxnIndex(index []byte) error {
	if want := s.txnIndexCRC.Load(); want != 0 && crc32.ChecksumIEEE(index) != want {
		return fmt.Errorf("%w: %s fails its checksum", errTxnIndex, s.sibling(txnSuffix))
	}
	return nil
}

// replaceTxnIndex durably replaces a transaction index. stem is the segment's path without a suffix.
func (l *Log) replaceTxnIndex(stem string, txns []AbortedTxn) error {
	index := encodeTxnIndex(txns)
	if err := replaceFile(l.dir.fs, stem+txnSuffix, index, true); err != nil {
		return err
	}
	return replaceFile(l.dir.fs, stem+txnCRCSuffix, txnChecksums(index), false)
}

// writeEntry writes entry number i of a file whose entries have the same size.
func (l *Log) writeEntry(name string, i int, entry []byte) error {
	return writeFileAt(l.dir.fs, name, int64(i)*int64(len(entry)), entry)
}
