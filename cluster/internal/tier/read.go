package tier

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

const (
	maxChunksPerRead = 8
	reloadTimeout    = 30 * time.Second // for a chunk that was evicted while a response was sending it
)

// errDeleted means that a download was overtaken by retention or by the deletion of its topic.
var errDeleted = errors.New("the records have been deleted")

// readError hides the cause from errors.Is: an error of the store or of a batch must not pass for one of the local log.
func readError(err error) error { return fmt.Errorf("%w: %s", partition.ErrRemoteRead, err.Error()) }

// Read serves a consumer from the cache, with the aborted transactions that overlap the result. If the chunk is not there, it starts a
// download that wakes w, and ready is false.
//
// A result never spans two objects: after an unclean election, they may disagree on the outcome of a transaction.
func (t *Tier) Read(
	id record.PartitionID, rec *metadata.RemoteLog, q logstore.ChunkRead, w loop.Waker,
) (info logstore.ReadInfo, aborted []logstore.AbortedTxn, ready bool, err error) {
	log := logKey{id: id, logID: rec.ID}
	e, chunk, err := t.chunks.get(log, q.Offset, w)
	if err != nil {
		return info, nil, false, readError(err)
	}
	if e == nil {
		return info, nil, false, nil
	}
	object := e.object
	for n := 1; e != nil; n++ {
		part, err := t.readCached(e, chunk, q)
		switch {
		case err != nil && info.Bytes == 0:
			return info, nil, false, readError(fmt.Errorf("%s: %w", object, err))
		case part.Bytes == 0 || part.Gap && info.Bytes > 0: // the next fetch gets the error or the gap
			return info, aborted, true, nil
		}
		for _, txn := range chunk.Aborted(q.Offset, part.End) {
			if info.Bytes == 0 || txn.FirstOffset >= chunk.Base { // or else the previous chunk has listed it
				aborted = append(aborted, txn)
			}
		}
		info.Append(part)
		q.Offset, q.MaxBytes, q.MinOneBatch = part.End, q.MaxBytes-part.Bytes, false
		full := n == maxChunksPerRead || q.MaxBytes <= 0 || part.End < chunk.End
		if full || part.Gap || q.Offset >= q.Bound {
			break
		}
		e, chunk = t.chunks.getLoaded(log, object, q.Offset)
	}
	return info, aborted, true, nil
}

// Batches returns stored batches for the repair of a local log, empty ones included. The first one holds offset.
func (t *Tier) Batches(ctx context.Context, id record.PartitionID, rec *metadata.RemoteLog, offset int64) ([]byte, error) {
	chunk, err := t.chunks.await(ctx, logKey{id: id, logID: rec.ID}, offset)
	if err != nil {
		return nil, readError(err)
	}
	for batches := chunk.Batches; len(batches) > 0; {
		h, err := record.NextBatch(batches)
		if err != nil {
			return nil, readError(err)
		}
		if h.BaseOffset <= offset && offset < h.EndOffset() {
			return slices.Clone(batches), nil
		}
		batches = batches[h.Size():]
	}
	return nil, readError(fmt.Errorf("the object store lacks offset %d", offset))
}

// readCached reads from a pinned chunk. The pin passes to the result's spans.
func (t *Tier) readCached(e *cacheEntry, chunk *logstore.Chunk, q logstore.ChunkRead) (logstore.ReadInfo, error) {
	hasSpan := false
	part, err := chunk.Read(q, func(position, size int64) record.Span {
		hasSpan = true
		return record.NewSpan(chunkReader{t.chunks, e}, position, size, func() { t.chunks.unpin(e) })
	})
	if part.Bytes > 0 {
		t.chunks.markReadTo(e, part.End, q.Bound)
		t.chunks.readAhead(e)
	}
	if !hasSpan {
		t.chunks.unpin(e)
	}
	return part, err
}

// chunkReader is the source of a span. It does not keep the chunk's memory, which a stalled connection would otherwise hold outside the
// cache's limit. If the chunk is evicted before it is sent, it is downloaded again; if that fails, the connection is closed.
type chunkReader struct {
	cache *chunkCache
	entry *cacheEntry
}

