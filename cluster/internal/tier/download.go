package tier

import (
	"context"
	"time"

	"cordwood/logstore"
)

const (
	maxDownloads   = 64                    // at the same time
	abandonedAfter = time.Minute           // a queued download that nobody has asked for since is dropped
	memoryRecheck  = 50 * time.Millisecond // the end of a holdTime wakes nobody
)

// chunkLocation is where the store has a chunk.
type chunkLocation struct {
	info      logstore.ChunkInfo
	object    string
	following []int64
	download  func(context.Context) (*logstore.Chunk, error)
}

// locateChunk finds the chunk that holds offset.
type locateChunk func(ctx context.Context, log logKey, offset int64) (chunkLocation, error)

// enqueue adds a download. The caller holds mu, and has checked that the cache's context has not ended.
func (c *chunkCache) enqueue(log logKey, offset int64) *cacheEntry {
	e := &cacheEntry{log: log, base: offset, end: offset + 1, depth: 1, askedAt: time.Now()}
	c.logs[log] = append(c.logs[log], e)
	c.queue = append(c.queue, e)
	if c.running < maxDownloads {
		c.running++
		c.workers.Go(c.work)
	}
	return e
}

// wait returns when all downloads have ended. The cache's context must have ended, so that none starts after the lock is released.
func (c *chunkCache) wait() {
	c.mu.Lock()
	c.mu.Unlock() //nolint:staticcheck // orders this call after a worker that is being started
	c.workers.Wait()
}

// work downloads until the queue is empty.
func (c *chunkCache) work() {
	for e := c.dequeue(); e != nil; e = c.dequeue() {
		location, err := c.locate(c.ctx, e.log, e.base)
		if err != nil {
			c.finish(e, nil, err)
			continue
		}
		if c.claim(e, location) && c.reserve(e, max(location.info.Size(), minChunkCharge)) {
			chunk, err := location.download(c.ctx)
			c.finish(e, chunk, err)
		}
	}
}

// dequeue returns the next download, or nil if the worker must end.
func (c *chunkCache) dequeue() *cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.queue) > 0 && c.ctx.Err() == nil {
		e := c.queue[0]
		c.queue[0], c.queue = nil, c.queue[1:]
		if time.Since(e.askedAt) < abandonedAfter {
			return e
		}
		c.remove(e)
		e.wake()
	}
	c.running--
	return nil
}

// claim widens e to its chunk. If another entry has that chunk already, the consumers of e are sent there and claim returns false.
func (c *chunkCache) claim(e *cacheEntry, location chunkLocation) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.find(e.log, e.base); other != nil && other.located {
		c.remove(e)
		e.wake()
		return false
	}
	e.base, e.end, e.located = location.info.Base, location.info.End, true
	e.object, e.following = location.object, location.following
	return true
}

// reserve waits in line for n bytes of the cache. It drops e instead if that is only read-ahead, or the cache's context ends.
func (c *chunkCache) reserve(e *cacheEntry, n int64) bool {
	c.reserving <- struct{}{}
	defer func() { <-c.reserving }()
	for {
		if reserved, dropped := c.tryReserve(e, n); reserved || dropped {
			return reserved
		}
		select {
		case <-c.freed:
		case <-time.After(memoryRecheck):
		case <-c.ctx.Done():
		}
	}
}

func (c *chunkCache) tryReserve(e *cacheEntry, n int64) (reserved, dropped bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.starved = false
	switch {
	case c.makeRoom(n):
		e.charge = n
		c.used += n
		return true, false
	case e.ahead || c.ctx.Err() != nil:
		c.remove(e)
		return false, true
	}
	c.starved = true
	return false, false
}

// finish publishes the result of a download.
func (c *chunkCache) finish(e *cacheEntry, chunk *logstore.Chunk, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.usedAt = time.Now()
	if err == nil {
		e.chunk, e.unread, e.element = chunk, true, c.lru.PushBack(e)
	} else {
		e.err = err
		c.want(e)
		c.releaseCharge(e)
	}
	e.wake()
}
