package transport

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// everything serves every request that kmsg knows.
type everything struct{}

func (everything) Lookup(key, version int16, _ bool) (kmsg.Request, Action) {
	req := kmsg.RequestForKey(key)
	if req == nil || version < 0 || version > req.MaxVersion() {
		return nil, Refuse
	}
	req.SetVersion(version)
	return req, Serve
}

// onlyReads is a connection of which only reading is used.
type onlyReads struct {
	net.Conn
	io.Reader
}

func (o onlyReads) Read(b []byte) (int, error)      { return o.Reader.Read(b) }
func (o onlyReads) SetReadDeadline(time.Time) error { return nil }

func readerOf(b []byte, limit int64) *reader {
	src := onlyReads{Reader: bytes.NewReader(b)}
	return &reader{conn: src, info: &ConnInfo{}, br: bufio.NewReaderSize(src, readBuffer), budget: newBudget(64 << 20), maxBytes: limit,
		ioTimeout: time.Second}
}

// On any input the reader ends with a faulty frame or the end of the bytes, and releases all memory that it acquired.
func FuzzFrames(f *testing.F) {
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Add([]byte{0, 0, 0, 12, 0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 0, 0})
	req := kmsg.NewPtrFetchRequest()
	for v := int16(0); v <= req.MaxVersion(); v++ {
		req.SetVersion(v)
		b := []byte{0, 0, 0, 0, 0, 1, 0, byte(v), 0, 0, 0, 1, 0xff, 0xff}
		if req.IsFlexible() {
			b = append(b, 0)
		}
		b = req.AppendTo(b)
		binary.BigEndian.PutUint32(b, uint32(len(b)-4))
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r := readerOf(b, 1<<20)
		for {
			n, err := r.size()
			var fr *frame
			if err == nil {
				fr, err = r.body(t.Context(), n)
			}
			if err != nil {
				var bad *frameError
				if !errors.As(err, &bad) && !errors.Is(err, io.EOF) {
					t.Fatalf("ended with %v", err)
				}
				break
			}
			if len(fr.b) != n {
				t.Fatalf("a frame of %d bytes came as %d", n, len(fr.b))
			}
			req, err := decode(everything{}, fr.b, true)
			var bad *frameError
			if err != nil && !errors.As(err, &bad) {
				t.Fatalf("decode: %v", err)
			}
			if err == nil {
				_ = req.Body.AppendTo(nil)
			}
			r.free(fr)
		}
		if held := r.budget.held(); held != 0 {
			t.Fatalf("%d bytes are still held", held)
		}
	})
}

// A longer one would come back from records and older answers as another string: its length is cut to two bytes there.
func TestRefusesStringsThatKafkaCannotStore(t *testing.T) {
	for what, put := range map[string]func(req *kmsg.JoinGroupRequest, s string){
		"a group id":      func(req *kmsg.JoinGroupRequest, s string) { req.Group = s },
		"an instance id":  func(req *kmsg.JoinGroupRequest, s string) { req.InstanceID = &s },
		"a protocol name": func(req *kmsg.JoinGroupRequest, s string) { req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: s}} },
	} {
		for n, fits := range map[int]bool{32767: true, 32768: false, 65536: false} {
			req := kmsg.NewPtrJoinGroupRequest()
			req.Version = 9
			put(req, "stand-in") // kmsg would not encode the long one
			frame := kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
			frame = bytes.Replace(frame, kbin.AppendCompactString(nil, "stand-in"), kbin.AppendCompactBytes(nil, bytes.Repeat([]byte("g"), n)), 1)
			_, err := decode(everything{}, frame[4:], false)
			var bad *frameError
			if errors.As(err, &bad) == fits || fits && err != nil {
				t.Errorf("%s of %d bytes: %v", what, n, err)
			}
		}
	}
}

// A size alone takes no memory to speak of: what is taken follows what has arrived.
func TestAllocatesNothingForADeclaredSize(t *testing.T) {
	for _, sent := range []int{0, 1000, 100 << 10} {
		b := binary.BigEndian.AppendUint32(nil, 100<<20)
		b = append(b, make([]byte, sent)...)
		r := readerOf(b, 100<<20)
		n, err := r.size()
		if err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if _, err := r.body(t.Context(), n); err == nil {
			t.Fatal("a cut frame was whole")
		}
		runtime.ReadMemStats(&after)
		if took := int(after.TotalAlloc - before.TotalAlloc); took > 2*growth*max(sent, firstChunk) {
			t.Errorf("%d bytes of 100 MiB arrived, %d were taken", sent, took)
		}
	}
}