func (r chunkReader) ReadAt(b []byte, position int64) (int, error) {
	r.cache.mu.Lock()
	chunk := r.entry.chunk
	r.cache.mu.Unlock()
	if chunk == nil {
		ctx, cancel := context.WithTimeout(r.cache.ctx, reloadTimeout)
		defer cancel()
		var err error
		if chunk, err = r.cache.await(ctx, r.entry.log, r.entry.base); err != nil {
			return 0, readError(err)
		}
	}
	n := copy(b, chunk.Batches[position:])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

// currentManifest returns a partition's manifest. It follows a commit that has replaced and deleted the one that it was loading.
func (t *Tier) currentManifest(ctx context.Context, log logKey) (*manifest, error) {
	for {
		rec := t.image().RemoteLog(log.id)
		if rec == nil || rec.ID != log.logID {
			return nil, errDeleted
		}
		m, err := t.manifest(ctx, t.remoteLog(log.logID, log.id.Partition), rec)
		if current := t.image().RemoteLog(log.id); !isDamage(err) || current != nil && current.Key == rec.Key {
			return m, err
		}
	}
}

// locate implements locateChunk, and records the outcome of the download.
func (t *Tier) locate(ctx context.Context, log logKey, offset int64) (chunkLocation, error) {
	objects, err := t.objectsFrom(ctx, log, offset)
	if err != nil {
		return chunkLocation{}, t.readFailed(ctx, log, offset, err)
	}
	r, o := t.remoteLog(log.logID, log.id.Partition), objects[0]
	f, err := t.footer(ctx, r, o)
	if err != nil {
		return chunkLocation{}, t.readFailed(ctx, log, offset, err)
	}
	j := f.FindChunk(offset)
	info := f.Chunks[j]
	download := func(ctx context.Context) (*logstore.Chunk, error) {
		chunk, err := r.readChunk(ctx, o.name, info)
		if err != nil {
			t.footers.drop(r.key(o.name)) // a repair may have written the object again
			return nil, t.readFailed(ctx, log, offset, err)
		}
		t.counts.downloadedBytes.Add(info.Size())
		t.update(log.id, func(s *partitionState) { s.clearFindings(info.Base, info.End) })
		t.failures.note(operation{"read", log.id}, nil)
		return chunk, nil
	}
	return chunkLocation{info: info, object: r.key(o.name), following: following(f.Chunks[j+1:], objects[1:]), download: download}, nil
}

func gapError(r remoteLog, offset int64) error {
	return fmt.Errorf("neither the leader nor the manifest in %s has offset %d: run `cordwood tier check`", r.dir, offset)
}

// following returns where the next chunks start, as far as that is known without another footer.
func following(chunks []logstore.ChunkInfo, objects []object) (offsets []int64) {
	for _, c := range chunks[:min(len(chunks), maxReadAhead)] {
		offsets = append(offsets, c.Base)
	}
	for _, o := range objects[:min(len(objects), maxReadAhead-len(offsets))] {
		offsets = append(offsets, o.base)
		if o.dataBytes > logstore.ChunkBytes {
			break
		}
	}
	return offsets
}

// readFailed reports a failed download, unless its records have been deleted meanwhile. It returns err.
func (t *Tier) readFailed(ctx context.Context, log logKey, offset int64, err error) error {
	image := t.image()
	rec, topic := image.RemoteLog(log.id), image.TopicByID(log.id.Topic)
	if rec == nil || topic == nil || rec.ID != log.logID || offset < rec.Start {
		return err
	}
	t.counts.readErrors.Add(1)
	t.dropWindow(log, offset)
	t.failures.note(operation{"read", log.id}, err)
	damaged := isDamage(err) && t.checkIdentity(ctx) == nil
	t.update(log.id, func(s *partitionState) {
		s.readErr, s.readOffset = err, offset
		if damaged {
			s.addFinding(finding{Base: offset, End: offset + 1, Detail: err.Error()})
		}
	})
	t.logRepeated("failed to read from the object store", err, "topic", topic.Name, "partition", log.id.Partition, "offset", offset)
	t.reprobe.Wake()
	return err
}
