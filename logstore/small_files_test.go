package logstore

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// Kafka's checkpoints name a topic without its id, and may be a minute old.
func TestTopicCreatedAgainKeepsItsRecords(t *testing.T) {
	d := newTestDir(t)
	l := d.create(0, testConfig())
	appendN(t, l, 1, 20)
	l.SetHighWatermark(40)
	require.NoError(t, l.RaiseStart(7))
	require.NoError(t, d.Checkpoint())
	require.Contains(t, string(content(t, d.mem, "data/"+startFile)), "t 0 7")
	require.NoError(t, d.Delete(l))
	next := testID(0)
	next.Topic[0] = 99
	l, err := d.Create("t", next, testConfig())
	require.NoError(t, err)
	appendN(t, l, 1, 2)
	l = d.reopen(vfs.CrashKeep, 1, ProcessCrash, testConfig())[0]
	start, _ := l.Start()
	require.Zero(t, start)
	require.EqualValues(t, 4, l.EndOffset())
	readAll(t, l, 0, 4, 1<<20)
}

// usedDir is the directory of a node that has registered, written to two partitions, and stopped. t-0 has several segments, leader epochs
// and a start inside a segment.
type usedDir struct {
	mem   *vfs.Mem
	clean bool
	last  string // the incarnation that the controller knows
	logs  []usedLog
}

type usedLog struct {
	start, end, hw int64
	epochs         epochs
	content        []byte
}

func buildDir(t *testing.T, clean bool) usedDir {
	t.Helper()
	d := newTestDir(t)
	require.NoError(t, d.SetClusterID("AAAAAAAAQACAAAAAAAAAAQ"))
	logs := []*Log{d.create(0, testConfig()), d.create(1, testConfig())}
	require.NoError(t, d.Registered())
	for epoch := range int32(6) {
		require.NoError(t, logs[0].BecomeLeader(epoch+3))
		appendN(t, logs[0], epoch+3, 7)
	}
	appendN(t, logs[1], 3, 2)
	for _, l := range logs {
		l.SetHighWatermark(l.EndOffset() - 2)
	}
	require.NoError(t, logs[0].RaiseStart(29))
	require.NoError(t, d.Checkpoint())
	u := usedDir{clean: clean, last: d.Session().Incarnation}
	for _, l := range logs {
		start, _ := l.Start()
		u.logs = append(u.logs, usedLog{start, l.EndOffset(), l.HighWatermark(), *l.epochs.Load(), readAll(t, l, start, l.EndOffset(), 1<<20)})
	}
	if clean {
		require.NoError(t, d.CloseClean(t.Context()))
	}
	u.mem = d.mem.Crash(vfs.CrashKeep, 1)
	return u
}

// restart is what a start makes of the directory.
type restart struct {
	*testDir
	class   RestartClass
	damaged []string // reasons
	unknown []string // directories
	logs    []*Log
	err     error
}

// start opens the directory and classifies the restart as the controller does.
func (u *usedDir) start(t *testing.T, mem *vfs.Mem) *restart {
	t.Helper()
	r := &restart{testDir: &testDir{t: t, mem: mem, now: newTestDir(t).now}}
	if r.Dir, r.err = OpenDir(mem, "data", r.options()); r.err != nil {
		return r
	}
	in, err := r.Inspect(t.Context(), 1, nil)
	if err != nil {
		r.err = err
		return r
	}
	s := r.Session()
	known := slices.ContainsFunc(s.Earlier, func(e EarlierIncarnation) bool { return e.ID == u.last && e.SameBoot })
	switch {
	case !known || s.Older || s.CleanFlag && !in.Clean:
		r.class = LossyMedia
	case s.CleanFlag:
		r.class = Clean
	default:
		r.class = ProcessCrash
	}
	r.unknown = in.Unknown
	for _, f := range in.Logs {
		j := f.PlanRecovery(r.class, false)
		if j.Damaged {
			r.damaged = append(r.damaged, j.Reason)
		}
		l, err := f.Open(testConfig(), j)
		require.NoError(t, err)
		r.logs = append(r.logs, l)
	}
	return r
}

// check verifies that every record is there and that nothing is claimed which was not so.
func (u *usedDir) check(t *testing.T, r *restart, what string) {
	t.Helper()
	require.NoError(t, r.err, what)
	require.Empty(t, r.unknown, what)
	require.Len(t, r.logs, len(u.logs), what)
	for i, l := range r.logs {
		was := u.logs[i]
		require.Equal(t, testID(int32(i)), l.ID(), what)
		require.Equal(t, was.end, l.EndOffset(), what)
		start, _ := l.Start()
		require.LessOrEqual(t, start, was.start, what)
		require.LessOrEqual(t, l.HighWatermark(), max(was.hw, start), what)
		require.Equal(t, was.content, readAll(t, l, was.start, was.end, 1<<20), what)
		es, _ := l.epochs.Load().truncateFromStart(was.start)
		require.Equal(t, was.epochs, es, what)
	}
}

