package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"cordwood/integration/internal/proc"
	"cordwood/integration/load"
)

// The raw pipeline moves the same bytes as three nodes with acks=all, without a protocol: a client sends batches to a leader, which sums
// and writes them. Two followers get what is new from the leader's file, sum it and write it. When both have a batch, the client hears
// so. Each is a process of its own. It is what this machine can do at best.
const (
	rawChunk  = 256 << 10 // fits the processor's cache between read, sum and write
	rawWindow = 5         // batches that the client sends ahead
	rawLeader = "leader"
)

// rawPipeline is a running leader with its two followers.
type rawPipeline struct {
	processes []*proc.Process
	address   string // of the leader
}

// startRawPipeline starts the three processes. They end with their standard input.
func (b *bench) startRawPipeline() (r *rawPipeline, err error) {
	r = &rawPipeline{}
	defer func() {
		if err != nil {
			r.close()
		}
	}()
	var followers []string
	for i := range 2 {
		at, err := r.start(filepath.Join(b.dir, fmt.Sprintf("road-%d", i)), "follower")
		if err != nil {
			return r, err
		}
		followers = append(followers, at)
	}
	r.address, err = r.start(filepath.Join(b.dir, "road-leader"), rawLeader, followers...)
	return r, err
}

func (r *rawPipeline) start(file, role string, followers ...string) (address string, err error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	p, address, err := proc.StartReady(exec.Command(self, append([]string{rawCommand, role, file}, followers...)...), helperLimit)
	if err == nil {
		r.processes = append(r.processes, p)
	}
	return address, err
}

func (r *rawPipeline) pids() (ids []int) {
	for _, p := range r.processes {
		ids = append(ids, p.Pid())
	}
	return ids
}

func (r *rawPipeline) close() {
	for _, p := range r.processes {
		_ = stopHelper(p) // the others fail when the first has gone
	}
}

// send moves so many bytes in batches and returns how long each took from its first byte to its acknowledgement.
func (r *rawPipeline) send(bytes int64, batch, window int) (took []time.Duration, err error) {
	c, err := net.Dial("tcp", r.address)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	frame := binary.BigEndian.AppendUint32(nil, uint32(batch))
	frame = append(frame, make([]byte, batch)...)
	n := int(bytes / int64(batch))
	ahead := make(chan struct{}, window) // a token for each batch that is not acknowledged
	sent := make(chan time.Time, window)
	failed := make(chan error, 1)
	go func() {
		defer close(sent)
		for range n {
			ahead <- struct{}{}
			at := time.Now()
			if _, err := c.Write(frame); err != nil {
				failed <- err
				return
			}
			sent <- at
		}
	}()
	var ack [1]byte
	for at := range sent {
		if _, err := io.ReadFull(c, ack[:]); err != nil {
			<-ahead // the sender ends with the connection
			return nil, errors.Join(err, c.Close())
		}
		took = append(took, time.Since(at))
		<-ahead
	}
	select {
	case err := <-failed:
		return nil, err
	default:
		return took, nil
	}
}

// rawCommand is the first argument of this program when it runs as a part of the raw pipeline.
const rawCommand = "-road"

// runRawPipeline is a leader or a follower until standard input ends. It returns only an error.
func runRawPipeline(role, file string, followers ...string) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(l.Addr())
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		_ = os.Remove(file)
		os.Exit(0)
	}()
	if role != rawLeader {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		return follow(c, f)
	}
	p := &progress{moved: make(chan struct{})}
	for i, at := range followers {
		c, err := net.Dial("tcp", at)
		if err != nil {
			return err
		}
		go p.feed(c, file)
		go p.readAcks(c, i)
	}
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		if err := p.lead(c, f); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
	}
}

