package tier

import (
	"container/list"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"cordwood/cluster/loop"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

const (
	// holdTime is how long a chunk is safe from eviction while its consumer has yet to fetch it, or a response has yet to send it.
	holdTime    = 2 * time.Second
	maxHoldTime = 16 * time.Second // see chunkCache.unreadHold
	failureTTL  = time.Second      // for which a failed download is reported instead of repeated
	idleTTL     = 5 * time.Minute

	minChunkCharge = 16 << 10 // bounds the number of chunks
	maxQueued      = 1 << 14  // downloads; a fetch that finds the queue full asks again
	maxWakers      = 1 << 12  // per download; further fetches see the result when they time out
	maxReadAhead   = 32       // chunks
)

// logKey identifies a partition's remote log, whose offsets never change their records.
type logKey struct {
	id    record.PartitionID
	logID string
}

// chunkCache keeps downloaded chunks within a limit, and lets every consumer advance however many there are.
//
// A download reserves its memory first, and downloads start in the order of their requests. Memory comes from chunks that have been
// fetched and sent, or whose holdTime has passed. So a consumer gets at least one response from each download, unless it stays away for
// longer than that, and a stalled one delays the others by no more than that. A plain LRU cache fails here: with more consumers than
// chunks it evicts each chunk before its consumer returns.
//
// A chunk counts as fetched only once a consumer has reached its end. So if the cache cannot hold a chunk of every partition, the
// partitions take turns chunk by chunk, instead of downloading a whole chunk for each small fetch.
type chunkCache struct {
	ctx    context.Context
	limit  int64
	locate locateChunk

	reserving chan struct{} // its token lets one download wait for memory, so that large ones are not overtaken
	freed     loop.Waker
	workers   sync.WaitGroup

	mu      sync.Mutex
	logs    map[logKey][]*cacheEntry
	queue   []*cacheEntry
	running int       // workers
	lru     list.List // of the loaded entries, least recently used first
	used    int64
	ahead   int  // entries that only read-ahead wants
	starved bool // a consumer's download waits for memory

	// unreadHold replaces holdTime for chunks that are not read to their end. It grows when consumers return for evicted ones.
	unreadHold   time.Duration
	holdRaisedAt time.Time
	interrupted  map[logKey]interruption // the latest such eviction of each partition
}

// interruption is where and when a consumer last read a chunk that was then evicted.
type interruption struct {
	offset int64
	usedAt time.Time
}

// cacheEntry is a chunk that is queued, downloading, loaded or failed. chunkCache.mu guards it.
type cacheEntry struct {
	log       logKey
	base, end int64 // one offset until the chunk is located
	located   bool
	object    string  // key
	following []int64 // where the next chunks start

	wakers   []loop.Waker
	askedAt  time.Time
	askedFor int64
	ahead    bool // see chunkCache.ahead
	awaited  bool // a consumer has asked before it was loaded
	depth    int  // chunks to read ahead; 0 once that is done

	chunk   *logstore.Chunk // nil before the download and after eviction
	err     error
	charge  int64
	element *list.Element
	unread  bool
	readTo  int64 // where the latest fetch has ended
	pins    int   // unsent spans
	usedAt  time.Time
}

func newChunkCache(ctx context.Context, limit int64, locate locateChunk) *chunkCache {
	return &chunkCache{
		ctx: ctx, limit: limit, locate: locate, reserving: make(chan struct{}, 1), freed: loop.NewWaker(), logs: map[logKey][]*cacheEntry{},
		unreadHold: holdTime, interrupted: map[logKey]interruption{},
	}
}

// find returns the entry that covers offset, preferring a located one. The caller holds mu.
func (c *chunkCache) find(log logKey, offset int64) (found *cacheEntry) {
	for _, e := range c.logs[log] {
		if offset < e.base || offset >= e.end || e.err != nil && time.Since(e.usedAt) > failureTTL {
			continue
		}
		if e.located {
			return e
		}
		found = e
	}
	return found
}

// get returns the chunk that holds offset, pinned. If there is neither a chunk nor an error, a download is under way and will wake w,
// which may be nil.
func (c *chunkCache) get(log logKey, offset int64, w loop.Waker) (*cacheEntry, *logstore.Chunk, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.find(log, offset)
	switch {
	case c.ctx.Err() != nil:
		return nil, nil, c.ctx.Err()
	case e == nil && len(c.queue) >= maxQueued:
		return nil, nil, nil
	case e == nil:
		c.adaptHold(log, offset)
		e = c.enqueue(log, offset)
	case e.err != nil:
		return nil, nil, e.err
	case e.chunk != nil:
		c.pin(e)
		return e, e.chunk, nil
	}
	c.want(e)
	e.awaited, e.askedAt, e.askedFor = true, time.Now(), offset
	e.addWaker(w)
	return nil, nil, nil
}

// getLoaded is get for a chunk of one object, without a download.
func (c *chunkCache) getLoaded(log logKey, object string, offset int64) (*cacheEntry, *logstore.Chunk) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.find(log, offset)
	if e == nil || e.chunk == nil || e.object != object {
		return nil, nil
	}
	c.pin(e)
	return e, e.chunk
}

