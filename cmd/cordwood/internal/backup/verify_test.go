package backup

import (
	"context"
	"io/fs"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/access"
	"cordwood/logstore/record"
	"cordwood/logstore/store"
)

// memory serves the objects of a store from memory, where a test can change them cheaply.
type memory struct {
	store.Store
	data map[string][]byte
	dir  string
}

func (m memory) Dirs(context.Context) ([]string, error) { return []string{m.dir}, nil }

func (m memory) List(_ context.Context, dir string) (entries []store.Entry, err error) {
	for key := range m.data {
		if key[:len(m.dir)+2] == dir[:len(m.dir)+2] {
			entries = append(entries, store.Entry{Key: key})
		}
	}
	return entries, nil
}

func (m memory) Get(_ context.Context, key string, _ int64) ([]byte, error) { return m.data[key], nil }

func TestVerifyDetectsEveryFlippedBit(t *testing.T) {
	if testing.Short() {
		t.Skip("exhaustive and sequential")
	}
	w := newWorld(t)
	require.NoError(t, w.cluster.CreateTopic("unlisted", 1, nil))
	w.produce("unlisted", "x")
	w.produce("t", "a", "b")
	full := w.create(true)
	w.produce("t", "c")
	for _, b := range []*Created{full, w.create(false)} {
		w.rewrite(b, func(m *manifest) {
			m.Topics = m.Topics[:1]   // as if it was deleted during the backup: its range stays in the first object
			m.Topics[0].Configs = nil // only to save time
		})
	}
	files, err := w.disk.List(t.Context(), full.ID)
	require.NoError(t, err)
	require.Len(t, files, 4, "two manifests and two objects")
	m := memory{data: map[string][]byte{}, dir: full.ID}
	for _, f := range files {
		m.data[f.Key], err = w.disk.Get(t.Context(), f.Key, f.Size)
		require.NoError(t, err)
	}
	w.Store = m
	problems := func() []string {
		v, err := w.Verify(t.Context(), "")
		require.NoError(t, err)
		return v.Problems
	}
	for key, data := range m.data {
		for bit := range 8 * len(data) {
			data[bit/8] ^= 1 << (bit % 8)
			found := problems()
			require.Len(t, found, 1, "bit %d of %s", bit, key)
			require.Contains(t, found[0], key)
			data[bit/8] ^= 1 << (bit % 8)
		}
	}
	require.Empty(t, problems())
}

func TestVerifyNamesTheCause(t *testing.T) {
	w := newWorld(t)
	w.produce("t", "a")
	b := w.create(true)
	object, manifestFile := w.path(slices.Collect(ranges(w.manifest(b).Topics))[0].Key), w.path(manifestKey(b.ID, b.ID))
	key := func(key string) func() {
		return func() {
			w.rewrite(b, func(m *manifest) {
				r := &m.Topics[0].Partitions[0].Ranges[0]
				m.Objects[key], r.Key = m.Objects[r.Key], key
			})
		}
	}
	change := func(f func(*offsetRange)) func() {
		return func() { w.rewrite(b, func(m *manifest) { f(&m.Topics[0].Partitions[0].Ranges[0]) }) }
	}
	for _, c := range []struct {
		spoil func()
		want  string
	}{
		{func() { require.NoError(t, os.Remove(object)) }, "(t/0, offsets 0 to 0) is missing"},
		{func() { require.NoError(t, os.Truncate(object, 10)) }, "has 10 of"},
		{func() { require.NoError(t, os.Truncate(object, 1<<20)) }, "has more than"},
		{func() { require.NoError(t, os.Truncate(manifestFile, 200)) }, "checksum does not match"},
		{func() { require.NoError(t, os.Truncate(manifestFile, 0)) }, "checksum does not match"},
		{key("../outside"), "is outside the backup"},
		{key(object), "is outside the backup"},
		{key(b.ID + "/data/" + b.ID + "/../../../0"), "is outside the backup"},
		{key("20200101T000000Z-00000000/data/" + b.ID + "/0"), "is outside the backup"},
		{change(func(r *offsetRange) { r.Key = "../outside" }), "is outside object"},
		{change(func(r *offsetRange) { r.Position = -1 }), "is outside object"},
		{change(func(r *offsetRange) { r.Position = math.MaxInt64 }), "is outside object"},
		{change(func(r *offsetRange) { r.Size++ }), "is outside object"},
		{func() { w.rewrite(b, func(m *manifest) { m.Full = ".." }) }, "that of another backup"},
		{func() { w.rewrite(b, func(m *manifest) { m.Topics[0].Partitions[0].End++ }) }, "end at offset 1 instead of 2"},
		{func() { w.rewrite(b, func(m *manifest) { m.Topics[0].Name = "other" }) }, "footer of another range"},
		{func() { w.rewrite(b, func(m *manifest) { m.Offsets = []groupOffset{{Topic: "t", Partition: 2}} }) }, "invalid offset"},
	} {
		saved := map[string][]byte{}
		for _, name := range []string{object, manifestFile} {
			var err error
			saved[name], err = os.ReadFile(name)
			require.NoError(t, err)
		}
		c.spoil()
		v, err := w.Verify(t.Context(), b.ID)
		require.NoError(t, err)
		require.Equal(t, []VerifiedBackup{{b.ID, false}}, v.Backups)
		require.Contains(t, v.Problems[0], c.want)
		for name, data := range saved {
			require.NoError(t, os.WriteFile(name, data, 0o600))
		}
	}

	w.rewrite(b, func(m *manifest) { m.Format++ })
	_, err := w.Verify(t.Context(), "")
	require.ErrorIs(t, err, ErrNewer)
	_, err = w.Prune(t.Context(), PruneOptions{KeepFull: 1})
	require.ErrorIs(t, err, ErrNewer)
	_, err = w.Restore(t.Context(), w.conn, RestoreOptions{})
	require.ErrorIs(t, err, ErrNewer)
	_, err = w.Verify(t.Context(), "nonsense")
	require.ErrorIs(t, err, ErrNoBackup)
}

