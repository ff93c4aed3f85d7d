package transport

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/internal/codec"
)

// Bounds of what a peer can make this side allocate.
const (
	firstChunk        = 64 << 10 // bytes taken for a frame before any of its body has arrived
	growth            = 16       // a frame's buffer is at most this many times what has arrived
	maxTags           = 10_000   // tagged fields of a header, as Kafka's readers have it
	smallFrame        = 64 << 10 // frames up to here decode into little
	decodeWeight      = 16       // decoded form of larger frames other than Produce, as a multiple of their bytes
	maxNonRecordBytes = 16 << 20 // bytes of a frame that carries no records: an array of 1,000,000 names fits
)

// frameError is a protocol violation that closes the connection. reason is the label of cordwood_bad_frames_total.
type frameError struct {
	reason string
	text   string
}

func (e *frameError) Error() string { return e.text }

func badFrame(reason, format string, args ...any) error {
	return &frameError{reason: reason, text: fmt.Sprintf(format, args...)}
}

// frame is one request in memory: its bytes after the size, and what they cost the budget.
type frame struct {
	b       []byte
	charged int64
	// detached means that b is not from the pool, and stays valid after the frame was released.
	detached bool
}

// isProduce reports whether the frame's header names a Produce request.
func (f *frame) isProduce() bool {
	return len(f.b) >= 2 && kmsg.Key(binary.BigEndian.Uint16(f.b)) == kmsg.Produce
}

// detach moves the frame out of its pooled buffer.
func (f *frame) detach() {
	pooled := f.b
	f.b = bytes.Clone(pooled)
	f.detached = true
	PutBuffer(pooled)
}

// reader reads the frames of one connection. It allocates for bytes that have arrived, never for a declared size, and extends the
// deadline only after progress.
type reader struct {
	conn      net.Conn
	info      *ConnInfo
	br        *bufio.Reader
	budget    *budget
	maxBytes  int64
	ioTimeout time.Duration // for memory, and for each chunk of a started frame
	progress  progress
	oversized func(bytes int64) // called for a Produce request above maxBytes; may be nil
}

// size reads the next frame's length. io.EOF means that the peer closed between frames.
func (r *reader) size() (int, error) {
	head, err := r.br.Peek(4)
	if err != nil {
		if len(head) > 0 && errors.Is(err, io.EOF) {
			return 0, badFrame("cut", "connection ended inside a frame's size")
		}
		return 0, err
	}
	n := int32(binary.BigEndian.Uint32(head))
	if n <= 0 || int64(n) > r.maxBytes {
		r.noteOversized(int64(n))
		return 0, invalidSizeError(head, n, r.maxBytes)
	}
	_, _ = r.br.Discard(4)
	return int(n), nil
}

// noteOversized reports a rejected frame if it is a Produce request within Kafka's default limit, which clients assume.
func (r *reader) noteOversized(bytes int64) {
	const sizeAndKey = 6
	if r.oversized == nil || bytes <= 0 || bytes > DefaultRequestMaxBytes || r.br.Buffered() < sizeAndKey {
		return
	}
	head, _ := r.br.Peek(sizeAndKey) // they are buffered
	if kmsg.Key(binary.BigEndian.Uint16(head[4:])) == kmsg.Produce {
		r.oversized(bytes)
	}
}

// invalidSizeError guesses the protocol of a peer that sent an impossible frame size.
func invalidSizeError(head []byte, n int32, limit int64) error {
	text := true
	for _, c := range head {
		text = text && (c >= ' ' && c < 0x7f || c == '\r' || c == '\n')
	}
	switch s := string(head); {
	case s == "GET " || s == "POST" || s == "PUT " || s == "HEAD" || s == "OPTI" || s == "CONN" || s == "DELE" || s == "PRI ":
		return badFrame("http", "first bytes look like HTTP %q: this port speaks the Kafka protocol", s)
	case s == "SSH-":
		return badFrame("ssh", "first bytes look like SSH: this port speaks the Kafka protocol")
	case head[0] == 0x16 && head[1] == 3:
		return badFrame("tls", "first bytes look like a TLS ClientHello on a plaintext listener")
	case head[0] == 0x15 && head[1] == 3:
		return badFrame("tls", "first bytes look like a TLS alert on a plaintext listener")
	case text:
		return badFrame("text", "first bytes look like text %q: this port speaks the Kafka protocol", s)
	default:
		return badFrame("size", "invalid frame size %d: must be 1 to %d", n, limit)
	}
}

