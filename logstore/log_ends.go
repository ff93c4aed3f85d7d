package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"sync"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// After a process crash the cluster trusts a replica to have every record that it has acknowledged. The checkpoint is seconds old, so
// it cannot tell a log whose newest batches were removed from one that never had them. endsFile can: it has every log's end offset.
//
// An entry is raised after the batches are written and before anyone sees them, and lowered before they are removed. So wherever the
// process dies, it covers all that was acknowledged, and exceeds the log only if something else has shortened that. The file is never
// synced, so it counts only if the previous process maintained it, on the same boot. After a reboot no unsynced record is trusted anyway.

// endEntrySize divides the page size, so that a killed process writes all of an entry or nothing.
const endEntrySize = 32

// endTable is the open endsFile. Slot 0 has the number of slots in place of an offset. A slot with offset 0 is unused.
// A nil table records nothing. Calls for one partition must not overlap.
type endTable struct {
	file  vfs.File
	slots sync.Map // record.PartitionID to *endSlot

	// mu guards the allocation of slots, so an append takes it only if it is the first of its log. It is held over those writes: slot 0 must
	// never count a slot that is not written yet, nor go back, or the next start would distrust the directory or overlook an entry.
	mu    sync.Mutex
	count int64 // slots, with slot 0
	free  []int64
}

type endSlot struct {
	index, end int64
	buf        [endEntrySize]byte
}

func encodeEnd(b []byte, id record.PartitionID, end int64) []byte {
	b = append(b[:0], id.Topic[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(id.Partition))
	b = binary.BigEndian.AppendUint64(b, uint64(end))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, record.Castagnoli))
}

// decodeEnd reads one slot of the file.
func decodeEnd(file []byte, index int64) (id record.PartitionID, end int64, err error) {
	if int64(len(file)) < (index+1)*endEntrySize {
		return id, 0, fmt.Errorf("%w: slot %d is missing", errCheckpoint, index)
	}
	b := file[index*endEntrySize:]
	if binary.BigEndian.Uint32(b[28:]) != crc32.Checksum(b[:28], record.Castagnoli) {
		return id, 0, fmt.Errorf("%w: slot %d: %w", errCheckpoint, index, errChecksum)
	}
	copy(id.Topic[:], b)
	id.Partition = int32(binary.BigEndian.Uint32(b[16:]))
	return id, int64(binary.BigEndian.Uint64(b[20:])), nil
}

func decodeEnds(file []byte) (*endTable, error) {
	_, count, err := decodeEnd(file, 0)
	if err != nil {
		return nil, err
	}
	t := &endTable{count: max(count, 1)}
	for i := int64(1); i < count; i++ {
		id, end, err := decodeEnd(file, i)
		switch {
		case err != nil:
			return nil, err
		case end == 0:
			t.free = append(t.free, i)
		default:
			t.slots.Store(id, &endSlot{index: i, end: end})
		}
	}
	return t, nil
}

// loadEnds opens endsFile, and empties it unless it is valid for this start. It must precede the write of session.json, which declares
// it valid for the next. A damaged file stays so until the node has registered, in case this process dies first.
func (d *Dir) loadEnds(old session) error {
	valid := old.Ends && !old.Clean && len(d.session.Earlier) > 0 && d.session.Earlier[0].SameBoot
	t := &endTable{count: 1}
	if valid {
		stored, err := d.readEnds()
		switch {
		case err == nil:
			t = stored
		case errors.Is(err, fs.ErrNotExist) || errors.Is(err, errCheckpoint):
			d.reportLost(endsFile, "no replica is trusted until its leader has verified it", err)
			d.Distrust()
		default:
			return err
		}
	}
	file, err := d.fs.OpenReadWrite(d.file(endsFile))
	if err != nil {
		return err
	}
	t.file = file
	if !valid {
		if err := t.storeCount(); err != nil {
			return errors.Join(err, file.Close())
		}
	}
	d.ends = t
	d.stored.Ends = true
	return nil
}

func (d *Dir) readEnds() (*endTable, error) {
	b, err := readFile(d.fs, d.file(endsFile), smallFileMax)
	if err != nil {
		return nil, err
	}
	return decodeEnds(b)
}

func (t *endTable) slot(id record.PartitionID) *endSlot {
	if t == nil {
		return nil
	}
	value, _ := t.slots.Load(id)
	s, _ := value.(*endSlot)
	return s
}

// get returns a partition's recorded end offset, 0 if it has none.
func (t *endTable) get(id record.PartitionID) int64 {
	if s := t.slot(id); s != nil {
		return s.end
	}
	return 0
}

// set records a partition's end offset. 0 frees its slot.
func (t *endTable) set(id record.PartitionID, end int64) error {
	s := t.slot(id)
	switch {
	case t == nil, s == nil && end == 0, s != nil && s.end == end:
		return nil
	case s == nil:
		return t.add(id, end)
	}
	if err := t.write(s, id, end); err != nil || end > 0 {
		return err
	}
	t.slots.Delete(id)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.free = append(t.free, s.index)
	return nil
}

// lower caps a partition's recorded end offset.
func (t *endTable) lower(id record.PartitionID, end int64) error {
	return t.set(id, min(end, t.get(id)))
}

func (t *endTable) add(id record.PartitionID, end int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.free) == 0 {
		if err := t.write(&endSlot{index: t.count}, id, 0); err != nil {
			return err
		}
		if err := t.write(&endSlot{}, record.PartitionID{}, t.count+1); err != nil {
			return err
		}
		t.free = append(t.free, t.count)
		t.count++
	}
	s := &endSlot{index: t.free[0]}
	if err := t.write(s, id, end); err != nil {
		return err
	}
	t.free = t.free[1:]
	t.slots.Store(id, s)
	return nil
}

func (t *endTable) write(s *endSlot, id record.PartitionID, end int64) error {
	if _, err := t.file.WriteAt(encodeEnd(s.buf[:], id, end), s.index*endEntrySize); err != nil {
		return err
	}
	s.end = end
	return nil
}

func (t *endTable) storeCount() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.write(&endSlot{}, record.PartitionID{}, t.count)
}

func (t *endTable) close() error {
	if t == nil {
		return nil
	}
	return t.file.Close()
}