// The sample is also restored, by make compat.
func TestSampleOfFormat1Verifies(t *testing.T) {
	require.Len(t, storeWorld(t, "testdata/format-1").listed(), 2)
}

func FuzzDecodeManifest(f *testing.F) {
	sample := os.DirFS("testdata/format-1")
	keys, err := fs.Glob(sample, "*/manifests/*")
	require.NoError(f, err)
	for _, key := range keys {
		data, err := fs.ReadFile(sample, key)
		require.NoError(f, err)
		f.Add(data[len(manifestHeader(nil))+1:], key)
	}
	f.Fuzz(func(t *testing.T, body []byte, key string) {
		if m, err := decodeManifest(slices.Concat(manifestHeader(body), []byte("\n"), body), key); err == nil {
			for o := range ranges(m.Topics) {
				require.True(t, fs.ValidPath(o.Key))
				require.True(t, o.Position >= 0 && o.Position < o.Position+o.Size && o.Position+o.Size <= m.Objects[o.Key].Size)
			}
		}
	})
}

func FuzzDecodeRange(f *testing.F) {
	f.Add(record.NewBatch(3, record.NewRecord{}))
	f.Fuzz(func(t *testing.T, batches []byte) {
		o := rangeRef{&offsetRange{From: 3, End: 9}, &topic{Name: "t"}, 0}
		if chunk, err := o.decode(slices.Concat(o.seal([][]byte{batches})...)); err == nil {
			for h := range chunk.All() {
				require.True(t, h.EndOffset() > 3 && h.EndOffset() <= 9)
			}
		}
	})
}

func TestAllowIsNeverRestoredWithoutItsDenies(t *testing.T) {
	acl := func(permission kmsg.ACLPermissionType, name string, pattern kmsg.ACLResourcePatternType) access.Rule {
		return access.Rule{Principal: access.Anyone, Host: access.AnyHost, Operation: kmsg.ACLOperationRead, Permission: permission,
			Kind: kmsg.ACLResourceTypeTopic, Name: name, Pattern: pattern}
	}
	const allow, deny = kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny
	const literal, prefixed = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	source := []access.Rule{acl(allow, "pay", literal), acl(deny, "pa", prefixed), acl(allow, "*", literal), acl(deny, "other", literal)}
	renamed := []access.Rule{acl(allow, "old", literal), acl(deny, "old", literal)}
	all := slices.Concat(source, renamed)
	for scope, want := range map[logcopy.ACLScope][]access.Rule{logcopy.ACLsSelected: renamed, logcopy.ACLsAll: all} {
		r := restoration{m: &manifest{Topics: []topic{{Name: "pay"}}, ACLs: source},
			opt: RestoreOptions{ACLs: scope, Rename: map[string]string{"pay": "old"}}}
		got, err := r.selectACLs()
		require.NoError(t, err)
		require.ElementsMatch(t, want, got)
		require.Equal(t, scope == logcopy.ACLsSelected, len(r.result.Warnings) == 2)
	}
}

func TestConfigsAreRestoredByEffectiveValue(t *testing.T) {
	r := restoration{opt: RestoreOptions{Configs: map[string]string{"segment.ms": "9"}}}
	got, err := r.configsOf(t.Context(), &topic{Name: "t",
		Overrides: []string{"flush.ms", "preallocate", "leader.replication.throttled.replicas"},
		Configs: map[string]string{
			"retention.ms": "1", "retention.bytes": "2", "flush.ms": "3", "segment.ms": "4", "min.insync.replicas": "1",
			"preallocate": "true", "leader.replication.throttled.replicas": "0:1", "message.format.version": "3.0",
		}}, map[string]string{"retention.ms": "7", "retention.bytes": "2", "flush.ms": "3", "min.insync.replicas": "2"})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"retention.ms": "1", "flush.ms": "3", "segment.ms": "9"}, got)
	require.Equal(t, []string{"t: preallocate=true is not restored, because it has no effect in Cordwood"}, r.result.Warnings)
}