// TestStartRebuildsSmallFiles flips a bit in each byte of each small file, cuts it there, empties and removes it, and starts. No record
// may be lost and no log trusted for more than it proves.
func TestStartRebuildsSmallFiles(t *testing.T) {
	skipIfShort(t)
	const (
		trusted = iota
		checked // by the leaders: every log of the node
		damaged // the one replica
	)
	for _, c := range []struct {
		file          string
		clean, killed int // what the start must make of a missing or empty file
	}{
		{metaFile, trusted, trusted},
		{sessionFile, checked, checked},
		{originalFile, trusted, trusted},
		{marksFile, trusted, trusted}, // the other nodes decide: see fsm/rejoin
		{hostedFile, trusted, checked},
		{checkpointFile, trusted, checked},
		{flushedFile, trusted, trusted},
		{hwFile, trusted, trusted},
		{startFile, trusted, trusted},
		{"t-0/" + partitionFile, trusted, trusted},
		{"t-0/" + epochFile, trusted, trusted},
		{"t-0/" + stateFile, damaged, damaged},
	} {
		for _, clean := range []bool{true, false} {
			u := buildDir(t, clean)
			name := "data/" + c.file
			was, want := content(t, u.mem, name), c.killed
			if clean {
				want = c.clean
			}
			for _, how := range []string{"emptied", "removed"} {
				what := fmt.Sprintf("%s %s, clean %v", c.file, how, clean)
				mem := u.mem.Crash(vfs.CrashKeep, 1)
				spoilers[how](t, mem, name, "")
				r := u.start(t, mem)
				u.check(t, r, what)
				got := trusted
				if r.class == LossyMedia {
					got = checked
				} else if len(r.damaged) > 0 {
					got = damaged
				}
				require.Equal(t, want, got, "%s: %s %v", what, r.class, r.damaged)
				// The next start finds everything in order.
				require.NoError(t, r.Registered(), what)
				u := u
				u.last = r.Session().Incarnation
				again := u.start(t, r.mem.Crash(vfs.CrashKeep, 1))
				u.check(t, again, what+", again")
				require.Equal(t, ProcessCrash, again.class, what)
				require.Empty(t, again.lost, what)
			}
			for at := range was {
				what := fmt.Sprintf("%s, byte %d of %q, clean %v", c.file, at, was, clean)
				mem := u.mem.Crash(vfs.CrashKeep, 1)
				b := bytes.Clone(was)
				b[at] ^= 1 << (at % 7)
				rewrite(t, mem, name, b)
				u.check(t, u.start(t, mem), what)
				mem = u.mem.Crash(vfs.CrashKeep, 1)
				rewrite(t, mem, name, was[:at])
				u.check(t, u.start(t, mem), "cut there: "+what)
			}
		}
	}
}

// A disk that lied, or a person, brought an older state file back. It knows nothing of what the log did since.
func TestStateFileOlderThanCheckpointIsDamage(t *testing.T) {
	for _, clean := range []bool{true, false} {
		d := newTestDir(t)
		l := d.create(0, testConfig())
		appendN(t, l, 1, 5)
		require.NoError(t, d.Registered())
		require.NoError(t, l.RaiseStart(2))
		old := content(t, d.mem, "data/t-0/"+stateFile)
		require.NoError(t, l.SetLoss(1, 8))
		require.NoError(t, d.Checkpoint())
		u := usedDir{clean: clean, last: d.Session().Incarnation}
		if clean {
			require.NoError(t, d.CloseClean(t.Context()))
		}
		mem := d.mem.Crash(vfs.CrashKeep, 1)
		require.Empty(t, u.start(t, mem.Crash(vfs.CrashKeep, 1)).damaged)
		rewrite(t, mem, "data/t-0/"+stateFile, old)
		r := u.start(t, mem)
		require.NoError(t, r.err)
		require.Len(t, r.damaged, 1)
		require.Contains(t, r.damaged[0], stateFile)
		require.EqualValues(t, 10, r.logs[0].EndOffset(), "no record is lost")

		require.NoError(t, r.Registered())
		u.last = r.Session().Incarnation
		again := u.start(t, r.mem.Crash(vfs.CrashKeep, 1))
		require.NoError(t, again.err)
		require.Empty(t, again.damaged, "the next start finds everything in order")
	}
}