// follow checksums and writes incoming data, and acknowledges the total bytes written.
func follow(c net.Conn, f *os.File) error {
	b := make([]byte, rawChunk)
	var have [8]byte
	for at := int64(0); ; {
		n, err := c.Read(b)
		if err != nil {
			return err
		}
		_ = crc32.Checksum(b[:n], castagnoli)
		if _, err := f.WriteAt(b[:n], at); err != nil {
			return err
		}
		at += int64(n)
		binary.BigEndian.PutUint64(have[:], uint64(at))
		if _, err := c.Write(have[:]); err != nil {
			return err
		}
	}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// progress is how far the leader and its followers are.
type progress struct {
	mu    sync.Mutex
	end   int64
	have  [2]int64
	moved chan struct{} // closed and replaced at every change
}

func (p *progress) change(f func()) {
	p.mu.Lock()
	f()
	close(p.moved)
	p.moved = make(chan struct{})
	p.mu.Unlock()
}

// until waits for a condition, which is checked under the lock.
func (p *progress) until(f func() bool) {
	for {
		p.mu.Lock()
		done, moved := f(), p.moved
		p.mu.Unlock()
		if done {
			return
		}
		<-moved
	}
}

// lead takes the batches of one client.
func (p *progress) lead(c net.Conn, f *os.File) error {
	defer c.Close()
	in := bufio.NewReaderSize(c, 4<<10)
	b := make([]byte, rawChunk)
	ends := make(chan int64, 2*rawWindow)
	defer close(ends)
	go func() {
		for end := range ends {
			p.until(func() bool { return min(p.have[0], p.have[1]) >= end })
			_, _ = c.Write([]byte{1})
		}
	}()
	var size [4]byte
	for {
		if _, err := io.ReadFull(in, size[:]); err != nil {
			return err
		}
		at := p.end
		for left := int(binary.BigEndian.Uint32(size[:])); left > 0; {
			n, err := io.ReadFull(in, b[:min(left, len(b))])
			if err != nil {
				return err
			}
			_ = crc32.Checksum(b[:n], castagnoli)
			if _, err := f.WriteAt(b[:n], at); err != nil {
				return err
			}
			at, left = at+int64(n), left-n
			p.change(func() { p.end = at })
		}
		ends <- at
	}
}

// feed sends what is new from the leader's file, at most one piece at a time.
func (p *progress) feed(c net.Conn, file string) {
	f, err := os.Open(file)
	if err != nil {
		return
	}
	defer f.Close()
	for at := int64(0); ; {
		var end int64
		p.until(func() bool { end = p.end; return end > at })
		n, err := io.CopyN(c, f, min(end-at, rawChunk)) // sendfile
		if err != nil {
			return
		}
		at += n
	}
}

// readAcks reads a follower's acknowledgements.
func (p *progress) readAcks(c net.Conn, i int) {
	var have [8]byte
	for {
		if _, err := io.ReadFull(c, have[:]); err != nil {
			return
		}
		p.change(func() { p.have[i] = int64(binary.BigEndian.Uint64(have[:])) })
	}
}

// bare measures three nodes beside the raw pipeline: throughput, its CPU time, and one record at a time.
func (b *bench) bare(ctx context.Context) error {
	c, _, err := b.start(ctx, "bare", 3)
	if err != nil {
		return err
	}
	defer b.end(c)
	if err := createTopic(ctx, c, topic, 3); err != nil {
		return err
	}
	r, err := b.startRawPipeline()
	if err != nil {
		return err
	}
	defer r.close()
	t := load.Target{Seeds: c.Bootstrap(), Topic: topic, Acks: -1}
	var rates, costs []pair
	for range b.rounds {
		ours, err := measured(pids(c), b.bytes, func() error { _, err := load.Produce(ctx, t, b.bytes); return err })
		if err != nil {
			return err
		}
		rawPipeline, err := measured(r.pids(), b.bytes, func() error { _, err := r.send(b.bytes, 1<<20, rawWindow); return err })
		if err != nil {
			return err
		}
		rates, costs = append(rates, pair{ours.rate, rawPipeline.rate}), append(costs, pair{ours.cost, rawPipeline.cost})
	}
	b.table.atLeast("produce with kgo, acks=all, three nodes / raw pipeline", median(rates), 1)
	b.table.multiple("  CPU time / raw pipeline", median(costs), "s/GB", 1.15)
	took, err := load.Synchronous(ctx, t, b.count)
	if err != nil {
		return err
	}
	trips, err := r.send(int64(b.count)*load.RecordBytes, load.RecordBytes, 1)
	if err != nil {
		return err
	}
	slices.Sort(trips)
	us := func(d time.Duration) float64 { return float64(d.Microseconds()) }
	b.table.multiple("one synchronous producer, p50 / raw pipeline",
		pair{us(load.Quantile(took, 0.5)), us(load.Quantile(trips, 0.5))}, "us", 0)
	return nil
}

// transferStats is throughput in MB/s and CPU cost in seconds per GB.
type transferStats struct{ rate, cost float64 }

// measured lets processes move bytes. It first waits until the disk has what was written before: writers wait for it when too much is left.
func measured(pids []int, bytes int64, move func() error) (m transferStats, err error) {
	syscall.Sync()
	before, err := load.CPU(pids...)
	if err != nil {
		return m, err
	}
	began := time.Now()
	if err := move(); err != nil {
		return m, err
	}
	took := time.Since(began)
	after, err := load.CPU(pids...)
	return transferStats{float64(bytes) / 1e6 / took.Seconds(), (after - before).Seconds() / (float64(bytes) / 1e9)}, err
}
