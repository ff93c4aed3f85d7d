package share

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// modelRecord is the state of one offset, kept the slow way.
type modelRecord struct {
	kind       BatchKind
	deliveries int16
	member     string    // "" unless it is locked
	deadline   time.Time // of the lock or the back-off
	archiving  bool
	finished   bool
}

// model runs random operations on a Partition and on a list of records, and compares them after each.
type model struct {
	t        *testing.T
	rnd      *rand.Rand
	settings metadata.ShareSettings
	p        *Partition
	now      time.Time

	log      []Batch
	logStart int64
	records  []modelRecord // by offset
}

var modelMembers = []string{"a", "b", "c"}

func TestPartitionAgreesWithModel(t *testing.T) {
	for seed := range uint64(150) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := newModel(t, seed)
			steps := []func(){
				m.produce, m.fetch, m.fetch, m.fetch, m.acknowledge, m.acknowledge, m.acknowledge, m.acknowledge, m.advance, m.rare,
			}
			for range 400 {
				steps[m.rnd.IntN(len(steps))]()
				m.compare()
			}
			m.drain()
		})
	}
}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, rnd: rand.New(rand.NewPCG(seed, 0)), settings: defaultSettings(), now: t0}
	m.settings.MaxLocks, m.settings.DeliveryLimit = 3+m.rnd.IntN(40), int16(2+m.rnd.IntN(8))
	m.settings.Backoff, m.settings.BackoffMax = time.Duration(m.rnd.IntN(3))*time.Second, 7*time.Second
	m.settings.DeadLetterTopic = []string{"", "dlq.jobs"}[m.rnd.IntN(2)]
	m.p = newTestPartition(t, m.settings)
	return m
}

func (m *model) produce() {
	kind := []BatchKind{Records, Records, Records, Records, Marker, Skipped}[m.rnd.IntN(6)]
	size := 1 + m.rnd.IntN(12)
	if kind == Marker {
		size = 1
	}
	if m.rnd.IntN(10) == 0 {
		m.records = append(m.records, modelRecord{kind: Skipped}) // compacted away: in no batch
	}
	first := int64(len(m.records))
	m.log = append(m.log, Batch{first, first + int64(size), kind})
	for range size {
		m.records = append(m.records, modelRecord{kind: kind})
	}
}

func (r *modelRecord) deliverable() bool {
	return !r.finished && !r.archiving && r.member == "" && r.deadline.IsZero()
}

func (m *model) fetch() {
	c := Claim{Member: modelMembers[m.rnd.IntN(3)], MaxRecords: 1 + m.rnd.Int64N(20), Exact: m.rnd.IntN(2) == 0}
	if first, _ := m.p.Wanted(1); first < m.logStart {
		m.trim()
	}
	acquired := fetch(m.p, m.now, c, m.log)
	var taken int64
	for _, a := range acquired {
		for offset := a.First; offset < a.End; offset++ {
			r := &m.records[offset]
			if !r.deliverable() || r.kind == Skipped || r.deliveries+1 != a.Deliveries || a.Deliveries > m.settings.DeliveryLimit {
				m.t.Fatalf("acquired %s, but offset %d is %+v", format(acquired), offset, *r)
			}
			r.deliveries, r.member, r.deadline = a.Deliveries, c.Member, m.now.Add(m.settings.LockDuration)
			taken++
		}
	}
	if c.Exact {
		require.LessOrEqual(m.t, taken, c.MaxRecords)
	}
	if taken > 0 {
		require.Equal(m.t, Records, m.records[acquired[0].First].kind, "a marker is never delivered first")
		for offset, r := range m.records[:acquired[0].First] {
			if r.kind == Records && r.deliverable() {
				m.t.Fatalf("acquired %s before offset %d", format(acquired), offset)
			}
		}
	}
	// When offsets without records are finished is the Partition's choice.
	for offset := range m.records {
		if r := &m.records[offset]; r.kind != Records && r.member == "" && !r.archiving && m.p.statusAt(int64(offset)).state == finished {
			*r = modelRecord{kind: r.kind, finished: true}
		}
	}
}

// acknowledge mostly picks offsets that a member holds, and sometimes too many or another member.
func (m *model) acknowledge() {
	var held []int
	for offset, r := range m.records {
		if r.member != "" {
			held = append(held, offset)
		}
	}
	if len(held) == 0 {
		return
	}
	first := held[m.rnd.IntN(len(held))]
	member, last := m.records[first].member, first
	for last+1 < len(m.records) && (m.records[last+1].member == member && m.rnd.IntN(8) > 0 || m.rnd.IntN(12) == 0) {
		last++
	}
	if m.rnd.IntN(12) == 0 {
		first = max(0, first-1)
	}
	if m.rnd.IntN(12) == 0 {
		member = "other"
	}
	types := make([]int8, []int{1, last - first + 1}[m.rnd.IntN(2)])
	for i := range types {
		types[i] = []int8{Accept, Accept, Accept, Release, Release, Reject, Renew, Gap}[m.rnd.IntN(8)]
	}
	valid, delivered := true, int64(last) < m.p.end()
	for _, r := range m.records[first : last+1] {
		valid = valid && r.member == member
	}
	_, err := m.p.Acknowledge(m.now, member, []Acknowledgement{{int64(first), int64(last), types}})
	require.Equal(m.t, valid, err == nil, "%s acknowledges %d to %d: %v", member, first, last, err)
	for offset := first; delivered && offset <= last; offset++ {
		if m.records[offset].member != member {
			continue
		}
		switch r := &m.records[offset]; types[(offset-first)%len(types)] {
		case Release:
			m.fail(r)
		case Reject:
			m.giveUp(r)
		case Renew:
			r.deadline = m.now.Add(m.settings.LockDuration)
		default:
			*r = modelRecord{kind: r.kind, finished: true}
		}
	}
}