// Without partition.metadata the name of a directory does not tell whose records it holds.
func TestDirectoryWithoutTopicIDTakesHostedOne(t *testing.T) {
	newer := testID(0)
	newer.Topic[0] = 99
	found := func(d *testDir) []record.PartitionID {
		t.Helper()
		require.NoError(t, d.mem.Remove("data/t-0/"+partitionFile))
		d.mem = d.mem.Crash(vfs.CrashKeep, 1)
		d.open()
		in, err := d.Inspect(t.Context(), 1, nil)
		require.NoError(t, err)
		ids := []record.PartitionID{}
		for _, f := range in.Logs {
			ids = append(ids, f.ID)
		}
		return ids
	}

	d := newTestDir(t)
	l := d.create(0, testConfig())
	appendN(t, l, 1, 5)
	require.Equal(t, []record.PartitionID{testID(0)}, found(d), "whatever topic has the name now")

	d = newTestDir(t)
	l = d.create(0, testConfig())
	require.NoError(t, d.Delete(l))
	l, err := d.Create("t", newer, testConfig())
	require.NoError(t, err)
	appendN(t, l, 1, 5)
	require.Equal(t, []record.PartitionID{newer}, found(d), "the older one's directory was renamed")

	// The older one's directory is gone for good, but not its entry: nobody knows whose records these are.
	d = newTestDir(t)
	appendN(t, d.create(0, testConfig()), 1, 5)
	require.NoError(t, d.Host("t", newer))
	require.Empty(t, found(d))
	l, err = d.Create("t", newer, testConfig())
	require.NoError(t, err, "the replica can be copied from its leader")
	require.Zero(t, l.EndOffset())
	entries, err := d.mem.ReadDir("data")
	require.NoError(t, err)
	kept := slices.IndexFunc(entries, func(e fs.DirEntry) bool {
		return strings.HasPrefix(e.Name(), "t-0.") && strings.HasSuffix(e.Name(), straySuffix)
	})
	require.GreaterOrEqual(t, kept, 0, "for an operator")
	require.NotEmpty(t, content(t, d.mem, "data/"+entries[kept].Name()+"/"+segmentName(0)+logSuffix))
}

// A directory of another topic was put in the place of a replica. That is no damage.
func TestDirectoryKeepsItsOwnTopicID(t *testing.T) {
	d := newTestDir(t)
	appendN(t, d.create(0, testConfig()), 1, 5)
	other := record.NewTopicID()
	rewrite(t, d.mem, "data/t-0/"+partitionFile, encodePartitionMetadata(other))
	d.mem = d.mem.Crash(vfs.CrashKeep, 1)
	d.open()
	in, err := d.Inspect(t.Context(), 1, nil)
	require.NoError(t, err)
	require.Len(t, in.Logs, 1)
	require.Equal(t, other, in.Logs[0].ID.Topic)
	require.Equal(t, []record.PartitionID{testID(0)}, in.MissingHosted)
}

func TestRefusesDirectoryWhoseOwnerIsUnknown(t *testing.T) {
	for _, lost := range [][]string{{metaFile, sessionFile}, {metaFile}} {
		u := buildDir(t, false)
		for _, name := range lost {
			require.NoError(t, u.mem.Remove("data/"+name))
		}
		if len(lost) == 1 { // an older version did not write the owner there
			b, err := json.Marshal(session{Version: 1, DirectoryID: "d"})
			require.NoError(t, err)
			rewrite(t, u.mem, "data/"+sessionFile, b)
		}
		var file *FileError
		require.ErrorAs(t, u.start(t, u.mem).err, &file)
		require.Equal(t, metaFile, file.File)
		require.ErrorIs(t, file, ErrUnknownFormat)
	}
}

// A high watermark that is too high would let consumers read what was never committed.
func TestChangedCheckpointIsNotBelieved(t *testing.T) {
	u := buildDir(t, false)
	was := string(content(t, u.mem, "data/"+checkpointFile))
	higher := strings.ReplaceAll(was, fmt.Sprintf(" %d ", u.logs[0].hw), fmt.Sprintf(" %d ", u.logs[0].hw+1))
	require.NotEqual(t, was, higher)
	rewrite(t, u.mem, "data/"+checkpointFile, []byte(higher))
	r := u.start(t, u.mem)
	u.check(t, r, higher)
	require.Equal(t, LossyMedia, r.class)
}

// The checksum is written before the file that it is for. A crash between the two is no damage.
func TestCrashWhileCheckpointIsWrittenIsNoDamage(t *testing.T) {
	d := newTestDir(t)
	l := d.create(0, testConfig())
	require.NoError(t, d.Registered())
	appendN(t, l, 1, 3)
	require.NoError(t, d.Checkpoint())
	appendN(t, l, 1, 3)
	l.SetHighWatermark(8)
	old := content(t, d.mem, "data/"+checkpointFile)
	require.NoError(t, d.Checkpoint())
	require.NotEqual(t, old, content(t, d.mem, "data/"+checkpointFile))
	rewrite(t, d.mem, "data/"+checkpointFile, old)
	d.mem = d.mem.Crash(vfs.CrashKeep, 1)
	d.open()
	require.Empty(t, d.lost)
	require.False(t, d.Session().Older)
}

