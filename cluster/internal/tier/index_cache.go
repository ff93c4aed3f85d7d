package tier

import (
	"container/list"
	"context"
	"fmt"
	"path"
	"sync"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore"
)

const maxIndexLoads = 32 // at the same time; up to maxQueued wait

// indexCache keeps the most recently used of small values from the store, such as manifests and footers. A load outlives the call
// that starts it, so a caller that gives up finds the result on its next attempt.
type indexCache struct {
	ctx   context.Context
	limit int64
	slots chan struct{}
	loads sync.WaitGroup

	mu      sync.Mutex
	entries map[string]*indexEntry
	lru     list.List // of the finished entries, least recently used first
	used    int64
}

type indexEntry struct {
	key     string
	done    chan struct{} // closed once value or err is set
	value   any
	err     error
	expires time.Time // of err
	bytes   int64
	element *list.Element
}

func newIndexCache(ctx context.Context, limit int64) *indexCache {
	return &indexCache{ctx: ctx, limit: limit, slots: make(chan struct{}, maxIndexLoads), entries: map[string]*indexEntry{}}
}

// loadIndex reads a value from the store, and estimates its memory.
type loadIndex func(ctx context.Context) (value any, bytes int64, err error)

// get returns a cached value even if ctx has ended.
func (c *indexCache) get(ctx context.Context, key string, load loadIndex) (any, error) {
	e := c.entry(key, load)
	if e == nil {
		return nil, fmt.Errorf("%s has not been downloaded yet: %d downloads are waiting", key, maxQueued)
	}
	select {
	case <-e.done:
		return e.value, e.err
	default:
	}
	select {
	case <-e.done:
		return e.value, e.err
	case <-c.ctx.Done():
		return nil, c.ctx.Err()
	case <-ctx.Done():
		return nil, fmt.Errorf("%s has not been downloaded yet: %w", key, ctx.Err())
	}
}

// entry returns the entry of key, and starts its load if it is new. It returns nil if too many loads are waiting.
func (c *indexCache) entry(key string, load loadIndex) *indexEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[key]
	if e != nil && e.err != nil && time.Now().After(e.expires) {
		c.remove(e)
		e = nil
	}
	switch {
	case e == nil && len(c.entries)-c.lru.Len() >= maxQueued:
	case e == nil:
		e = &indexEntry{key: key, done: make(chan struct{})}
		c.entries[key] = e
		if c.ctx.Err() == nil {
			c.loads.Go(func() { c.load(e, load) })
		}
	case e.element != nil:
		c.lru.MoveToBack(e.element)
	}
	return e
}

func (c *indexCache) load(e *indexEntry, load loadIndex) {
	c.slots <- struct{}{}
	value, bytes, err := load(c.ctx)
	<-c.slots
	c.mu.Lock()
	defer c.mu.Unlock()
	e.value, e.bytes, e.err = value, bytes, err
	if err != nil {
		e.bytes, e.expires = 1<<10, time.Now().Add(failureTTL)
	}
	c.finish(e)
}

// finish publishes an entry, and evicts others to make room. The caller holds mu.
func (c *indexCache) finish(e *indexEntry) {
	close(e.done)
	for c.used+e.bytes > c.limit && c.lru.Len() > 0 {
		c.remove(c.lru.Front().Value.(*indexEntry))
	}
	e.element = c.lru.PushBack(e)
	c.used += e.bytes
}

// remove drops a finished entry. The caller holds mu.
func (c *indexCache) remove(e *indexEntry) {
	c.lru.Remove(e.element)
	c.used -= e.bytes
	delete(c.entries, e.key)
}

// put adds a value that this node has written.
func (c *indexCache) put(key string, value any, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries[key] == nil {
		e := &indexEntry{key: key, done: make(chan struct{}), value: value, bytes: bytes}
		c.entries[key] = e
		c.finish(e)
	}
}

// peek returns a value without loading it, or nil.
func (c *indexCache) peek(key string) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil && e.err == nil {
		return e.value
	}
	return nil
}

func (c *indexCache) drop(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil && e.element != nil {
		c.remove(e)
	}
}

func (c *indexCache) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used
}

// wait returns when all loads have ended. The cache's context must have ended, so that none starts after the lock is released.
func (c *indexCache) wait() {
	c.mu.Lock()
	c.mu.Unlock() //nolint:staticcheck // orders this call after a load that is being started
	c.loads.Wait()
}

// manifest returns the manifest that rec names, which is empty if it names none.
func (t *Tier) manifest(ctx context.Context, r remoteLog, rec *metadata.RemoteLog) (*manifest, error) {
	if rec.Key == "" {
		return &manifest{}, nil
	}
	value, err := t.manifests.get(ctx, rec.Key, func(ctx context.Context) (any, int64, error) {
		release, err := t.manifestReads.acquire(ctx, rec)
		if err != nil {
			return nil, 0, err
		}
		defer release()
		m, err := r.readManifest(ctx, path.Base(rec.Key))
		if err != nil {
			return nil, 0, err
		}
		return m, m.memory(), nil
	})
	if err != nil {
		return nil, err
	}
	return value.(*manifest), nil
}

// footer returns the footer of an object that a manifest lists.
func (t *Tier) footer(ctx context.Context, r remoteLog, o object) (*logstore.ObjectFooter, error) {
	value, err := t.footers.get(ctx, r.key(o.name), func(ctx context.Context) (any, int64, error) {
		f, err := r.readListed(ctx, o)
		if err != nil {
			return nil, 0, err
		}
		return f, int64(512 + 48*cap(f.Chunks) + 16*cap(f.Epochs)), nil
	})
	if err != nil {
		return nil, err
	}
	return value.(*logstore.ObjectFooter), nil
}
