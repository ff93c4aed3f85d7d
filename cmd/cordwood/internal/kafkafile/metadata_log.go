package kafkafile

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kbin"

	"cordwood/fsm/access"
	"cordwood/logstore/record"
)

// The types of metadata records that matter here.
const (
	setCredential    = 11
	removeCredential = 22
	beginTransaction = 23
	endTransaction   = 24
	abortTransaction = 25
)

// Both names begin with an offset: where the snapshot ends, and where the segment begins.
var (
	snapshotName = regexp.MustCompile(`^(\d{20})-\d{10}\.checkpoint$`)
	segmentName  = regexp.MustCompile(`^(\d{20})\.log$`)
)

// Users replays the newest snapshot and the log after it, and returns the users by name. Any damage or gap is an error, because it could
// hide a removal or a new password.
func Users(dir fs.FS) ([]access.User, error) {
	entries, err := fs.ReadDir(dir, ".")
	if err != nil {
		return nil, err
	}
	snapshots, segments := filesLike(entries, snapshotName), filesLike(entries, segmentName)
	if len(segments) == 0 {
		return nil, errors.New("it has no log segment: name a copy of Kafka's directory __cluster_metadata-0")
	}
	r := &replay{users: map[string]access.User{}}
	if len(snapshots) > 0 {
		newest := snapshots[len(snapshots)-1]
		if err := r.readSnapshot(dir, newest.name); err != nil {
			return nil, fmt.Errorf("%s: %w", newest.name, err)
		}
		r.next = newest.offset
	}
	for i, segment := range segments {
		if i+1 < len(segments) && segments[i+1].offset <= r.next {
			continue
		}
		if err := r.readSegment(dir, segment); err != nil {
			return nil, fmt.Errorf("%s: %w", segment.name, err)
		}
	}
	r.rollBack()
	var users []access.User
	for _, name := range slices.Sorted(maps.Keys(r.users)) {
		users = append(users, r.users[name])
	}
	return users, nil
}

type file struct {
	name   string
	offset int64
}

// filesLike returns the matching files by offset.
func filesLike(sorted []fs.DirEntry, pattern *regexp.Regexp) (files []file) {
	for _, e := range sorted {
		if match := pattern.FindStringSubmatch(e.Name()); match != nil {
			if offset, err := strconv.ParseInt(match[1], 10, 64); err == nil {
				files = append(files, file{e.Name(), offset})
			}
		}
	}
	return files
}

type replay struct {
	users     map[string]access.User
	beforeTxn map[string]access.User // nil outside a metadata transaction
	next      int64                  // offset of the next record of the log
}

func (r *replay) readSnapshot(dir fs.FS, name string) error {
	batches, complete := 0, false
	err := eachBatch(dir, name, func(h *record.Header, batch []byte) error {
		complete = batches > 0 && isSnapshotFooter(h, batch)
		batches++
		return r.applyBatch(h, batch, 0)
	})
	if err == nil && !complete {
		return errors.New("the snapshot has no footer: copy it again")
	}
	return err
}

func isSnapshotFooter(h *record.Header, batch []byte) bool {
	const footerKey = "\x00\x00\x00\x04" // version 0, type 4
	var records record.RecordReader
	return h.IsControl() && records.Reset(h, batch) == nil && records.Next() && string(records.Record.Key) == footerKey
}

func (r *replay) readSegment(dir fs.FS, segment file) error {
	missing := func(end int64) error { return fmt.Errorf("offsets %d to %d are missing before it", r.next, end-1) }
	if segment.offset > r.next {
		return missing(segment.offset)
	}
	return eachBatch(dir, segment.name, func(h *record.Header, batch []byte) error {
		if h.BaseOffset > r.next {
			return missing(h.BaseOffset)
		}
		from := r.next
		r.next = max(r.next, h.EndOffset())
		return r.applyBatch(h, batch, from)
	})
}

func eachBatch(dir fs.FS, name string, visit func(h *record.Header, batch []byte) error) error {
	data, err := fs.ReadFile(dir, name)
	for position := int64(0); err == nil && position < int64(len(data)); {
		var h record.Header
		if h, err = record.NextBatch(data[position:]); err != nil {
			return fmt.Errorf("byte %d: %w: copy it again", position, err)
		}
		err = visit(&h, data[position:])
		position += h.Size()
	}
	return err
}

// applyBatch applies the records from an offset on.
func (r *replay) applyBatch(h *record.Header, batch []byte, from int64) error {
	if h.IsControl() {
		return nil
	}
	var records record.RecordReader
	if err := records.Reset(h, batch); err != nil {
		return err
	}
	for records.Next() {
		if records.Record.Offset < from {
			continue
		}
		if err := r.apply(records.Record.Value); err != nil {
			return fmt.Errorf("offset %d: %w", records.Record.Offset, err)
		}
	}
	return records.Err()
}

// apply applies one metadata record. Its errors quote nothing of it.
func (r *replay) apply(value []byte) error {
	in := kbin.Reader{Src: value}
	frameVersion, kind, version := in.Uvarint(), in.Uvarint(), in.Uvarint()
	if !in.Ok() || frameVersion != 1 {
		return errors.New("it is not a metadata record")
	}
	switch kind {
	case beginTransaction:
		r.beforeTxn = maps.Clone(r.users)
	case endTransaction:
		r.beforeTxn = nil
	case abortTransaction:
		r.rollBack()
	case setCredential, removeCredential:
		if version != 0 {
			return fmt.Errorf("a SCRAM record has the unknown version %d", version)
		}
		return r.applyCredential(kind, &in)
	}
	return nil
}

func (r *replay) applyCredential(kind uint32, in *kbin.Reader) error {
	name := in.CompactString()
	mechanism := access.Mechanism(in.Int8())
	user := r.users[name].Without(mechanism)
	user.Name = name
	if kind == setCredential {
		user = user.With(access.Credential{Mechanism: mechanism, Salt: slices.Clone(in.CompactBytes()),
			StoredKey: slices.Clone(in.CompactBytes()), ServerKey: slices.Clone(in.CompactBytes()), Iterations: in.Int32()})
	}
	if !in.Ok() {
		return errors.New("a SCRAM record is malformed")
	}
	r.users[name] = user
	if len(user.Credentials) == 0 {
		delete(r.users, name)
	}
	return nil
}

// rollBack undoes an open metadata transaction.
func (r *replay) rollBack() {
	if r.beforeTxn != nil {
		r.users, r.beforeTxn = r.beforeTxn, nil
	}
}
