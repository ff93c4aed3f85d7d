package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

const (
	maxRequests  = 16  // that wait for their turn
	maxKept      = 256 // including finished ones
	abandonAfter = time.Minute
)

var (
	errAbandoned = errors.New("nobody requests the status of the scrub")
	errNotOpen   = errors.New("its log is not open")
)

// request is a scrub that an operator has requested. Scrubber.mu guards polled and status; replicas is read only once that is finished.
type request struct {
	withRaft bool
	replicas []replicaScrub
	polled   time.Time
	status   dialect.ScrubStatus
}

type replicaScrub struct {
	topic  string
	before *metadata.Partition
	log    *logstore.Log // nil if it is not open
	result logstore.ScrubResult
	err    error
}

// StartScrub implements api.DamageAdmin.
func (s *Scrubber) StartScrub(id, topic string) error {
	r, err := s.newRequest(topic)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.requests, func(_ string, r *request) bool { return time.Since(r.polled) > abandonAfter })
	if s.requests[id] != nil {
		return nil
	}
	if len(s.queue) == maxRequests || len(s.requests) == maxKept {
		return fmt.Errorf("%w: this node has too many scrubs; try again in a minute", metadata.ErrInvalidRequest)
	}
	s.requests[id] = r
	s.queue <- r
	return nil
}

// newRequest lists the replicas by the metadata, so that one without a log is not overlooked.
func (s *Scrubber) newRequest(topic string) (*request, error) {
	logs := map[record.PartitionID]*logstore.Log{}
	for _, log := range s.opt.Dir.Logs() {
		logs[log.ID()] = log
	}
	r := &request{withRaft: topic == "", polled: time.Now()}
	known := topic == ""
	for t := range s.opt.Image().Topics() {
		if topic != "" && t.Name != topic {
			continue
		}
		known = true
		for _, rec := range t.Partitions {
			if !rec.IsReplica(s.opt.NodeID) {
				continue
			}
			r.replicas = append(r.replicas, replicaScrub{topic: t.Name, before: rec, log: logs[rec.ID]})
			if log := logs[rec.ID]; log != nil {
				r.status.TotalBytes += log.Size()
			}
		}
	}
	if !known {
		return nil, partition.ErrUnknownPartition
	}
	r.status.Replicas = len(r.replicas)
	return r, nil
}

func (s *Scrubber) serveRequests(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-s.queue:
			s.serve(ctx, r)
		}
	}
}

func (s *Scrubber) serve(ctx context.Context, r *request) {
	throttle := func(n int) error {
		s.mu.Lock()
		r.status.Bytes += int64(n)
		abandoned := time.Since(r.polled) > abandonAfter
		s.mu.Unlock()
		if abandoned {
			return errAbandoned
		}
		return s.throttle(ctx, n)
	}
	for i := range r.replicas {
		replica := &r.replicas[i]
		replica.err = throttle(0)
		if replica.log == nil {
			replica.err = errNotOpen
		}
		if replica.err == nil {
			replica.result, replica.err = replica.log.Scrub(logstore.ScrubOptions{Throttle: throttle})
		}
	}
	var rebuilt int
	var damage string
	var err error
	if r.withRaft {
		rebuilt, damage, err = s.scrubRaft(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r.status.Finished = true
	r.status.RaftRebuilt, r.status.RaftDamage = rebuilt, damage
	if err != nil {
		r.status.RaftError = err.Error()
	}
}

// ScrubStatus implements api.DamageAdmin.
func (s *Scrubber) ScrubStatus(id string) (dialect.ScrubStatus, error) {
	s.mu.Lock()
	r := s.requests[id]
	if r == nil {
		s.mu.Unlock()
		return dialect.ScrubStatus{}, fmt.Errorf("%w: this node does not know the scrub; it may have restarted", metadata.ErrInvalidRequest)
	}
	r.polled = time.Now()
	status := r.status
	s.mu.Unlock()
	if !status.Finished {
		return status, nil
	}
	var damaged, unread, repaired []dialect.ScrubFinding
	for i := range r.replicas {
		switch f := s.finding(&r.replicas[i]); {
		case len(f.Ranges)+len(f.GivenUp) > 0 || f.Damaged != "":
			damaged = append(damaged, f)
		case f.Error != "" || f.Uncertified || f.Quarantined != "":
			unread = append(unread, f)
		case f.Found+f.Rebuilt > 0:
			repaired = append(repaired, f)
		}
	}
	status.Damaged, status.Unread, status.Repaired = len(damaged), len(unread), len(repaired)
	status.Findings = bounded(slices.Concat(damaged, unread, repaired))
	return status, nil
}

// finding combines what a scrub has read with the repairs since.
func (s *Scrubber) finding(r *replicaScrub) dialect.ScrubFinding {
	f := dialect.ScrubFinding{Topic: r.topic, Partition: r.before.ID.Partition, Found: r.result.Ranges, Rebuilt: r.result.Rebuilt}
	if r.log != nil {
		f.Ranges = bounded(s.ranges(r.log))
		f.Damaged, _ = r.log.Damaged()
		if state, hosted := s.opt.Replicas.State(r.before.ID); hosted {
			f.Damaged = cmp.Or(f.Damaged, state.Damaged) // the log forgets its damage when the repair begins
			f.Quarantined, f.Error = quarantineOf(&state), state.Failed
		}
		if err := r.log.CheckProducerState(); err != nil && len(f.Ranges) == 0 {
			f.Damaged = cmp.Or(f.Damaged, err.Error())
		}
	}
	image := s.opt.Image() // after the ranges: a loss is in the metadata before its range ends
	rec := image.Partition(r.before.ID)
	if rec == nil {
		return dialect.ScrubFinding{} // the topic was deleted
	}
	// Valid bytes do not prove a complete log. Certification does, and unlike the report of damage it survives a restart.
	shouldBeComplete := rec.IsReplica(s.opt.NodeID) && !rec.Copying(s.opt.NodeID)
	f.Uncertified = shouldBeComplete && !metadata.Trusted(rec, s.opt.NodeID, image.Broker)
	for _, m := range rec.Missing {
		if m.Replica == s.opt.NodeID && f.Quarantined == "" { // a restart forgets the quarantine until the next fetch
			f.Quarantined = fmt.Sprintf("the leader lacks its committed records from offset %d on", m.From)
		}
	}
	for _, lost := range rec.Lost {
		if !slices.Contains(r.before.Lost, lost) {
			f.GivenUp = append(f.GivenUp, dialect.OffsetRange{From: lost.From, End: lost.End})
		}
	}
	f.GivenUp = bounded(f.GivenUp)
	if r.err != nil {
		f.Error = r.err.Error()
	}
	return f
}
