package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"cordwood/integration/internal/proc"
)

// Membership is what a client needs to know to read as a member of a group.
type Membership struct {
	Seeds, Topic, Group string
	Instance            string // group.instance.id; empty for a member that is not static
}

// GroupClient is a client that reads as a member of a group. Each member is a process of its own, so that it can be killed. It reads
// the topic from the start where the group has committed nothing, and ends after SIGTERM.
type GroupClient struct {
	Name     string
	Assignor string
	Static   bool // members have a group.instance.id
	Careless bool // it commits records of partitions that have gone to another member, and reads some again, with a real Kafka too
	NoGroup  bool // it reads partition 0 without a group, and reports as commits how far it has read
	Version  func(ctx context.Context) (string, error)
	Command  func(m Membership) []string
	Parse    func(line string) ([]Event, bool) // of its output; nil stands for parseEvent
}

// Event is something that a member has done: it read a record, or committed the offset to read next successfully.
type Event struct {
	Committed bool
	Record
}

// parseEvent reads the lines of the members in this directory, with tabs between the words:
//
//	read PARTITION OFFSET KEY VALUE
//	commit PARTITION OFFSET
func parseEvent(line string) ([]Event, bool) {
	f := strings.Split(line, "\t")
	if len(f) < 3 || !(f[0] == "read" && len(f) == 5 || f[0] == "commit" && len(f) == 3) {
		return nil, false
	}
	partition, err := strconv.ParseInt(f[1], 10, 32)
	offset, err2 := strconv.ParseInt(f[2], 10, 64)
	if err != nil || err2 != nil {
		return nil, false
	}
	e := Event{Committed: f[0] == "commit", Record: Record{Partition: int32(partition), Offset: offset}}
	if !e.Committed {
		e.Key, e.Value = f[3], f[4]
	}
	return []Event{e}, true
}

// parseConsoleEvent reads the output of Kafka's console consumer.
func parseConsoleEvent(line string) ([]Event, bool) {
	got, err := parseConsole(line)
	if err != nil || len(got) != 1 {
		return nil, false
	}
	return []Event{{Record: got[0]}}, true
}

// parseVerifiable reads the output of Kafka's verifiable consumer: one JSON object on each line.
func parseVerifiable(line string) ([]Event, bool) {
	var told struct {
		Name       string
		Success    bool
		Partition  int32
		Offset     int64
		Key, Value string
		Offsets    []struct {
			Partition int32
			Offset    int64
		}
	}
	if json.Unmarshal([]byte(line), &told) != nil {
		return nil, false
	}
	switch {
	case told.Name == "record_data":
		return []Event{{Record: Record{Partition: told.Partition, Offset: told.Offset, Key: told.Key, Value: told.Value}}}, true
	case told.Name == "offsets_committed" && told.Success:
		var all []Event
		for _, o := range told.Offsets {
			all = append(all, Event{Committed: true, Record: Record{Partition: o.Partition, Offset: o.Offset}})
		}
		return all, true
	}
	return nil, true
}

// member is a running member.
type member struct {
	name     string
	process  *proc.Process
	errs     bytes.Buffer  // standard error; readable after ended
	ended    chan struct{} // closed when the process has ended and its events were told
	stopping atomic.Bool   // it was told to end
}

// startMember starts a member. onEvents is called with its events, in order, and with an error if it exits unexpectedly.
func (c GroupClient) startMember(name string, m Membership, onEvents func(p *member, events []Event, fault error)) (*member, error) {
	line := c.Command(m)
	p := &member{name: name, ended: make(chan struct{})}
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Stderr = &p.errs
	process, out, err := proc.StartPiped(cmd)
	if err != nil {
		return nil, err
	}
	process.Name = name
	p.process = process
	parse := c.Parse
	if parse == nil {
		parse = parseEvent
	}
	go func() {
		defer close(p.ended)
		defer func() { _ = out.Close() }()
		other := ""
		for lines := bufio.NewReader(out); ; {
			line, err := lines.ReadString('\n')
			if err != nil { // a line that a killed process has not finished does not count
				break
			}
			if events, ok := parse(strings.TrimSuffix(line, "\n")); ok {
				onEvents(p, events, nil)
			} else {
				other = tail(other+line, 600)
			}
		}
		if err := process.Err(); !p.stopping.Load() {
			onEvents(p, nil, fmt.Errorf("%s ended by itself: %w: %s", name, err, tail(other+p.errs.String(), 1500)))
		}
	}()
	return p, nil
}

// end sends a signal and waits until the process has ended.
func (p *member) end(s syscall.Signal, limit time.Duration) error {
	p.stopping.Store(true)
	err := p.process.Stop(s, limit)
	<-p.ended
	return err
}
