package history

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
)

// Writer writes a history during a run. It is safe for concurrent use, and keeps the order of the calls. After an error of the
// underlying writer, every call returns that error.
type Writer struct {
	mu     sync.Mutex // guards all below
	out    *bufio.Writer
	counts counts
	err    error

	coverage *Coverage // for the last line
}

// NewWriter writes the header, with the lowest version that can express it. It buffers all output until Flush or Close.
func NewWriter(out io.Writer, h Header) (*Writer, error) {
	switch {
	case h.KeyOrder:
		h.Version = Version
	case len(h.Counters) > 0:
		h.Version = countersVersion
	case h.Registry:
		h.Version = registryVersion
	case h.AllFaultsKnown:
		h.Version = allFaultsVersion
	case h.Tiered() || h.ShareGroup:
		h.Version = tieredVersion
	default:
		h.Version = untieredVersion
	}
	w := &Writer{out: bufio.NewWriterSize(out, 256<<10)}
	return w, w.put(line{Header: &h}, nil)
}

// Op writes an operation that has ended. Operations need not come in the exact order of their ends.
func (w *Writer) Op(op Op) error { return w.put(line{Op: &op}, &w.counts.Ops) }

// Fault writes a fault that has ended.
func (w *Writer) Fault(f Fault) error { return w.put(line{Fault: &f}, &w.counts.Faults) }

// Loss writes a loss that the cluster reported.
func (w *Writer) Loss(l Loss) error { return w.put(line{Loss: &l}, &w.counts.Losses) }

// Watermark writes a high watermark. Those of one process must come in the order in which it received them.
func (w *Writer) Watermark(m Watermark) error {
	return w.put(line{Watermark: &m}, &w.counts.Watermarks)
}

// Copy writes the log of one key on one node.
func (w *Writer) Copy(c Copy) error { return w.put(line{Copy: &c}, &w.counts.Copies) }

// Position writes an OffsetCommit or an OffsetFetch.
func (w *Writer) Position(p Position) error { return w.put(line{Position: &p}, &w.counts.Positions) }

// Share writes an event of the share group.
func (w *Writer) Share(e ShareEvent) error { return w.put(line{Share: &e}, &w.counts.Shares) }

// Schema writes an event of the schema registry.
func (w *Writer) Schema(e SchemaEvent) error { return w.put(line{Schema: &e}, &w.counts.Schemas) }

// Increment writes an event of a counter.
func (w *Writer) Increment(e Increment) error {
	return w.put(line{Increment: &e}, &w.counts.Increments)
}

// SetCoverage records History.Coverage, which Close writes.
func (w *Writer) SetCoverage(c *Coverage) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.coverage = c
}

// Flush writes all buffered data to the underlying writer.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.err = w.out.Flush()
	}
	return w.err
}

// Close writes the last line, without which Read returns ErrCut, and flushes. It does not close the underlying writer.
func (w *Writer) Close() error { return w.CloseWith("") }

// CloseWith is like Close, and also records History.Unsettled.
func (w *Writer) CloseWith(unsettled string) error {
	w.mu.Lock()
	end := trailer{w.counts, unsettled, w.coverage}
	w.mu.Unlock()
	if err := w.put(line{End: &end}, nil); err != nil {
		return err
	}
	err := w.Flush()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.err = ErrClosed
	}
	return err
}

// put writes one line. It encodes it before it takes the lock, so that clients do not wait for each other.
func (w *Writer) put(l line, count *int) error {
	b, err := json.Marshal(l)
	if err != nil {
		return fmt.Errorf("write history: %w", err)
	}
	if len(b) >= MaxLine {
		return fmt.Errorf("write history: %w: %d bytes", ErrLineTooLong, len(b))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return w.err
	}
	if _, w.err = w.out.Write(append(b, '\n')); w.err == nil && count != nil {
		*count++
	}
	return w.err
}

// Write writes a complete history.
func Write(out io.Writer, h *History) error {
	w, err := NewWriter(out, h.Header)
	if err != nil {
		return err
	}
	err = errors.Join(
		each(h.Ops, w.Op), each(h.Faults, w.Fault), each(h.Losses, w.Loss), each(h.Watermarks, w.Watermark), each(h.Copies, w.Copy),
		each(h.Positions, w.Position), each(h.Shares, w.Share), each(h.Schemas, w.Schema), each(h.Increments, w.Increment),
	)
	if err != nil {
		return err
	}
	w.SetCoverage(h.Coverage)
	return w.CloseWith(h.Unsettled)
}

func each[T any](list []T, put func(T) error) error {
	for _, x := range list {
		if err := put(x); err != nil {
			return err
		}
	}
	return nil
}
