package dialect

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
)

func TestMirrorRequestHoldsOneCommand(t *testing.T) {
	for _, c := range []struct {
		q    MirrorRequest
		want metadata.Command
	}{
		{MirrorRequest{Create: &metadata.CreateMirror{Name: "m", Time: 1}}, &metadata.CreateMirror{Name: "m", Time: 42}},
		{MirrorRequest{Delete: &metadata.DeleteMirror{Name: "m"}}, &metadata.DeleteMirror{Name: "m"}},
		{MirrorRequest{Claim: &metadata.ClaimMirror{Name: "m"}}, &metadata.ClaimMirror{Name: "m", Time: 42}},
		{MirrorRequest{Resume: &metadata.ResumeMirror{Name: "m"}}, &metadata.ResumeMirror{Name: "m"}},
		{MirrorRequest{Update: &metadata.UpdateMirror{Name: "m"}}, &metadata.UpdateMirror{Name: "m", Time: 42}},
		// A nil list removes the mirror's ACLs, as an empty one does.
		{MirrorRequest{Update: &metadata.UpdateMirror{Name: "m", ACLs: new([]access.Rule)}},
			&metadata.UpdateMirror{Name: "m", Time: 42, ACLs: &[]access.Rule{}}},
	} {
		q, err := DecodeMirrorRequest(c.q.Encode())
		require.NoError(t, err)
		cmd, name, err := q.Command(42)
		require.NoError(t, err)
		require.Equal(t, c.want, cmd)
		require.Equal(t, "m", name)
	}
	for _, q := range []MirrorRequest{{}, {Claim: &metadata.ClaimMirror{}, Delete: &metadata.DeleteMirror{}}} {
		_, _, err := q.Command(42)
		require.ErrorIs(t, err, ErrMalformed)
	}
}

func FuzzMirrorFields(f *testing.F) {
	f.Add((&MirrorRequest{Update: &metadata.UpdateMirror{Name: "m", ACLs: &[]access.Rule{}, Topics: []metadata.MirrorTopicUpdate{{
		Partitions: []metadata.MirrorPartitionUpdate{{Stop: &metadata.MirrorStop{Reason: metadata.StopStale}}},
	}}}}).Encode())
	f.Add((&MirrorResponse{Mirrors: []MirrorState{{Mirror: metadata.Mirror{Topics: map[string]*metadata.MirrorTopic{
		"t": {Partitions: []metadata.MirrorPartition{{SourceEpoch: 1}}},
	}}}}}).Encode())
	f.Add([]byte("\x01" + `{"mirrors":[{"topics":{"t":null}}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := DecodeMirrorRequest(b); err == nil {
			again, err := DecodeMirrorRequest(q.Encode())
			require.NoError(t, err)
			require.Equal(t, q.Encode(), again.Encode())
		}
		if r, err := DecodeMirrorResponse(b); err == nil {
			again, err := DecodeMirrorResponse(r.Encode())
			require.NoError(t, err)
			require.Equal(t, r.Encode(), again.Encode())
			for i := range r.Mirrors {
				require.NotPanics(t, func() { r.Mirrors[i].AnyPromoted() })
			}
		}
	})
}

func TestCopierTimesAreNeverInTheFuture(t *testing.T) {
	update := func(at int64) *metadata.UpdateMirror {
		partitions := []metadata.MirrorPartitionUpdate{{FirstImportAt: at, Progress: &metadata.MirrorProgress{SyncedAt: at}}, {Partition: 1}}
		return &metadata.UpdateMirror{
			Time: 100, Report: &metadata.MirrorReport{CheckedAt: at, OffsetsAt: at}, Topics: []metadata.MirrorTopicUpdate{{Partitions: partitions}},
		}
	}
	for reported, stored := range map[int64]int64{0: 0, 99: 99, 5000: 100} {
		cmd, _, err := (&MirrorRequest{Update: update(reported)}).Command(100)
		require.NoError(t, err)
		require.Equal(t, update(stored), cmd)
	}
}
