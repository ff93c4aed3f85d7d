package store

import (
	"context"
	"io"
)

// Pace limits the rate of PutFrom. It is called before n bytes are sent, at most paceStep at a time, and returns when they may be.
// Its waits count towards the timeout of the call.
type Pace func(ctx context.Context, n int) error

const paceStep = 256 << 10

// paceKey passes a Pace to the HTTP transport, the only place that knows which reads of a source are sent.
type paceKey struct{}

// paced returns r, slowed down by pace, which may be nil.
func paced(ctx context.Context, r io.Reader, pace Pace) io.Reader {
	if pace == nil {
		return r
	}
	return pacedReader{r, func(n int) error { return pace(ctx, n) }}
}

type pacedReader struct {
	io.Reader
	wait func(n int) error
}

func (r pacedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p[:min(len(p), paceStep)])
	if n == 0 {
		return 0, err
	}
	if waitErr := r.wait(n); waitErr != nil {
		return 0, waitErr
	}
	return n, err
}
