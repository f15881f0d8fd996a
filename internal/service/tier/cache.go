package tier

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"sync"

	"trine/internal/core"
)

const (
	downloadsMax = 32 // at a time; reading ahead uses at most three quarters of them

	failureLife  = core.Second     // how long a failed download is reported instead of repeated
	slowDownload = 5 * core.Second // from then on, readers get an error instead of waiting
	cacheLife    = 30 * core.Second
)

var errSlow = errors.New("the bucket is not responding")

// piece is a footer or a block in the cache. Its contents do not change once it is loaded.
type piece struct {
	at    location
	block *block // nil for the footer
	size  int64

	loading bool
	footer  *footer
	batches [][]byte
	err     error

	waiters []func()
	changed core.Time // when it was requested, or when its download ended
	used    core.Time
	ahead   bool // no reader has needed it yet
	served  bool // a reader has taken batches from it
	element *list.Element
}

func (p *piece) ready() bool { return p != nil && !p.loading && p.err == nil }

type pieceKey struct {
	object   uint64
	position int64 // -1 for the footer
}

func keyOf(at *location, b *block) pieceKey {
	if b == nil {
		return pieceKey{at.object.ID, -1}
	}
	return pieceKey{at.object.ID, b.position}
}

// cache holds the recently used pieces of all streams. Concurrent readers share a download.
type cache struct {
	*Service

	mu          sync.Mutex // also guards the state of pending reads
	pieces      map[pieceKey]*piece
	order       list.List // of *piece, the least recently used first
	bytes       int64
	aheadBytes  int64
	active      int
	activeBytes int64
	queue       []*piece // wait for a download
	expiring    bool     // a timer is set
}

// get returns a piece, which may still be loading. Call it with mu held.
func (c *cache) get(at *location, b *block) *piece {
	p := c.lookup(at, b)
	if p == nil {
		p = c.add(at, b)
	}
	if p.ahead {
		p.ahead, p.served, c.aheadBytes = false, true, c.aheadBytes-p.size
	}
	p.used = c.now()
	c.order.MoveToBack(p.element)
	return p
}

// prefetch is like get for a piece that no reader needs yet. It returns nil if the cache is too busy.
func (c *cache) prefetch(at *location, b *block) *piece {
	p := c.lookup(at, b)
	if p == nil && c.active < downloadsMax*3/4 && c.aheadBytes < c.opt.CacheBytes/2 {
		p = c.add(at, b)
		p.ahead, c.aheadBytes = true, c.aheadBytes+p.size
	}
	return p
}

func (c *cache) lookup(at *location, b *block) *piece {
	p := c.pieces[keyOf(at, b)]
	if p != nil && p.err != nil && c.now()-p.changed >= failureLife {
		c.remove(p)
		return nil
	}
	return p
}

func (c *cache) add(at *location, b *block) *piece {
	p := &piece{at: *at, block: b, size: at.object.FooterBytes, loading: true, changed: c.now(), used: c.now()}
	if b != nil {
		p.size = b.size
	}
	if c.pieces == nil {
		c.pieces = map[pieceKey]*piece{}
	}
	c.pieces[keyOf(at, b)], p.element = p, c.order.PushBack(p)
	c.bytes += p.size
	c.opt.CountMemory(int(p.size))
	c.evict()
	c.queue = append(c.queue, p)
	c.startDownloads()
	return p
}

func (c *cache) remove(p *piece) {
	delete(c.pieces, keyOf(&p.at, p.block))
	c.order.Remove(p.element)
	if c.bytes -= p.size; p.ahead {
		c.aheadBytes -= p.size
	}
	c.opt.CountMemory(-int(p.size))
}

// evict removes the pieces that exceed the limit or have not been used recently, and schedules its next call.
func (c *cache) evict() {
	now := c.now()
	for e := c.order.Front(); e != nil; {
		p := e.Value.(*piece)
		if c.bytes <= c.opt.CacheBytes && now-p.used < cacheLife {
			break
		}
		if e = e.Next(); !p.loading {
			c.remove(p)
		}
	}
	if c.order.Len() > 0 && !c.expiring {
		c.expiring = true
		c.runtime.After(cacheLife, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.expiring = false
			c.evict()
		})
	}
}

func (c *cache) startDownloads() {
	for len(c.queue) > 0 && c.active < downloadsMax {
		p := c.queue[0]
		if limit := c.opt.DownloadBytes; limit > 0 && c.active > 0 && c.activeBytes+p.size > limit {
			return
		}
		c.queue[0], c.queue = nil, c.queue[1:]
		if c.now()-p.used > readWait { // its readers have given up
			c.finish(p, errSlow)
			continue
		}
		c.active++
		c.activeBytes += p.size
		var f *footer
		var batches [][]byte
		c.runtime.Go(func(ctx context.Context) (err error) {
			f, batches, err = c.load(ctx, &p.at, p.block)
			return err
		}, func(err error) {
			c.noteResult(&p.at, p.block, err)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.active--
			c.activeBytes -= p.size
			p.footer, p.batches = f, batches
			c.finish(p, err)
			c.startDownloads()
		})
	}
}

func (c *cache) finish(p *piece, err error) {
	waiters := p.waiters
	if p.loading, p.changed, p.waiters = false, c.now(), nil; err != nil {
		p.err = fmt.Errorf("%s: %w", p.at.key(), err)
	}
	for _, wake := range waiters {
		wake()
	}
}

// load downloads a block, or the footer if b is nil.
func (s *Service) load(ctx context.Context, at *location, b *block) (f *footer, batches [][]byte, err error) {
	if b == nil {
		f, err = s.loadFooter(ctx, at)
	} else {
		batches, err = s.loadBlock(ctx, at, b)
	}
	return f, batches, err
}

// request is a read or a lookup that waits for downloads. It keeps the pieces that it has used, because the cache may
// evict them before the last one arrives. Its methods need the cache's lock.
type request struct {
	*cache
	until   core.Time
	pinned  map[pieceKey]*piece
	waiting bool
	timed   bool
	retry   func() // continues the request; it must not block
}

func (r *request) get(at *location, b *block) *piece {
	key := keyOf(at, b)
	if r.pinned[key] == nil {
		if r.pinned == nil {
			r.pinned = map[pieceKey]*piece{}
		}
		r.pinned[key] = r.cache.get(at, b)
	}
	return r.pinned[key]
}

// await calls retry once: when one of the pieces has been downloaded, at the deadline, or when wake is called.
func (r *request) await(pieces []*piece) {
	r.waiting = true
	for _, p := range pieces {
		p.waiters = append(p.waiters, r.wake)
	}
	if !r.timed {
		r.timed = true
		r.runtime.After(r.until-r.now(), r.expire)
	}
}

// expire ends the wait. It takes the lock.
func (r *request) expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.until = 0
	r.wake()
}

func (r *request) wake() {
	if r.waiting {
		r.waiting = false
		r.retry()
	}
}

// end releases the request's memory, which its timer would otherwise keep alive.
func (r *request) end() { r.pinned, r.retry = nil, nil }

// unavailable returns the error for a piece that is not ready. It is always retriable, so that no consumer skips
// records or resets its position.
func unavailable(op string, p *piece) error {
	err := &core.Error{Op: op, Kind: core.Unavailable, Detail: unavailableDetail, Err: p.err}
	if p.loading {
		err.Err = errSlow
	}
	return err
}

const unavailableDetail = "tiered storage"

// IsUnavailable reports whether a read or a lookup has failed because of the bucket.
func IsUnavailable(err error) bool {
	e, ok := errors.AsType[*core.Error](err)
	return ok && e.Detail == unavailableDetail
}
