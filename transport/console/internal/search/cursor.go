package search

import "fmt"

// Cursor is the state of a search between its steps.
type Cursor struct {
	TopicID string  `json:"topicId"`
	Ranges  []Range `json:"ranges"`  // what is left, in the order in which it will be read
	Total   int64   `json:"total"`   // offsets in all ranges when the search began
	Records int64   `json:"records"` // examined so far; fewer than offsets after compaction and transactions
	// Skipped describes the first records that were left out permanently. If there are any, the result is partial.
	Skipped []string `json:"skipped"`
}

// Range is the offsets of a partition from Next up to, but without, End.
type Range struct {
	Partition int32 `json:"partition"`
	Next      int64 `json:"next"`
	End       int64 `json:"end"`
}

// notesMax bounds each list of explanations.
const notesMax = 20

// Add includes a range in the search, unless it is empty.
func (c *Cursor) Add(r Range) {
	if r.Next < r.End {
		c.Ranges = append(c.Ranges, r)
		c.Total += r.End - r.Next
	}
}

// Skip records that a part of the topic will not be searched.
func (c *Cursor) Skip(format string, args ...any) {
	c.Skipped = appendNote(c.Skipped, fmt.Sprintf(format, args...))
}

func appendNote(notes []string, note string) []string {
	switch {
	case len(notes) < notesMax:
		return append(notes, note)
	case len(notes) == notesMax:
		return append(notes, "and more")
	}
	return notes
}

// Left returns the number of offsets that remain.
func (c *Cursor) Left() (n int64) {
	for _, r := range c.Ranges {
		n += r.End - r.Next
	}
	return n
}

// Check validates a cursor that a caller has sent back, for a topic with the given number of partitions.
func (c *Cursor) Check(partitions int) error {
	seen := map[int32]bool{}
	for _, r := range c.Ranges {
		switch {
		case r.Partition < 0 || int(r.Partition) >= partitions:
			return fmt.Errorf("the topic has no partition %d", r.Partition)
		case seen[r.Partition]:
			return fmt.Errorf("partition %d is listed twice", r.Partition)
		case r.Next < 0 || r.Next >= r.End:
			return fmt.Errorf("partition %d has no offsets from %d to %d", r.Partition, r.Next, r.End)
		}
		seen[r.Partition] = true
	}
	return nil
}