func (m *model) fail(r *modelRecord) {
	r.member, r.deadline = "", time.Time{}
	if r.deliveries >= m.settings.DeliveryLimit {
		m.giveUp(r)
	} else if m.settings.Backoff > 0 {
		r.deadline = m.now.Add(min(m.settings.Backoff<<(r.deliveries-1), m.settings.BackoffMax))
	}
}

func (m *model) giveUp(r *modelRecord) {
	if m.settings.DeadLetterTopic == "" {
		*r = modelRecord{kind: r.kind, finished: true}
		return
	}
	*r = modelRecord{kind: r.kind, deliveries: r.deliveries, archiving: true}
}

func (m *model) advance() {
	m.now = m.now.Add(time.Duration(m.rnd.IntN(12)) * time.Second)
	m.p.Tick(m.now)
	for i := range m.records {
		switch r := &m.records[i]; {
		case r.deadline.IsZero() || r.deadline.After(m.now):
		case r.member != "":
			m.fail(r)
		default:
			r.deadline = time.Time{}
		}
	}
}

func (m *model) rare() {
	[]func(){m.closeSession, m.writeDeadLetters, m.writeDeadLetters, m.deleteRecords, m.failOver}[m.rnd.IntN(5)]()
}

func (m *model) closeSession() {
	member := modelMembers[m.rnd.IntN(3)]
	m.p.ReleaseMember(m.now, member)
	for i := range m.records {
		if m.records[i].member == member {
			m.fail(&m.records[i])
		}
	}
}

func (m *model) writeDeadLetters() {
	letters, _ := m.p.DeadLetters()
	var offsets []int64
	for _, run := range letters {
		for offset := run.First; offset < run.End; offset++ {
			require.True(m.t, m.records[offset].archiving, "offset %d", offset)
			m.records[offset] = modelRecord{kind: m.records[offset].kind, finished: true}
			offsets = append(offsets, offset)
		}
	}
	m.p.OnDeadLettersWritten(offsets)
}

func (m *model) deleteRecords() {
	if len(m.log) > 2 {
		m.log = m.log[1+m.rnd.IntN(2):]
		m.logStart = m.log[0].First
	}
}

func (m *model) trim() {
	m.p.Trim(m.logStart)
	m.trimModel()
}

func (m *model) trimModel() {
	for i := range m.records[:m.logStart] {
		if r := &m.records[i]; r.member == "" && !r.archiving {
			*r = modelRecord{kind: r.kind, finished: true}
		}
	}
}

// failOver loads the current snapshot. Locks and back-offs end, and the open deliveries do not count.
func (m *model) failOver() {
	m.p = mustLoad(m.t, m.p.Write().ShareSnapshot, metadata.Partition{}, fakeLog{start: m.logStart}, m.settings)
	for i := range m.records {
		r := &m.records[i]
		if r.member != "" {
			r.deliveries--
		}
		r.member, r.deadline = "", time.Time{}
	}
	m.trimModel()
}

// compare checks every offset, and the limits on slots and ranges.
func (m *model) compare() {
	var unfinished int64
	var deadline time.Time
	for offset, want := range m.records {
		s := m.p.statusAt(int64(offset))
		got := modelRecord{want.kind, s.deliveries, s.member, s.deadline, s.state == rejected || s.state == exhausted, s.state == finished}
		if got != want {
			m.t.Fatalf("offset %d is %+v, want %+v", offset, got, want)
		}
		if !want.finished && int64(offset) < m.p.end() {
			unfinished++
		}
		if !want.deadline.IsZero() && (deadline.IsZero() || want.deadline.Before(deadline)) {
			deadline = want.deadline
		}
	}
	if unfinished > int64(m.settings.MaxLocks) || int64(len(m.p.ranges)) > 2*unfinished || !deadline.Equal(m.p.Deadline()) {
		m.t.Fatalf("%d unfinished records of %d in %d ranges; deadline %v, want %v",
			unfinished, m.settings.MaxLocks, len(m.p.ranges), m.p.Deadline(), deadline)
	}
	if m.p.start < int64(len(m.records)) && m.records[m.p.start].finished {
		m.t.Fatalf("the start offset %d is finished", m.p.start)
	}
}

// drain checks that a consumer that accepts everything reaches the end of the log.
func (m *model) drain() {
	m.now = m.now.Add(time.Hour)
	m.p.Tick(m.now)
	m.now = m.now.Add(time.Hour)
	m.p.Tick(m.now)
	m.p.Trim(m.logStart)
	m.p.Archive(0, int64(len(m.records)))
	for range m.records {
		for _, a := range fetch(m.p, m.now, claim("a"), m.log) {
			mustAck(m.t, m.p, m.now, "a", ack(a.First, a.End-1, Accept))
		}
	}
	require.Equal(m.t, Status{StartOffset: int64(len(m.records))}, m.p.Status())
	require.NoError(m.t, m.p.OnWritten(m.p.Write().Sequence, nil))
	require.True(m.t, m.p.Idle())
}
