package logstore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

func TestForkSurvivesPowerLossUntilItEnds(t *testing.T) {
	d := newTestDir(t)
	require.Nil(t, d.create(0, testConfig()).Fork())
	restart := func() *Log { return d.reopen(vfs.CrashLose, 0, LossyMedia, testConfig())[0] }
	mark := func(fork record.Fork) {
		require.NoError(t, d.Close())
		d.open()
		in, err := d.Inspect(t.Context(), 1, nil)
		require.NoError(t, err)
		require.NoError(t, in.Logs[0].MarkForked(fork))
	}

	mark(record.Fork{CommonEpoch: 2, HighWatermark: 9, LossEpoch: 1})
	require.Equal(t, &record.Fork{CommonEpoch: 2, HighWatermark: 9, LossEpoch: 1}, restart().Fork())
	mark(record.Fork{CommonEpoch: 5, HighWatermark: 4, LossEpoch: 1})
	require.Equal(t, &record.Fork{CommonEpoch: 2, HighWatermark: 9, LossEpoch: 1}, restart().Fork(), "the earlier fork still holds")

	rewrite(t, d.mem, "data/t-0/"+forkFile, []byte("damaged"))
	l := d.reopen(vfs.CrashKeep, 0, LossyMedia, testConfig())[0]
	require.Equal(t, &record.Fork{CommonEpoch: record.NoEpoch}, l.Fork())
	require.NoError(t, l.EndFork())
	require.Nil(t, l.Fork())
	require.Nil(t, restart().Fork())
}

func TestForkForgetsTheUnsafeElectionsOfTheLostHistory(t *testing.T) {
	for _, c := range []struct{ commonEpoch, want int32 }{{record.NoEpoch, 0}, {2, 2}, {9, 7}} {
		d := newTestDir(t)
		require.NoError(t, d.create(0, testConfig()).SetLoss(7, 0))
		for range 2 { // a crash makes the next start repeat it
			require.NoError(t, d.Close())
			d.open()
			in, err := d.Inspect(t.Context(), 1, nil)
			require.NoError(t, err)
			found := in.Logs[0]
			require.NoError(t, found.MarkForked(record.Fork{CommonEpoch: c.commonEpoch, LossEpoch: found.AppliedLoss()}))

			l := d.reopen(vfs.CrashLose, 0, LossyMedia, testConfig())[0]
			require.Equal(t, c.want, l.AppliedLoss())
			require.Equal(t, &record.Fork{CommonEpoch: c.commonEpoch, LossEpoch: 7}, l.Fork())
		}
	}
}

func TestForkEndsIfAnEarlierReleaseHasAppended(t *testing.T) {
	d := newTestDir(t)
	l := d.create(0, testConfig())
	require.NoError(t, l.MarkForked(record.Fork{}))
	batch, h := batchOf(1, 10, 5)
	_, err := l.Append(batch, &h, 0, false)
	require.NoError(t, err)
	require.Nil(t, d.reopen(vfs.CrashKeep, 0, ProcessCrash, testConfig())[0].Fork())
	require.False(t, HasFork(d.mem, "data/t-0"))
}

func FuzzFork(f *testing.F) {
	seed, err := encodeFork(record.Fork{CommonEpoch: 2, HighWatermark: 9}, 9)
	require.NoError(f, err)
	f.Add(seed)
	f.Add([]byte(`{"version":1,"commonEpoch":3,"sum":"short"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		stored, err := decodeFork(b)
		if err != nil {
			return
		}
		encoded, err := encodeFork(stored.Fork, stored.End)
		require.NoError(t, err)
		again, err := decodeFork(encoded)
		require.NoError(t, err)
		again.Sum = stored.Sum
		require.Equal(t, stored, again)
	})
}
