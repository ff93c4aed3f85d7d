package dialect

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

func FuzzOperationFields(f *testing.F) {
	f.Add((&OperationRequest{ID: metadata.RequestID{1}, Action: OperationBegin, Kind: metadata.OperationBalance, Rate: 5}).Encode())
	f.Add((&OperationReport{Operation: &OperationStatus{Stalls: []string{"why"}, Moves: []Move{{Topic: "t", To: []int32{1}}}}}).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := DecodeOperationRequest(b); err == nil {
			again, err := DecodeOperationRequest(q.Encode())
			require.NoError(t, err)
			require.Equal(t, q, again)
		}
		if r, err := DecodeOperationReport(b); err == nil {
			again, err := DecodeOperationReport(r.Encode())
			require.NoError(t, err)
			require.Equal(t, r.Encode(), again.Encode())
		}
	})
}
