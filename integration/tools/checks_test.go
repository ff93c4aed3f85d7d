package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestFindsLostCounts(t *testing.T) {
	written := map[string]int{"w": 3}
	words, again, err := recount(map[string][]int{"w": {1, 2, 3}}, written)
	require.NoError(t, err)
	require.Equal(t, []int{3, 0}, []int{words, again})

	_, again, err = recount(map[string][]int{"w": {1, 2, 3, 2, 3, 4, 5}}, written)
	require.NoError(t, err)
	require.Equal(t, 2, again, "words counted twice")

	for name, steps := range map[string][]int{"none": nil, "too few": {1, 2}, "a gap": {1, 3, 4}, "no start": {2, 3, 4}} {
		_, _, err = recount(map[string][]int{"w": steps}, written)
		require.Error(t, err, name)
	}
}

func TestFindsChangesOutOfOrder(t *testing.T) {
	want := []string{"c1", "u2", "u3"}
	require.True(t, inSequence([]string{"c1", "u2", "u3"}, want))
	require.True(t, inSequence([]string{"c1", "u2", "u2", "u3", "c1", "u2", "u3"}, want), "repeats after a kill")
	for name, got := range map[string][]string{
		"none": nil, "a gap": {"c1", "u3"}, "no end": {"c1", "u2"}, "an end that is older": {"c1", "u2", "u3", "c1", "u2"},
		"foreign": {"c1", "d"},
	} {
		require.False(t, inSequence(got, want), name)
	}
}

func TestTableReportsWhatFailed(t *testing.T) {
	require.Equal(t, "**miss**", row{fault: errMissed}.verdict())
	require.Equal(t, "not installed: mvn", row{fault: absent{"mvn"}}.verdict())
	once := tool{once: "a setting"}
	require.Equal(t, "off", row{tool: once}.exactlyOnce())
	require.Equal(t, "a setting", row{tool: once.withEOS()}.exactlyOnce())
}

func TestExactlyOnceRejectsRepeatedOutput(t *testing.T) {
	written := map[string]int{"w": 3}
	require.NoError(t, countedOnce(map[string][]int{"w": {1, 2, 3}}, written))
	for _, steps := range [][]int{nil, {1, 2, 2, 3}, {1, 2, 3, 4}, {1, 3, 2}} {
		require.Error(t, countedOnce(map[string][]int{"w": steps}, written), "%v", steps)
	}
}

func TestFindsSkippedRepeatedAndMovedRecords(t *testing.T) {
	at := func(offset int64, key string) *kgo.Record { return &kgo.Record{Offset: offset, Key: []byte(key)} }
	a, b, a2 := at(0, "a"), at(1, "b"), at(3, "a")
	want := topicRecords{1: {a, b, a2}}
	for name, c := range map[string]struct {
		got              []*kgo.Record
		plain, compacted bool // whether it passes
	}{
		"equal":            {[]*kgo.Record{a, b, a2}, true, true},
		"replaced is gone": {[]*kgo.Record{b, a2}, false, true},
		"skipped":          {[]*kgo.Record{a, a2}, false, false},
		"truncated":        {[]*kgo.Record{a, b}, false, false},
		"repeated":         {[]*kgo.Record{a, b, b, a2}, false, false},
		"last repeated":    {[]*kgo.Record{a, b, a2, a2}, false, false},
		"moved":            {[]*kgo.Record{a, b, at(2, "a")}, false, false},
		"aborted is shown": {[]*kgo.Record{a, b, at(2, "c"), a2}, false, false},
	} {
		require.Equal(t, c.plain, compareRecords(topicRecords{1: c.got}, want, false, describe) == nil, name)
		require.Equal(t, c.compacted, compareRecords(topicRecords{1: c.got}, want, true, describe) == nil, name)
	}
}

func TestFindsFaultsInTheSequencesOfProducers(t *testing.T) {
	sent := map[string]int{"a": 9, "b": 1}
	log := func(first string) (records topicRecords) {
		for partition, text := range []string{first, "a=1 a=5", "a=2 a=6", "a=3 a=7"} {
			for field := range strings.FieldsSeq(text) {
				key, value, _ := strings.Cut(field, "=")
				records[partition] = append(records[partition], &kgo.Record{Key: []byte(key), Value: []byte(value)})
			}
		}
		return records
	}
	require.NoError(t, checkSequences(log("a=0 b=0 a=4 a=8"), sent))
	for name, first := range map[string]string{
		"skipped": "a=0 b=0 a=8", "truncated": "a=0 b=0 a=4", "repeated": "a=0 b=0 a=4 a=4 a=8", "reordered": "a=0 b=0 a=8 a=4",
		"never sent": "a=0 b=0 a=4 a=8 a=12", "unknown producer": "a=0 b=0 a=4 a=8 c=0", "missing producer": "a=0 a=4 a=8",
	} {
		require.Error(t, checkSequences(log(first), sent), name)
	}
}