// body reads n bytes into a frame that grows as they arrive.
func (r *reader) body(ctx context.Context, n int) (*frame, error) {
	if r.br.Buffered() < n {
		if err := r.await(1, n); err != nil {
			return nil, err
		}
		r.progress.begin(n)
		defer r.progress.end()
	}
	f := &frame{}
	first := stageSmallFrame
	if n > smallFrame {
		first = stageFirstChunk
	}
	err := r.charge(ctx, f, first, min(n, firstChunk))
	for err == nil && len(f.b) < n {
		want := min(n, max(firstChunk, growth*len(f.b)))
		if want > firstChunk && f.charged < bufferSize(n) {
			err = r.charge(ctx, f, stageBody, n) // the rest at once: see budget
		}
		if err == nil {
			f.grow(want)
			err = r.fill(ctx, f, want, n)
		}
	}
	if err != nil {
		r.free(f)
		return nil, err
	}
	return f, nil
}

// charge takes memory for a buffer of n bytes.
func (r *reader) charge(ctx context.Context, f *frame, s stage, n int) error {
	extra := bufferSize(n) - f.charged
	r.progress.wait(true)
	defer r.progress.wait(false)
	if err := r.budget.acquire(ctx, r.info.owner(), s, f.charged, extra, r.ioTimeout); err != nil {
		return err
	}
	f.charged += extra
	r.progress.charge(f.charged)
	return nil
}

// fill reads until a frame of n bytes has want of them. Each chunk must come in time.
func (r *reader) fill(ctx context.Context, f *frame, want, n int) error {
	for len(f.b) < want {
		_ = r.conn.SetReadDeadline(time.Now().Add(r.ioTimeout))
		for end := min(want, len(f.b)+firstChunk); len(f.b) < end; {
			m, err := r.read(ctx, f.b[len(f.b):end], n)
			f.b = f.b[:len(f.b)+m]
			r.progress.advance(len(f.b))
			if err != nil && len(f.b) < end {
				return r.progress.explain(truncatedFrameError(len(f.b), n, err))
			}
		}
	}
	return nil
}

// await waits for the first bytes of a frame of n bytes. No memory is reserved for a size prefix alone.
func (r *reader) await(first, n int) error {
	if r.br.Buffered() >= first {
		return nil
	}
	_ = r.conn.SetReadDeadline(time.Now().Add(r.ioTimeout))
	if got, err := r.br.Peek(first); err != nil {
		return truncatedFrameError(len(got), n, err)
	}
	return nil
}

// key waits for the api key of a frame of n bytes, and returns it.
func (r *reader) key(n int) (int16, error) {
	if err := r.await(2, n); err != nil {
		return 0, err
	}
	b, err := r.br.Peek(2)
	if err != nil {
		return 0, err
	}
	return int16(binary.BigEndian.Uint16(b)), nil
}

func truncatedFrameError(got, n int, err error) error {
	var timeout net.Error
	switch {
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return badFrame("cut", "connection ended after %d of a frame's %d bytes", got, n)
	case errors.As(err, &timeout) && timeout.Timeout():
		return badFrame("slow", "a frame of %d bytes stalled after %d", n, got)
	}
	return err
}

func (f *frame) grow(want int) {
	next := append(GetBuffer(want), f.b...)
	if f.b != nil {
		PutBuffer(f.b)
	}
	f.b = next
}

// free releases a frame's buffer and its share of the budget.
func (r *reader) free(f *frame) {
	if f.b != nil && !f.detached {
		PutBuffer(f.b)
	}
	r.budget.release(f.charged)
	f.b, f.charged = nil, 0
}

