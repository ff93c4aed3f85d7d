package kafkafile

import (
	"fmt"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"

	"cordwood/fsm/access"
	"cordwood/logstore/record"
)

func set(name string, m access.Mechanism, salt string) []byte {
	b := append(kbin.AppendCompactString([]byte{1, setCredential, 0}, name), byte(m))
	for _, field := range []string{salt, "stored", "server"} {
		b = kbin.AppendCompactBytes(b, []byte(field))
	}
	return append(kbin.AppendInt32(b, 4096), 0)
}

func remove(name string, m access.Mechanism) []byte {
	return append(kbin.AppendCompactString([]byte{1, removeCredential, 0}, name), byte(m), 0)
}

func other(kind byte) []byte { return []byte{1, kind, 0, 0} }

func batch(offset int64, values ...[]byte) []byte {
	var records []record.NewRecord
	for _, v := range values {
		records = append(records, record.NewRecord{Value: v})
	}
	return record.NewBatch(offset, records...)
}

func control(kind byte) []byte {
	records := []record.NewRecord{{Key: []byte{0, 0, 0, kind}}}
	h := record.NewHeader(0, records)
	h.Attributes = record.AttrControl
	return record.AppendBatch(nil, h, record.AppendRecord(nil, &records[0], 0, 0))
}

func segment(offset int) string  { return fmt.Sprintf("%020d.log", offset) }
func snapshot(offset int) string { return fmt.Sprintf("%020d-0000000001.checkpoint", offset) }

func sample() fstest.MapFS {
	return fstest.MapFS{
		snapshot(2): {Data: []byte("an older snapshot is not read")},
		segment(0):  {Data: []byte("nor is a segment below the newest one")},
		snapshot(6): {Data: slices.Concat(control(3),
			batch(1, set("kept", access.SHA256, "1"), set("changed", access.SHA512, "1"), set("removed", access.SHA256, "1")), control(4))},
		segment(4): {Data: slices.Concat(
			batch(4, set("before", access.SHA256, "1"), other(0), set("changed", access.SHA512, "2")),
			batch(7, set("changed", access.SHA256, "3"), remove("removed", access.SHA256)))},
		segment(9): {Data: batch(9,
			other(beginTransaction), set("committed", access.SHA256, "1"), other(endTransaction),
			other(beginTransaction), remove("kept", access.SHA256), other(abortTransaction),
			other(beginTransaction), set("open", access.SHA256, "1"))},
	}
}

func TestUsersReplaysSnapshotAndLog(t *testing.T) {
	credential := func(m access.Mechanism, salt string) access.Credential {
		return access.Credential{Mechanism: m, Iterations: 4096, Salt: []byte(salt), StoredKey: []byte("stored"), ServerKey: []byte("server")}
	}
	users, err := Users(sample())
	require.NoError(t, err)
	require.Equal(t, []access.User{
		{Name: "changed", Credentials: []access.Credential{credential(access.SHA256, "3"), credential(access.SHA512, "2")}},
		{Name: "committed", Credentials: []access.Credential{credential(access.SHA256, "1")}},
		{Name: "kept", Credentials: []access.Credential{credential(access.SHA256, "1")}},
	}, users)
}

func TestDamageYieldsNoUsers(t *testing.T) {
	for want, damage := range map[string]func(fstest.MapFS){
		"no log segment":             func(d fstest.MapFS) { clear(d) },
		"offsets 6 to 8 are missing": func(d fstest.MapFS) { delete(d, segment(4)); delete(d, segment(0)) },
		"no footer":                  func(d fstest.MapFS) { d[snapshot(6)].Data = control(3) },
		"corrupt":                    func(d fstest.MapFS) { d[segment(9)].Data[70] ^= 1 },
		"byte 0":                     func(d fstest.MapFS) { d[segment(9)].Data = d[segment(9)].Data[:80] },
		"unknown version 1":          func(d fstest.MapFS) { d[segment(9)].Data = batch(9, []byte{1, setCredential, 1}) },
		"malformed":                  func(d fstest.MapFS) { d[segment(9)].Data = batch(9, set("a", access.SHA256, "1")[:9]) },
		"not a metadata record":      func(d fstest.MapFS) { d[segment(9)].Data = batch(9, []byte("a client's record")) },
	} {
		dir := sample()
		damage(dir)
		users, err := Users(dir)
		require.ErrorContains(t, err, want)
		require.Nil(t, users)
	}
}

func FuzzUsers(f *testing.F) {
	f.Add(set("a", access.SHA256, "1"), remove("a", access.SHA512))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		users, _ := Users(fstest.MapFS{segment(0): {Data: batch(0, first, second)}})
		for _, u := range users {
			require.NotEmpty(t, u.Credentials)
		}
	})
}
