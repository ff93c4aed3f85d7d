package dialect

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

var (
	sampleRepairRequest = partition.RepairRequest{
		ID: record.PartitionID{Topic: record.TopicID{0xab}, Partition: 1}, From: 2, End: 3, Epoch: 4, MaxBytes: 5,
	}
	sampleRepairResponse = partition.RepairResponse{
		Status: partition.CopyIntact, Next: 2, Compacted: record.Compacted{Cleaned: 3, Whole: 4, Gone: 5}, WholeEpoch: 6, Batches: []byte{0xcd},
	}
)

// Nodes of different versions exchange these bytes.
func TestRepairFieldKeepsItsFormat(t *testing.T) {
	request, response := EncodeRepairRequest(sampleRepairRequest), EncodeRepairResponse(sampleRepairResponse)
	require.Equal(t, "ab000000000000000000000000000000"+"00000001"+"0000000000000002"+"0000000000000003"+"00000004"+"00000005",
		hex.EncodeToString(request))
	require.Equal(t, "01"+"0000000000000002"+"0000000000000003"+"0000000000000004"+"0000000000000005"+"00000006"+"cd",
		hex.EncodeToString(response))
	q, err := DecodeRepairRequest(request)
	require.NoError(t, err)
	require.Equal(t, sampleRepairRequest, q)
	r, err := DecodeRepairResponse(response)
	require.NoError(t, err)
	require.Equal(t, sampleRepairResponse, r)

	for n := range request {
		_, err := DecodeRepairRequest(request[:n])
		require.ErrorIs(t, err, ErrMalformed)
	}
	for n := range response {
		_, err := DecodeRepairResponse(response[:n])
		require.ErrorIs(t, err, ErrMalformed)
	}
}

func FuzzDecodeRepair(f *testing.F) {
	f.Add(EncodeRepairRequest(sampleRepairRequest))
	f.Add(EncodeRepairResponse(sampleRepairResponse))
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := DecodeRepairRequest(b); err == nil {
			again := EncodeRepairRequest(q)
			require.Equal(t, b[:len(again)], again)
		}
		if r, err := DecodeRepairResponse(b); err == nil {
			require.Equal(t, b, EncodeRepairResponse(r))
		}
	})
}
