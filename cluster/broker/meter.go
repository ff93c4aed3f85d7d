package broker

import (
	"bytes"
	"context"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/meter"
	"cordwood/fsm/partition"
	"cordwood/transport/dialect"
)

// describeClusterVersion is the newest version that the codec knows.
const describeClusterVersion = 2

func (b *Broker) newMeter() *meter.Meter {
	used := cpuTime()
	return meter.New(meter.Options{Node: b.cfg.Node.ID, Peers: b.otherNodes, Ask: b.fetchSamples, Console: b.consoleAddress(),
		Look: func() dialect.Sample {
			was := used
			used = cpuTime()
			s := dialect.Sample{
				Disk: -1, CPU: int32((used - was).Milliseconds()), Memory: residentBytes(),
				Conns: int32(b.server.Connections()),
			}
			if took := b.diskLatency.slowest(); took >= 0 {
				s.Disk = int32(min(took.Microseconds(), 1<<31-1))
			}
			b.sampleTraffic(&s)
			return s
		}})
}

// sampleTraffic adds the replicas' traffic since the last sample.
func (b *Broker) sampleTraffic(s *dialect.Sample) {
	if !b.registered.Load() {
		return
	}
	t, image := b.replicas.Traffic(), b.controller.Image()
	s.In, s.Out = t.In, t.Out
	for i, h := range []*partition.AckHistogram{&t.Acks.Leader, &t.Acks.Quorum, &t.Acks.ISR} {
		for bucket, n := range h.Counts {
			if n <= 0 {
				continue
			}
			for len(s.Acks[i]) <= bucket {
				s.Acks[i] = append(s.Acks[i], 0)
			}
			s.Acks[i][bucket] = int32(min(n, 1<<31-1))
		}
	}
	for _, wait := range t.Longest {
		s.Longest = append(s.Longest, wait.Microseconds())
	}
	for id, n := range t.Appended {
		s.Written += n
		if topic := image.TopicByID(id); topic != nil {
			if s.Topics == nil {
				s.Topics = make(map[string]int64, len(t.Appended))
			}
			s.Topics[topic.Name] = n
		}
	}
}

// otherNodes returns the ids of the other registered brokers.
func (b *Broker) otherNodes() (ids []int32) {
	for n := range b.controller.Image().Brokers() {
		if n.ID != b.cfg.Node.ID {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

func (b *Broker) fetchSamples(ctx context.Context, node int32, cursor dialect.SamplesWanted) (samples dialect.Samples, err error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.SetVersion(describeClusterVersion)
	req.EndpointType = 1
	req.UnknownTags.Set(dialect.TagSamples, cursor.Encode())
	resp, err := typed[*kmsg.DescribeClusterResponse](b.up.send(ctx, node, purposeMeter, req))
	if err != nil {
		return samples, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return samples, err
	}
	body, ok := dialect.Field(&resp.UnknownTags, dialect.TagSamples)
	if !ok {
		return samples, nil // older versions have no samples
	}
	return dialect.DecodeSamples(body)
}

// cpuTime returns the user and system CPU time of this process.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// residentBytes returns the resident set size, or 0 if it is unavailable.
func residentBytes() int64 {
	text, err := readFile("/proc/self/statm", 256)
	if err != nil {
		return 0
	}
	fields := bytes.Fields(text)
	if len(fields) < 2 {
		return 0
	}
	pages, _ := strconv.ParseInt(string(fields[1]), 10, 64)
	return pages * int64(os.Getpagesize())
}
