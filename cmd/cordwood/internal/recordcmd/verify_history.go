package recordcmd

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs/textfile"
)

// history compares acknowledged records with those of a log, which it receives in the order of offsets within a partition.
// Memory: 24 bytes per acknowledged record, and three bits per record of the log that has one of the tags.
type history struct {
	tags       map[string]*tagState
	names      []string // of tags, by index
	partitions map[int32]*partitionState
	missing    []missingRecord // the first few that are lost

	found, reordered, unacknowledged int64
	acknowledged, duplicated         int64
	notFound                         []pending // lost, or deleted by retention
}

// tagState tracks the sequence numbers of one tag.
type tagState struct {
	index int32
	acked bitset // acknowledged
	seen  bitset // in the log
	twice bitset // in the log at two offsets
}

// partitionState is how far one partition has been compared.
type partitionState struct {
	acked []ackedRecord // sorted by offset
	next  int
	last  map[int32]int64 // by tag: the highest number so far
}

type ackedRecord struct {
	offset, n int64
	tag       int32
}

// pending is an acknowledged record that was not where it was acknowledged.
type pending struct {
	partition int32
	ackedRecord
	why string
}

type missingRecord struct {
	id        string
	partition int32
	offset    int64
	why       string
}

// missingShown bounds the lost records that are named.
const missingShown = 20

func newHistory() *history {
	return &history{tags: map[string]*tagState{}, partitions: map[int32]*partitionState{}}
}

func (h *history) partition(p int32) *partitionState {
	s := h.partitions[p]
	if s == nil {
		s = &partitionState{last: map[int32]int64{}}
		h.partitions[p] = s
	}
	return s
}

// splitID splits an id, <tag>-<n>.
func splitID(id string) (tag string, n int64, ok bool) {
	tag, number, found := strings.CutLast(id, "-")
	if !found || tag == "" {
		return "", 0, false
	}
	n, err := strconv.ParseInt(number, 10, 64)
	if err != nil || n < 0 || number[0] == '+' {
		return "", 0, false
	}
	return tag, n, true
}

// readFile reads one file of produce --acked. If the writer was killed, the last line may have no newline; it is skipped with a note.
func (h *history) readFile(name string, note func(string, ...any)) error {
	f, err := os.Open(name)
	if err != nil {
		return &cli.Failure{Code: cli.ExitNotFound, Err: err}
	}
	defer f.Close()
	return h.readLines(name, f, note)
}

// ackedLineMax bounds one line.
const ackedLineMax = 64 << 10

