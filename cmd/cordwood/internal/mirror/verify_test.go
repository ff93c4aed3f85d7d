package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestVerifyBatches(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*verifyWorld){
		"leader epochs are ignored and the lag is left out": func(w *verifyWorld) {
			w.expect("empty [0,0)")
			w.target.newEpoch()
			w.write("a=1+ b=1+ c=1+")
			w.source.write("d=1 e=1")
			w.expect("equal [0,3) lag 2")
		},
		"the first differing batch": func(w *verifyWorld) {
			w.source.write("a=1+ b=1+ c=1+ d=1 e=1")
			w.target.write("a=1+ b=1+ c=1+ d=2 e=2")
			w.expect("different [0,5) the batches at offset 3 differ")
		},
		"a missing batch": func(w *verifyWorld) {
			w.write("a=1 b=1 b=2 c=1")
			policy := func(value string) {
				_, err := kadm.NewClient(w.Target.Client.Client).AlterTopicConfigs(w.t.Context(),
					[]kadm.AlterConfig{{Name: "cleanup.policy", Value: &value}}, "t")
				require.NoError(w.t, err)
			}
			policy("compact")
			w.target.Compact()
			policy("delete")
			w.expect("different [0,4) the batch at offset 1 is only in the source")
		},
		"the source has lost its tail": func(w *verifyWorld) {
			w.write("a=1")
			w.target.write("b=1")
			w.expect("different [0,1) the source ends at offset 1, but offsets up to 1 were copied")
		},
		"the target has deleted too much": func(w *verifyWorld) {
			w.write("a=1 b=1 c=1 d=1")
			w.source.deleteBefore(1)
			w.expect("equal [1,4)")
			w.target.deleteBefore(3)
			w.expect("different [3,4) below 2, offset 1 is only in the source: the target's log starts at 3")
		},
		"retention overtakes the reader": func(w *verifyWorld) {
			w.write("a=1+ b=1+ c=1+ d=1+ e=1+ f=1+ g=1")
			w.source.atFetch(2, func() { w.source.deleteBefore(3) })
			w.target.atFetch(3, func() { w.target.deleteBefore(5) })
			w.expect("equal [5,7)")
		},
		"no common range is not equal": func(w *verifyWorld) {
			w.write("a=1")
			w.source.write("b=1 c=1")
			w.source.deleteBefore(2)
			w.expect("skipped [1,1) lag 1")
		},
		"a promoted topic": func(w *verifyWorld) {
			w.write("a=1 b=1")
			w.promote()
			w.target.write("c=local d=local e=local")
			w.expect("equal [0,2)")
			w.source.write("c=stranded")
			w.target.deleteBefore(1)
			w.expect("different [1,2) lag 1, below 1, the source has records from offset 2 on that were not copied before the promotion")
			w.target.deleteBefore(4)
			w.expect("skipped [3,3) below 3")
		},
		"an unreadable partition": func(w *verifyWorld) {
			w.write("a=1")
			w.source.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.CorruptMessage})
			w.expect("failed [0,1) read offset 0 of the source: " + kerr.CorruptMessage.Error())
		},
		"topics and partitions": func(w *verifyWorld) {
			w.write("a=1")
			_, err := kadm.NewClient(w.Source.Client.Client).UpdatePartitions(w.t.Context(), 2, "t")
			require.NoError(w.t, err)
			w.expect("t: the source has 2 partitions and the mirror 1", "equal [0,1)")
			require.NoError(w.t, w.source.DeleteTopic("t"))
			w.expect("t: the source topic was deleted, or you may not describe it")
			require.NoError(w.t, w.source.CreateTopic("t", 1, nil))
			require.NoError(w.t, w.source.CreateTopic("u", 1, nil))
			w.expect("t: the source topic was re-created", "u: the topic is selected, but not mirrored yet")
		},
	} {
		t.Run(name, func(t *testing.T) { test(newVerifyWorld(t, "delete")) })
	}
}

func TestVerifyKeys(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*verifyWorld){
		"each side compacts on its own": func(w *verifyWorld) {
			w.write("a=1 b=1 a=2 b c=1")
			w.source.Compact()
			w.expect("equal [0,6)")
			w.write("c=2 d=1")
			w.target.Compact()
			w.expect("equal [0,8)")
		},
		"a differing record": func(w *verifyWorld) {
			w.source.write("a=1 b=")
			w.target.write("a=1 b")
			w.expect("different [0,3) the records at offset 2 differ")
		},
		"a missed tombstone": func(w *verifyWorld) {
			w.write("a=1 b=1 c=1")
			w.source.write("b a")
			w.target.write("c=1 c=1")
			w.write("c=2 d=1")
			w.source.Compact()
			w.target.Compact()
			w.expect(`different [0,8) key "a" has no record in the source and a value at offset 1 in the target; differing keys: 2`)
		},
		"a missed update": func(w *verifyWorld) {
			w.write("a=1")
			w.source.write("a=2")
			w.target.write("b=0")
			w.write("b=1 c=1")
			w.target.Compact()
			w.expect(`different [0,5) key "a" has a value at offset 2 in the source and a value at offset 1 in the target; differing keys: 1`)
		},
		"a value that the lag has replaced": func(w *verifyWorld) {
			w.write("a=1 b=1")
			w.source.write("a=2 c=1")
			w.source.Compact()
			w.expect("equal [0,3) lag 2, skipped 1")
		},
		"compaction keeps ahead of the reader": func(w *verifyWorld) {
			w.write("a=1 b=1")
			replace := func() {
				w.source.write("a=2 c=1")
				w.source.Compact()
			}
			replace()
			w.source.atFetch(3, replace) // the first beyond the common range
			w.expect("equal [0,3) lag 2, skipped 1")
		},
		"a tombstone expires between its value and itself": func(w *verifyWorld) {
			w.write("a=1+ b=1+ c=1+ a d=1")
			w.target.Compact()
			w.source.atFetch(4, w.source.Compact) // the second of the second pass
			w.expect("equal [0,6)")
		},
		"transactions": func(w *verifyWorld) {
			w.write("a=1")
			w.source.begin("a=x")(kgo.TryAbort)
			w.target.begin("a=y")(kgo.TryAbort)
			endSource, endTarget := w.source.begin("a=2"), w.target.begin("a=2")
			endSource(kgo.TryCommit)
			w.expect("equal [0,4) lag 2")
			endTarget(kgo.TryAbort)
			w.expect(`different [0,6) key "a" has a value at offset 4 in the source and a value at offset 1 in the target; differing keys: 1`)
		},
		"a marker that the target lacks": func(w *verifyWorld) {
			w.source.begin("a=1")(kgo.TryAbort)
			w.target.begin("a=1")
			w.expect("equal [0,1) lag 2")
			w.target.write("in=place-of-the-marker")
			w.expect("different [0,1) lag 2, " +
				"the transaction that began at offset 1 has ended in the source, but its marker is missing in the target")
		},
		"an open transaction that may hide stranded records": func(w *verifyWorld) {
			w.promote()
			w.target.write("a=local")
			w.source.begin("b=1")
			w.expect("failed [0,1) lag 1, the source has offsets beyond the promotion, and a transaction that is open from offset 1 on")
		},
		"keys that were replaced or deleted after promotion": func(w *verifyWorld) {
			w.write("a=1 b=1 c=1")
			w.promote()
			w.target.write("a=local b d=local")
			w.target.Compact()
			w.expect("equal [0,4) skipped 2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newVerifyWorld(t, "compact")
			w.write("first=1") // the fake cluster's log starts at the first record that compaction keeps
			test(w)
		})
	}
}
