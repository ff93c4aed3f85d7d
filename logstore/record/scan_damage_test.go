package record

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzSkipDamage(f *testing.F) {
	intact := NewBatch(7, NewRecord{Value: []byte("intact")})
	f.Add(make([]byte, 100))
	f.Add(intact[:len(intact)-2])
	f.Fuzz(func(t *testing.T, damage []byte) {
		file := slices.Concat(damage, intact)
		s := Scan(bytes.NewReader(file), 0, int64(len(file)))
		var reached int64
		for more := true; more; more = s.Err() != nil && s.SkipDamage() {
			for s.Next() {
				reached = s.Pos + s.Header.Size()
			}
		}
		require.Greater(t, reached, int64(len(damage)), "it finds the last batch, or one that overlaps it")
	})
}
