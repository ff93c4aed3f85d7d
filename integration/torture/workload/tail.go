package workload

import (
	"context"
	"errors"
	"slices"
	"time"

	"cordwood/integration/torture/history"
)

// The tail reader follows the topics from which the cluster removes records, so that removal does not hide a loss.
//
// On an expiring topic that is strict. Producers skip a partition while its unread and in-flight records reach half of Topic.Retains; the
// other half is for their transaction markers. Retention keeps at least Topic.Retains offsets, so it deletes only what has been read.
// Compaction can remove a record as soon as the next one of its key exists, so there the reader only makes that unlikely.

// tailPause is the time between two polls of the tail reader. It keeps the reader's share of all operations small.
const tailPause = 50 * time.Millisecond

func (r *Run) topicOf(key int) *history.Topic {
	return &r.opt.Header.Topics[r.opt.Header.Keys[key].Topic]
}

// checkExpiring checks that producers always have a partition left to write to.
func (r *Run) checkExpiring() error {
	keys := r.allKeys
	if r.opt.Header.Transactions {
		keys = r.acksAllKeys
	}
	if !slices.ContainsFunc(keys, func(key int) bool { return r.topicOf(key).Retains == 0 }) {
		return errors.New("a workload needs a topic that does not expire")
	}
	return nil
}

// reserveKey draws one of the keys, and reserves a send to it. releaseKey must follow the send.
func (p *process) reserveKey(keys []int) int {
	for {
		key := keys[p.rng.IntN(len(keys))]
		k, retains := &p.run.keys[key], p.run.topicOf(key).Retains
		inFlight := k.inFlight.Add(1)
		unread := max(0, k.written.Load()-k.tailed.Load())
		probe := unread == 0 && inFlight == 1 // only an acknowledgement can show how many of the unknown sends are in the log
		if retains == 0 || probe || unread+k.unknown.Load()+inFlight <= retains/2 {
			return key
		}
		k.inFlight.Add(-1)
	}
}

// releaseKey ends the reservation of a send.
func (r *Run) releaseKey(sent *history.Sent, result history.Type) {
	k := &r.keys[sent.Key]
	if sent.Offset >= 0 {
		raise(&k.written, sent.Offset+1)
		k.unknown.Store(0)
	} else if result == history.Info {
		k.unknown.Add(1)
	}
	k.inFlight.Add(-1)
}

// tail runs the tail reader until ctx ends. After an error a new process reads from the start of the logs.
func (r *Run) tail(ctx context.Context) {
	keys := slices.DeleteFunc(slices.Clone(r.allKeys), func(key int) bool { return r.topicOf(key).Retains == 0 && !r.topicOf(key).Compact })
	if len(keys) == 0 {
		return
	}
	p := r.newProcess(0, nil)
	defer func() { p.close() }()
	for {
		if !p.tailOnce(context.WithoutCancel(ctx), keys) {
			p.close()
			p = r.newProcess(0, nil)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(tailPause):
		}
	}
}

// tailOnce does one operation of the tail reader and reports whether it succeeded. Only then do its records count as read.
func (p *process) tailOnce(ctx context.Context, keys []int) bool {
	op := history.Op{Process: p.id, Type: history.OK, F: history.Poll, Start: p.run.now()}
	if p.reader == nil {
		op.F, op.Keys = history.Assign, keys
		if err := p.assign(keys, nil); err != nil {
			op.Type, op.Error = history.Fail, err.Error()
		}
	} else {
		p.polls(ctx, &op)
	}
	p.done(&op)
	if op.Type != history.OK {
		return false
	}
	for key, next := range p.next {
		raise(&p.run.keys[key].tailed, next)
	}
	return true
}