func (h *history) readLines(name string, from io.Reader, note func(string, ...any)) error {
	r := bufio.NewReaderSize(from, ackedLineMax)
	// Files as produce wrote them can be huge and are streamed. Only those that another program has saved are decoded in memory.
	if head, _ := r.Peek(ackedLineMax); bytes.ContainsAny(head, "\r\x00") {
		text, err := io.ReadAll(r)
		if err == nil {
			text, err = textfile.Decode(text)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		r.Reset(bytes.NewReader(text))
	}
	for line, empty := 1, true; ; line++ {
		text, err := r.ReadSlice('\n')
		text = bytes.TrimSpace(textfile.TrimBOM(text))
		switch {
		case errors.Is(err, io.EOF):
			if len(text) > 0 {
				note("%s:%d: left out, the line has no end", name, line)
			}
			if empty {
				note("warning: %s lists no acknowledged records", name)
			}
			return nil
		case err != nil:
			return fmt.Errorf("%s:%d: %w", name, line, err)
		case len(text) == 0:
			continue
		}
		empty = false
		if err := h.acknowledge(text); err != nil {
			return fmt.Errorf("%s:%d: %w", name, line, err)
		}
	}
}

var errNoAckedLine = errors.New("not a line of produce --acked: partition, offset and id, with tabs between")

// acknowledge adds one line.
func (h *history) acknowledge(line []byte) error {
	fields := strings.Fields(string(line))
	if len(fields) != 3 {
		return errNoAckedLine
	}
	p, err1 := strconv.ParseInt(fields[0], 10, 32)
	offset, err2 := strconv.ParseInt(fields[1], 10, 64)
	tag, n, ok := splitID(fields[2])
	if err1 != nil || err2 != nil || !ok || p < 0 || offset < 0 {
		return errNoAckedLine
	}
	t := h.tags[tag]
	if t == nil {
		t = &tagState{index: int32(len(h.names))}
		h.tags[tag] = t
		h.names = append(h.names, tag)
	}
	t.acked.set(n)
	s := h.partition(int32(p))
	s.acked = append(s.acked, ackedRecord{offset, n, t.index})
	return nil
}

// begin sorts what was acknowledged; after it, record may be called.
func (h *history) begin() {
	for _, s := range h.partitions {
		slices.SortFunc(s.acked, func(a, b ackedRecord) int {
			return cmp.Or(cmp.Compare(a.offset, b.offset), cmp.Compare(a.tag, b.tag), cmp.Compare(a.n, b.n))
		})
		s.acked = slices.Compact(s.acked) // the same file may be named twice
		h.acknowledged += int64(len(s.acked))
	}
}

// ends returns for each partition the offset after its last acknowledged record.
func (h *history) ends() map[int32]int64 {
	out := map[int32]int64{}
	for p, s := range h.partitions {
		if len(s.acked) > 0 {
			out[p] = s.acked[len(s.acked)-1].offset + 1
		}
	}
	return out
}

// record compares the next record of a partition. A record without an id of the known tags only fills its offset.
func (h *history) record(p int32, offset int64, id string) {
	s := h.partition(p)
	for s.next < len(s.acked) && s.acked[s.next].offset < offset {
		h.markMissing(p, s.acked[s.next], "nothing is there")
		s.next++
	}
	tag, n, ok := splitID(id)
	t := h.tags[tag]
	known := ok && t != nil
	for s.next < len(s.acked) && s.acked[s.next].offset == offset {
		if a := s.acked[s.next]; known && a.tag == t.index && a.n == n {
			h.found++
		} else {
			h.markMissing(p, a, fmt.Sprintf("%q is there", id))
		}
		s.next++
	}
	if !known {
		return
	}
	if t.seen.set(n) {
		if !t.twice.set(n) {
			h.duplicated++
		}
		return // a duplicate does not also count as reordered
	}
	if !t.acked.has(n) {
		h.unacknowledged++
	}
	if last, ok := s.last[t.index]; ok && n < last {
		h.reordered++
	} else {
		s.last[t.index] = n
	}
}

// markMissing notes a record that is absent from its acknowledged offset. result classifies it as lost or expired.
func (h *history) markMissing(p int32, a ackedRecord, why string) {
	h.notFound = append(h.notFound, pending{p, a, why})
}

// result ends the comparison. starts are the log starts after reading: missing records below them are expired, not lost.
func (h *history) result(starts map[int32]int64) *VerifyView {
	parts := make([]int32, 0, len(h.partitions))
	for p := range h.partitions {
		parts = append(parts, p)
	}
	slices.Sort(parts)
	for _, p := range parts {
		s := h.partitions[p]
		for ; s.next < len(s.acked); s.next++ {
			h.markMissing(p, s.acked[s.next], "the log ends before it")
		}
	}
	v := &VerifyView{APIVersion: cli.APIVersion, Acknowledged: h.acknowledged, Found: h.found, Duplicated: h.duplicated,
		Reordered:             h.reordered,
		UnacknowledgedPresent: h.unacknowledged, Verdict: "ok"}
	for _, g := range h.notFound {
		if start, ok := starts[g.partition]; ok && g.offset < start {
			v.Expired++
			continue
		}
		v.Lost++
		if len(h.missing) < missingShown {
			id := h.names[g.tag] + "-" + strconv.FormatInt(g.n, 10)
			h.missing = append(h.missing, missingRecord{id, g.partition, g.offset, g.why})
		}
	}
	switch {
	case v.Acknowledged == 0:
		v.Verdict = "unchecked"
	case v.Lost > 0:
		v.Verdict = "lost"
	case v.Duplicated > 0:
		v.Verdict = "duplicated"
	case v.Reordered > 0:
		v.Verdict = "reordered"
	}
	return v
}

// bitset is a sparse set of non-negative numbers, allocated in chunks.
type bitset struct{ chunks map[int64]*[1024]uint64 }

const bitsPerChunk = 64 * 1024

// set adds n and reports whether it was there.
func (b *bitset) set(n int64) bool {
	if b.chunks == nil {
		b.chunks = map[int64]*[1024]uint64{}
	}
	chunk := b.chunks[n/bitsPerChunk]
	if chunk == nil {
		chunk = new([1024]uint64)
		b.chunks[n/bitsPerChunk] = chunk
	}
	word, bit := &chunk[n%bitsPerChunk/64], uint64(1)<<(n%64)
	was := *word&bit != 0
	*word |= bit
	return was
}

func (b *bitset) has(n int64) bool {
	chunk := b.chunks[n/bitsPerChunk]
	return chunk != nil && chunk[n%bitsPerChunk/64]&(1<<(n%64)) != 0
}
