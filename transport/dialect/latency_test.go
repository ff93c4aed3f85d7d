package dialect

import (
	"reflect"
	"testing"
	"time"

	"cordwood/fsm/partition"
)

func TestAckLatencyCarriesItsBounds(t *testing.T) {
	a := partition.AckLatency{CompletedBy: map[int32]int64{2: 5, partition.ByRecord: 1}, Skipped: 3, Raised: 4}
	a.Leader.Observe(time.Millisecond)
	a.Quorum.Observe(20 * time.Second)
	got, err := DecodeAckLatency(EncodeAckLatency(&a))
	if err != nil || !reflect.DeepEqual(got.CompletedBy, a.CompletedBy) || got.Skipped != 3 || got.Raised != 4 {
		t.Errorf("%+v came back as %+v, %v", a, got, err)
	}
	last := len(got.Bounds) - 1
	if len(got.Leader.Counts) != len(got.Bounds)+1 || got.Bounds[last] != partition.AckBounds[last].Microseconds() {
		t.Errorf("%d buckets with the bounds %v", len(got.Leader.Counts), got.Bounds)
	}
	if got.Leader.Sum != 1000 || got.Quorum.Counts[last+1] != 1 || got.Quorum.Sum != 20_000_000 {
		t.Errorf("%+v", got)
	}
}

func FuzzDecodeAckLatency(f *testing.F) {
	f.Add(EncodeAckLatency(&partition.AckLatency{Skipped: 1}))
	f.Add([]byte{wireVersion})
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := DecodeAckLatency(b)
		if err != nil {
			return
		}
		if again, err := DecodeAckLatency(encodeField(a)); err != nil || again.Raised != a.Raised || again.Skipped != a.Skipped {
			t.Errorf("%+v came back as %+v, %v", a, again, err)
		}
	})
}

func FuzzDecodeSteadyWanted(f *testing.F) {
	f.Add(SteadyWanted{WindowMillis: 60_000}.Encode())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		wanted, err := DecodeSteadyWanted(b)
		if err != nil {
			return
		}
		if again, err := DecodeSteadyWanted(wanted.Encode()); err != nil || again != wanted {
			t.Errorf("%+v came back as %+v, %v", wanted, again, err)
		}
	})
}
