package dialect

import (
	"encoding/binary"
	"fmt"

	"cordwood/fsm/partition"
)

// EncodeRepairRequest returns the body of TagRepair in a request.
func EncodeRepairRequest(q partition.RepairRequest) []byte {
	b := append([]byte(nil), q.ID.Topic[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(q.ID.Partition))
	b = binary.BigEndian.AppendUint64(b, uint64(q.From))
	b = binary.BigEndian.AppendUint64(b, uint64(q.End))
	b = binary.BigEndian.AppendUint32(b, uint32(q.Epoch))
	return binary.BigEndian.AppendUint32(b, uint32(q.MaxBytes))
}

// DecodeRepairRequest reads what EncodeRepairRequest wrote, and ignores bytes that a later version may add; else ErrMalformed.
func DecodeRepairRequest(b []byte) (q partition.RepairRequest, err error) {
	const size = 16 + 4 + 8 + 8 + 4 + 4
	if len(b) < size {
		return q, fmt.Errorf("%w: a repair request of %d bytes", ErrMalformed, len(b))
	}
	copy(q.ID.Topic[:], b)
	q.ID.Partition = int32(binary.BigEndian.Uint32(b[16:]))
	q.From = int64(binary.BigEndian.Uint64(b[20:]))
	q.End = int64(binary.BigEndian.Uint64(b[28:]))
	q.Epoch = int32(binary.BigEndian.Uint32(b[36:]))
	q.MaxBytes = int32(binary.BigEndian.Uint32(b[40:]))
	if q.From < 0 || q.From >= q.End || q.MaxBytes < 0 {
		return q, fmt.Errorf("%w: a repair request for %d bytes of the offsets from %d below %d", ErrMalformed, q.MaxBytes, q.From, q.End)
	}
	return q, nil
}

// repairHeadBytes is the size of a response without its batches: the status, four offsets and an epoch.
const repairHeadBytes = 1 + 4*8 + 4

// EncodeRepairResponse returns the body of TagRepair in a response.
func EncodeRepairResponse(r partition.RepairResponse) []byte {
	b := append(make([]byte, 0, repairHeadBytes+len(r.Batches)), byte(r.Status))
	for _, offset := range []int64{r.Next, r.Compacted.Cleaned, r.Compacted.Whole, r.Compacted.Gone} {
		b = binary.BigEndian.AppendUint64(b, uint64(offset))
	}
	b = binary.BigEndian.AppendUint32(b, uint32(r.WholeEpoch))
	return append(b, r.Batches...)
}

// DecodeRepairResponse reads what EncodeRepairResponse wrote; else ErrMalformed. The batches refer to b, and are not verified.
func DecodeRepairResponse(b []byte) (r partition.RepairResponse, err error) {
	if len(b) < repairHeadBytes {
		return r, fmt.Errorf("%w: a repair response of %d bytes", ErrMalformed, len(b))
	}
	status, batches := partition.CopyStatus(b[0]), b[repairHeadBytes:]
	batchesMatchStatus := (status == partition.CopyIntact) == (len(batches) > 0)
	if status > partition.CopyUnsupported || !batchesMatchStatus {
		return r, fmt.Errorf("%w: a repair response of status %d with %d bytes of batches", ErrMalformed, status, len(batches))
	}
	r.Status = status
	for i, offset := range []*int64{&r.Next, &r.Compacted.Cleaned, &r.Compacted.Whole, &r.Compacted.Gone} {
		*offset = int64(binary.BigEndian.Uint64(b[1+8*i:]))
	}
	r.WholeEpoch = int32(binary.BigEndian.Uint32(b[repairHeadBytes-4:]))
	if len(batches) > 0 {
		r.Batches = batches
	}
	return r, nil
}