// await is get for callers that wait. The chunk is not pinned, so they must not keep it.
func (c *chunkCache) await(ctx context.Context, log logKey, offset int64) (*logstore.Chunk, error) {
	w := loop.NewWaker()
	again := time.NewTicker(holdTime / 2)
	defer again.Stop()
	for {
		e, chunk, err := c.get(log, offset, w)
		if e != nil {
			c.markRead(e)
			c.unpin(e)
		}
		if chunk != nil || err != nil {
			return chunk, err
		}
		select {
		case <-w:
		case <-again.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (e *cacheEntry) addWaker(w loop.Waker) {
	if w != nil && len(e.wakers) < maxWakers && !slices.Contains(e.wakers, w) {
		e.wakers = append(e.wakers, w)
	}
}

func (e *cacheEntry) wake() {
	for _, w := range e.wakers {
		w.Wake()
	}
	e.wakers = nil
}

// want stops counting an entry as read-ahead. The caller holds mu.
func (c *chunkCache) want(e *cacheEntry) {
	if e.ahead {
		e.ahead = false
		c.ahead--
	}
}

// pin protects a loaded entry. The caller holds mu.
func (c *chunkCache) pin(e *cacheEntry) {
	e.pins++
	e.usedAt = time.Now()
	c.lru.MoveToBack(e.element)
}

func (c *chunkCache) unpin(e *cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.pins--
	if e.pins == 0 {
		c.freed.Wake()
	}
}

// markRead records that an entry has served its purpose.
func (c *chunkCache) markRead(e *cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.unread = false
	c.want(e)
}

// markReadTo records a fetch that has ended at an offset, and could not pass bound.
func (c *chunkCache) markReadTo(e *cacheEntry, offset, bound int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.unread, e.readTo = offset < min(e.end, bound), offset
	c.want(e)
}

// adaptHold takes a miss, and raises unreadHold if that would have avoided it. The caller holds mu.
func (c *chunkCache) adaptHold(log logKey, offset int64) {
	last, found := c.interrupted[log]
	if away := time.Since(last.usedAt); found && last.offset == offset && away < maxHoldTime {
		c.unreadHold = min(max(c.unreadHold, 2*away), maxHoldTime)
		c.holdRaisedAt = time.Now()
	}
}

// evict removes a loaded entry. The caller holds mu.
func (c *chunkCache) evict(e *cacheEntry) {
	switch {
	case e.unread && e.readTo > 0:
		c.interrupted[e.log] = interruption{e.readTo, e.usedAt}
	case e.unread && e.awaited:
		c.interrupted[e.log] = interruption{e.askedFor, e.usedAt}
	}
	c.remove(e)
}

// readAhead downloads the chunks after one that a consumer has read. The window doubles whenever the consumer had to wait, so a slow one
// takes little memory and a fast one hides the store's latency. Read-ahead takes at most half of the cache, and yields to consumers that
// wait for memory.
func (c *chunkCache) readAhead(e *cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	depth := e.depth
	if e.awaited {
		depth *= 2
	}
	depth = min(depth, maxReadAhead)
	e.depth = 0
	for _, offset := range e.following[:min(depth, len(e.following))] {
		next := c.find(e.log, offset)
		hasRoom := int64(c.ahead+1)*logstore.ChunkBytes <= c.limit/2 && c.running < maxDownloads && !c.starved
		if next == nil && hasRoom && c.ctx.Err() == nil {
			next = c.enqueue(e.log, offset)
			next.ahead = true
			c.ahead++
		}
		if next != nil {
			next.depth = max(next.depth, depth)
		}
	}
}

// makeRoom evicts chunks until n more bytes fit, and reports whether they do. An empty cache takes a chunk of any size. The caller holds
// mu.
func (c *chunkCache) makeRoom(n int64) bool {
	fits := func() bool { return c.used == 0 || c.used+n <= c.limit }
	for _, evictHeld := range []bool{false, true} {
		for element := c.lru.Front(); element != nil && !fits(); {
			e := element.Value.(*cacheEntry)
			element = element.Next()
			held := e.unread || e.pins > 0
			hold := holdTime
			if e.unread {
				hold = c.unreadHold
			}
			if !held || evictHeld && time.Since(e.usedAt) > hold {
				c.evict(e)
			}
		}
	}
	return fits()
}

// remove drops an entry in any state. The caller holds mu.
func (c *chunkCache) remove(e *cacheEntry) {
	c.want(e)
	c.releaseCharge(e)
	if e.element != nil {
		c.lru.Remove(e.element)
	}
	e.chunk, e.element = nil, nil
	c.logs[e.log] = slices.DeleteFunc(c.logs[e.log], func(other *cacheEntry) bool { return other == e })
	if len(c.logs[e.log]) == 0 {
		delete(c.logs, e.log)
	}
}

// releaseCharge returns an entry's memory. The caller holds mu.
func (c *chunkCache) releaseCharge(e *cacheEntry) {
	c.used -= e.charge
	e.charge = 0
	c.freed.Wake()
}

// sweep drops old failures and idle chunks, and frees the read-ahead budget of consumers that have left.
func (c *chunkCache) sweep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.interrupted, func(_ logKey, last interruption) bool { return time.Since(last.usedAt) > maxHoldTime })
	if time.Since(c.holdRaisedAt) > idleTTL && !c.starved {
		c.unreadHold = holdTime
	}
	var stale []*cacheEntry
	for _, entries := range c.logs {
		for _, e := range entries {
			switch idle := time.Since(e.usedAt); {
			case e.err != nil && idle > failureTTL, e.chunk != nil && idle > idleTTL:
				stale = append(stale, e)
			case e.chunk != nil && idle > holdTime:
				c.want(e)
			}
		}
	}
	for _, e := range stale {
		c.remove(e)
	}
}

func (c *chunkCache) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used
}