// header is a request header, version 0 to 2.
type header struct {
	key, version int16
	correlation  int32
	client       *string
	rest         []byte // after the client id: header tags if flexible, then the body
}

// parseHeader reads key, version, correlation id and client id. As with Kafka any negative length of the client id is
// null and its bytes need not be UTF-8.
func parseHeader(b []byte) (header, error) {
	var h header
	if len(b) < 10 {
		return h, badFrame("header", "request header truncated after %d bytes", len(b))
	}
	h.key = int16(binary.BigEndian.Uint16(b))
	h.version = int16(binary.BigEndian.Uint16(b[2:]))
	h.correlation = int32(binary.BigEndian.Uint32(b[4:]))
	n := int(int16(binary.BigEndian.Uint16(b[8:])))
	h.rest = b[10:]
	if n >= 0 {
		if n > len(h.rest) {
			return h, badFrame("header", "a client id of %d bytes in a frame that has %d left", n, len(h.rest))
		}
		s := string(h.rest[:n])
		h.client, h.rest = &s, h.rest[n:]
	}
	return h, nil
}

// skipTags skips a tag section. Unknown, repeated and unordered tags pass. The count and every size are checked against the bytes
// that are there.
func skipTags(b []byte) ([]byte, error) {
	count, b, err := uvarint(b)
	if err != nil {
		return nil, err
	}
	if count > maxTags {
		return nil, badFrame("header", "%d tagged fields in a header", count)
	}
	for range count {
		var size uint32
		if _, b, err = uvarint(b); err != nil {
			return nil, err
		}
		if size, b, err = uvarint(b); err != nil {
			return nil, err
		}
		if uint64(size) > uint64(len(b)) {
			return nil, badFrame("header", "a tag of %d bytes in a frame that has %d left", size, len(b))
		}
		b = b[size:]
	}
	return b, nil
}

// uvarint reads an unsigned varint of at most five bytes.
func uvarint(b []byte) (uint32, []byte, error) {
	var v uint64
	for i := range min(5, len(b)) {
		v |= uint64(b[i]&0x7f) << (7 * i)
		if b[i] < 0x80 {
			return uint32(v), b[i+1:], nil
		}
	}
	return 0, nil, badFrame("header", "a broken varint in a header")
}

// decode decodes a frame by the table. A rejected or broken frame is a *frameError.
func decode(table Table, b []byte, internal bool) (*Request, error) {
	h, err := parseHeader(b)
	if err != nil {
		return nil, err
	}
	body, action := table.Lookup(h.key, h.version, internal)
	if action == Refuse {
		if kmsg.RequestForKey(h.key) == nil {
			return nil, badFrame("unknown-key", "api key %d is unknown", h.key)
		}
		return nil, badFrame("refused", "%s of version %d is not served here", kmsg.NameForKey(h.key), h.version)
	}
	r := &Request{Key: h.key, Version: body.GetVersion(), CorrelationID: h.correlation, ClientID: h.client, Body: body, Frame: b}
	if action == ServeOldest {
		r.TooNew = true
		return r, nil
	}
	rest := h.rest
	if body.IsFlexible() {
		if rest, err = skipTags(rest); err != nil {
			return nil, err
		}
	}
	if err := readBody(body, rest); err != nil {
		return nil, badFrame("body", "%s of version %d does not decode: %v", kmsg.NameForKey(h.key), h.version, err)
	}
	mayHaveLongString := len(rest) > codec.MaxString && body.IsFlexible()
	if mayHaveLongString && codec.LongestString(body) > codec.MaxString {
		return nil, badFrame("body", "%v", codec.TooLong(body))
	}
	return r, nil
}

// readBody decodes a body. A panic of the decoder means a body that it cannot read; nothing else is damaged, because the decoder
// touches only the body and its own new structs.
func readBody(body kmsg.Request, b []byte) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("decoder panicked: %v", p)
		}
	}()
	return body.ReadFrom(b)
}

// DecodeFrame decodes a request frame that came inside another request (Envelope). b is the frame without its size.
func DecodeFrame(table Table, b []byte, internal bool) (*Request, error) {
	return decode(table, b, internal)
}