func TestLaterStagesFindCapacityInTheBudget(t *testing.T) {
	b := newBudget(800)
	take := func(s stage, n int64, ioTimeout time.Duration) error {
		return b.acquire(t.Context(), "", s, 0, n, ioTimeout)
	}
	for _, x := range []struct {
		stage stage
		n     int64
	}{{stageBody, 400}, {stageDecode, 200}, {stageLargeResponse, 100}, {stageSmallFrame, 50}, {stageSmallResponse, 50}} {
		if err := take(x.stage, x.n, time.Minute); err != nil {
			t.Fatalf("stage %d found no room beside earlier ones: %v", x.stage, err)
		}
		if err := take(x.stage, 1, time.Millisecond); !errors.Is(err, errMemory) {
			t.Fatalf("stage %d beyond its share: %v", x.stage, err)
		}
	}
	got := make(chan error, 2)
	go func() { got <- take(stageBody, 450, time.Minute) }()
	for b.waiting() != 1 {
		runtime.Gosched()
	}
	b.release(100)
	go func() { got <- take(stageSmallResponse, 100, time.Minute) }()
	if err := <-got; err != nil { // the answer overtakes the frame that does not fit
		t.Fatal(err)
	}
	b.release(800)
	if err := <-got; err != nil {
		t.Fatal(err)
	}
	if b.held() != 450 || b.waiting() != 0 {
		t.Fatalf("held %d with %d waiting", b.held(), b.waiting())
	}
}

// Each request holds its frame and waits for more. One after another must get it.
func TestManyLargeRequestsDoNotWaitForEachOther(t *testing.T) {
	b := newBudget(8 << 20)
	ended := make(chan error, 20)
	for range cap(ended) {
		go func() {
			var f frame
			for _, s := range []stage{stageBody, stageDecode} {
				n := int64(1 << 20)
				if s == stageDecode {
					n = b.weight(n)
				}
				if err := b.acquire(t.Context(), "", s, f.charged, n, 30*time.Second); err != nil {
					ended <- err
					return
				}
				f.charged += n
				runtime.Gosched()
			}
			b.release(f.charged)
			ended <- nil
		}()
	}
	for range cap(ended) {
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	}
}

func (b *budget) waiting() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiters)
}

// A request above the bound is served while nothing else is held, so that none waits forever.
func TestServesARequestLargerThanTheBudgetAlone(t *testing.T) {
	b := newBudget(100)
	if err := b.acquire(t.Context(), "", stageBody, 0, 60, time.Minute); err != nil {
		t.Fatal(err)
	}
	if err := b.acquire(t.Context(), "", stageBody, 60, 1000, time.Second); err != nil {
		t.Fatalf("its frame grows: %v", err)
	}
	if err := b.acquire(t.Context(), "", stageSmallResponse, 0, 1, time.Millisecond); !errors.Is(err, errMemory) {
		t.Fatalf("beside it: %v", err)
	}
}

func TestPoolReusesBuffersBySize(t *testing.T) {
	for _, n := range []int{0, 1, 4096, 4097, 1 << 20, 1<<20 + 1, 1 << 24, 1<<24 + 1} {
		b := GetBuffer(n)
		if len(b) != 0 || cap(b) < n {
			t.Fatalf("a buffer for %d has %d of %d", n, len(b), cap(b))
		}
		PutBuffer(b)
		if again := GetBuffer(n); cap(again) < n {
			t.Fatalf("a pooled buffer for %d holds %d", n, cap(again))
		}
	}
	PutBuffer(nil)
}

func TestMemoryIsSharedByClientsNotByConnections(t *testing.T) {
	b := newBudget(100)
	if err := b.acquire(t.Context(), "greedy", stageSmallResponse, 0, 100, time.Minute); err != nil {
		t.Fatal(err)
	}
	var got []string
	var all sync.WaitGroup
	ask := func(owner string, waiting int) {
		all.Go(func() {
			if err := b.acquire(t.Context(), owner, stageSmallResponse, 0, 100, time.Minute); err != nil {
				t.Error(err)
			}
			got = append(got, owner) // one at a time has the memory
			b.release(100)
		})
		for n := 0; n < waiting; time.Sleep(time.Millisecond) {
			b.mu.Lock()
			n = len(b.waiters)
			b.mu.Unlock()
		}
	}
	for n := range 20 {
		ask("greedy", n+1)
	}
	ask("modest", 21)
	ask("modest", 22)
	b.release(100)
	all.Wait()
	if first, second := slices.Index(got, "modest"), slices.Index(got[2:], "modest"); first > 1 || second > 2 {
		t.Fatalf("%q", got)
	}
}
func FuzzReadProxyFrame(f *testing.F) {
	f.Add([]byte("\x79\x1a\x00\x00\x00\x00\x00\x00\xff\xff\x00\x08User:ann\x00\x0810.0.0.7"))
	f.Add([]byte("\x79\x1a"))
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := decodeProxiedClient(b)
		if err == nil && len(a.Principal)+len(a.Host)+proxyHeader+4 != len(b) {
			t.Fatalf("%x: %+v", b, a)
		}
	})
}
