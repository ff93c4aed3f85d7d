package logstore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/vfs"
)

func TestDir_ListsExactlyTheLogsWithOpenTxns(t *testing.T) {
	w := newCompactWorld(t, 1)
	requireListed := func(want bool, when string) {
		t.Helper()
		if want {
			require.Equal(t, []*Log{w.log}, w.LogsWithOpenTxns(), when)
		} else {
			require.Empty(t, w.LogsWithOpenTxns(), when)
		}
	}
	w.set("k", "v")
	requireListed(false, "without a transaction")
	first := w.txn(7, "k", "v")
	w.txn(8, "k", "v")
	requireListed(true, "after an append")
	require.Len(t, w.replica().LogsWithOpenTxns(), 1, "at a follower")
	w.ends(7, true)
	requireListed(true, "one of two has ended")
	marker := w.ends(8, false)
	requireListed(false, "both have ended")

	w.log.SetHighWatermark(first)
	require.NoError(t, w.log.Truncate(marker))
	requireListed(true, "a truncation has removed the marker")
	w.restartClean()
	requireListed(true, "after a clean restart")
	w.log = w.reopen(vfs.CrashKeep, 1, ProcessCrash, w.cfg)[0]
	requireListed(true, "after a crash")
	require.NoError(t, w.log.Truncate(first))
	requireListed(false, "a truncation has removed the transaction")

	w.txn(9, "k", "v")
	require.NoError(t, w.log.Reset(100, 1))
	requireListed(false, "after a reset")
	w.txn(10, "k", "v")
	requireListed(true, "after a reset and an append")
	require.NoError(t, w.Delete(w.log))
	requireListed(false, "after deletion")
}

func TestDir_ListsExactlyTheCompactedLogs(t *testing.T) {
	d := newTestDir(t)
	plain, compact := testConfig(), testConfig()
	compact.Compact = true
	a, b := d.create(0, plain), d.create(1, compact)
	require.Equal(t, []*Log{b}, d.compactedLogs())
	a.SetConfig(compact)
	b.SetConfig(plain)
	require.Equal(t, []*Log{a}, d.compactedLogs())
	require.NoError(t, d.Delete(a))
	a.SetConfig(compact)
	require.Empty(t, d.compactedLogs())
	reopened := d.reopen(vfs.CrashKeep, 1, ProcessCrash, compact)
	require.Len(t, reopened, 1)
	require.Equal(t, reopened, d.compactedLogs())
}
