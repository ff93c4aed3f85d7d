package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/logstore/store"
)

func TestSmallPartitionsShareAnObject(t *testing.T) {
	w := newWorld(t)
	w.Parallel = 4
	require.NoError(t, w.cluster.CreateTopic("many", 50, nil))
	var records []*kgo.Record
	for n := range int32(50) {
		records = append(records, &kgo.Record{Topic: "many", Partition: n, Value: fmt.Append(nil, n)})
	}
	require.NoError(t, w.conn.ProduceSync(t.Context(), records...).FirstErr())
	w.produce("t", "a")
	require.Len(t, w.manifest(w.create(true)).Objects, 1)

	require.NoError(t, w.cluster.DeleteTopic("many"))
	w.produce("t", "b")
	next := w.create(false)
	require.Len(t, w.manifest(next).Objects, 2)
	require.Equal(t, []string{"0:a", "1:b"}, w.records(next, "t"))
	require.Len(t, w.listed(), 2)
}

// sizes records the sizes of objects instead of writing them.
type sizes struct {
	store.Store
	mib *[]int
}

func (s sizes) Put(_ context.Context, _ string, parts ...[]byte) error {
	*s.mib = append(*s.mib, len(slices.Concat(parts...))>>20)
	return nil
}

func TestObjectsAreAtLeastHalfFull(t *testing.T) {
	var got []int
	u, _ := newUploader(t.Context(), sizes{mib: &got}, "dir", 1)
	for _, mib := range []int{1, 7, 2, 2, 2, 3, 12, 1} {
		u.add(rangeRef{new(offsetRange), &topic{}, 0}, [][]byte{make([]byte, mib<<20)}, mib<<20)
	}
	u.flush()
	_, err := u.wait()
	require.NoError(t, err)
	require.Equal(t, []int{7, 7, 12, 4}, got)
}

func TestRangesOfAPartitionAreWrittenInOrder(t *testing.T) {
	var got []int
	u, _ := newUploader(t.Context(), sizes{mib: &got}, "dir", 1)
	only := new(topic)
	for _, mib := range []int{2, 7, 5, 6} {
		u.add(rangeRef{new(offsetRange), only, 0}, [][]byte{make([]byte, mib<<20)}, mib<<20)
	}
	u.flush()
	_, err := u.wait()
	require.NoError(t, err)
	require.Equal(t, []int{2, 7, 5, 6}, got)
}

// The check value of the algorithm, and a length at which the library uses vector instructions.
func TestChecksumIsCRC64NVME(t *testing.T) {
	require.Equal(t, "ae8b14860a799888", checksum([]byte("1234"), nil, []byte("56789")))
	data := []byte(strings.Repeat("cordwood!", 1000))
	require.Equal(t, checksum(slices.Collect(slices.Chunk(data, 7))...), checksum(data[:1], data[1:]))
}
