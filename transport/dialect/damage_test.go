package dialect

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// requireStableEncoding checks that whatever decodes keeps its encoding in a further round trip.
func requireStableEncoding[T interface{ Encode() []byte }](t *testing.T, b []byte, decode func([]byte) (T, error)) {
	v, err := decode(b)
	if err != nil {
		require.ErrorIs(t, err, ErrMalformed)
		return
	}
	again, err := decode(v.Encode())
	require.NoError(t, err)
	require.Equal(t, v.Encode(), again.Encode())
}

func FuzzDamageFields(f *testing.F) {
	ranges := []DamagedRange{{OffsetRange: OffsetRange{1, 2}, Blocker: "operator"}}
	f.Add(DamageRequest{Action: DamageGiveUp, Topic: "orders", Offsets: OffsetRange{1, 2}}.Encode())
	f.Add(DamageResponse{Scrub: &ScrubStatus{Findings: []ScrubFinding{{Topic: "orders", Ranges: ranges}}}}.Encode())
	f.Add(ReplicaIntegrity{Damaged: ranges, Scrubbed: 1}.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		requireStableEncoding(t, b, DecodeDamageRequest)
		requireStableEncoding(t, b, DecodeDamageResponse)
		requireStableEncoding(t, b, DecodeReplicaIntegrity)
	})
}