// A leader that wrote nothing leaves an epoch that no batch confirms. A damaged one would beat the logs of others in an election.
func TestEpochWithoutRecordsIsNotBelievedAfterACrash(t *testing.T) {
	d := newTestDir(t)
	cfg := testConfig()
	cfg.Disk = true // so that the epoch is written at once
	l := d.create(0, cfg)
	appendN(t, l, 3, 2)
	require.NoError(t, l.BecomeLeader(12))
	end := l.EndOffset()
	mem := d.mem.Crash(vfs.CrashKeep, 1)
	name := "data/t-0/" + epochFile
	was := string(content(t, mem, name))
	damaged := strings.Replace(was, fmt.Sprintf("12 %d", end), fmt.Sprintf("92 %d", end), 1)
	require.NotEqual(t, was, damaged)
	require.NoError(t, replaceFile(mem, name, []byte(damaged), true))
	d.mem = mem
	dir, err := OpenDir(mem, "data", d.options())
	require.NoError(t, err)
	in, err := dir.Inspect(t.Context(), 1, nil)
	require.NoError(t, err)
	require.Len(t, in.Logs, 1)
	require.EqualValues(t, 3, in.Logs[0].epochs.last())
}

// Neither file has a checksum for a topic's id. Without a third one that names it, a damaged hosted must not overrule the partition's own.
func TestDamagedHostedDoesNotRenameANewPartition(t *testing.T) {
	d := newTestDir(t)
	l := d.create(0, testConfig())
	appendN(t, l, 1, 5)
	id := l.id
	mem := d.mem.Crash(vfs.CrashKeep, 1)
	was := string(content(t, mem, "data/"+hostedFile))
	name := id.Topic.String()
	other := "B" + name[1:]
	if name[0] == 'B' {
		other = "A" + name[1:]
	}
	damaged := strings.Replace(was, name, other, 1)
	require.NotEqual(t, was, damaged)
	require.NoError(t, replaceFile(mem, "data/"+hostedFile, []byte(damaged), true))
	d.mem = mem
	dir, err := OpenDir(mem, "data", d.options())
	require.NoError(t, err)
	in, err := dir.Inspect(t.Context(), 1, nil)
	require.NoError(t, err)
	require.Len(t, in.Logs, 1)
	require.Equal(t, id, in.Logs[0].ID)
}

// A log of Kafka may have gaps and wrong epochs. Taking one of Cordwood's for that would hide such damage permanently.
func TestLogThatHostedHasLostIsNotTakenForKafkas(t *testing.T) {
	const lastByteOfEpoch = 15
	for name, lose := range map[string]func(d *testDir){
		"cut": func(d *testDir) {
			editFile(t, d.mem, "data/"+hostedFile, func(b []byte) []byte { return b[:len(b)-1] })
		},
		"removed with the session": func(d *testDir) {
			require.NoError(t, d.mem.Remove("data/"+hostedFile))
			require.NoError(t, d.mem.Remove("data/"+sessionFile))
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newTestDir(t)
			appendN(t, d.create(0, testConfig()), 2, 5)
			lose(d)
			l := d.reopen(vfs.CrashKeep, 0, ProcessCrash, testConfig())[0]
			editFile(t, d.mem, segmentPath(l.path, 0, logSuffix), func(b []byte) []byte {
				b[lastByteOfEpoch] ^= 16
				return b
			})
			scrub(t, l)
			require.Equal(t, [][2]int64{{0, 2}}, rangeOffsets(l))
		})
	}
}

// The node's last process had no part in a directory that an operator has moved in, so its epoch file may be older than its batches.
func TestLogThatIsMovedInKeepsBatchesOfEpochsThatItsFileLacks(t *testing.T) {
	d := newTestDir(t)
	l := d.create(0, testConfig())
	appendN(t, l, 2, 5)
	require.NoError(t, l.writeEpochs(*l.epochs.Load(), true))
	old := map[string][]byte{"data/" + hostedFile: []byte(hostedHeader)}
	for _, name := range []string{l.file(epochFile), l.file(epochSumFile)} {
		old[name] = content(t, d.mem, name)
	}
	appendN(t, l, 3, 5)
	want := readAll(t, l, 0, 20, 1<<20)
	for name, b := range old {
		require.NoError(t, replaceFile(d.mem, name, b, true))
	}
	l = d.reopen(vfs.CrashKeep, 0, ProcessCrash, testConfig())[0]
	require.Equal(t, epochs{{2, 0}, {3, 10}}, *l.epochs.Load())
	require.Equal(t, want, readAll(t, l, 0, 20, 1<<20))
}
