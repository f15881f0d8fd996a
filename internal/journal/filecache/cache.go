package filecache

import (
	"container/list"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/wal"
)

// Config has the settings for New.
type Config struct {
	FilesMax      int // unpinned files that stay open
	FlushesAtOnce int // limit for parallel flushes
}

// Cache keeps the pinned and the most recently used files open. It is safe for concurrent use.
type Cache struct {
	dir  *datadir.Dir
	logs *wal.FileSet
	cfg  Config

	closed atomic.Bool

	mu         sync.Mutex
	handles    map[format.FileID]*Handle
	idle       *list.List                               // unpinned handles, most recently used first
	obsolete   []*Handle                                // obsolete and unpinned, but not yet removed
	lastNumber uint64                                   // the highest file number in use
	unverified map[format.FileID]datadir.InheritedRange // segments that were not flushed since recovery
	kept       []keptFile                               // in the order of their generations
}

// New returns an empty cache for the files of dir.
func New(dir *datadir.Dir, logs *wal.FileSet, cfg Config) *Cache {
	return &Cache{dir: dir, logs: logs, cfg: cfg,
		handles: map[format.FileID]*Handle{}, idle: list.New(), unverified: map[format.FileID]datadir.InheritedRange{}}
}

// Pin protects a file from removal and reuse until Release. It does no I/O, so the caller can hold the index lock.
func (c *Cache) Pin(kind format.FileKind, number uint64) *Handle {
	if kind == format.InLog {
		f := c.logs.Pin(number)
		if f == nil {
			return &Handle{ID: format.FileID{Kind: kind, Number: number}, Name: fmt.Sprintf("log %d", number)}
		}
		return &Handle{ID: format.FileID{Kind: kind, Number: number}, log: f, f: f.Data, Name: f.Name}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pinLocked(format.FileID{Kind: kind, Number: number})
}

// PinCached is like Pin, but returns nil if the file is not in the cache.
func (c *Cache) PinCached(k format.FileID) *Handle {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.handles[k] == nil {
		return nil
	}
	return c.pinLocked(k)
}

// PinLogs pins the log files that are not retired.
func (c *Cache) PinLogs() (hs []*Handle) {
	for _, f := range c.logs.Live() {
		hs = append(hs, c.Pin(format.InLog, f.Gen))
	}
	return hs
}

// Release unpins files. It may close and remove files, so the caller must not hold the index lock.
func (c *Cache) Release(hs ...*Handle) {
	var closing []*Handle
	c.mu.Lock()
	for _, h := range hs {
		closing = append(closing, c.unpin(h)...)
	}
	c.mu.Unlock()
	if len(closing) > 0 {
		c.RemoveObsolete(closing...)
	}
}

// unpin returns the handles that must be passed to RemoveObsolete. The caller holds mu.
func (c *Cache) unpin(h *Handle) (closing []*Handle) {
	if h.ID.Kind == format.InLog {
		if h.log != nil {
			c.logs.Unpin(h.log)
		}
		return nil
	}
	h.pins--
	if h.pins > 0 {
		return nil
	}
	if h.obsolete {
		delete(c.handles, h.ID)
		return []*Handle{h}
	}
	h.elem = c.idle.PushFront(h)
	for c.idle.Len() > c.cfg.FilesMax {
		old := c.idle.Remove(c.idle.Back()).(*Handle)
		old.elem = nil
		delete(c.handles, old.ID)
		closing = append(closing, old)
	}
	return closing
}

// MarkObsolete schedules a file for removal once it is not pinned. It does no I/O.
func (c *Cache) MarkObsolete(k format.FileID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.unverified, k)
	h := c.handles[k]
	if h == nil {
		h = &Handle{ID: k, Name: c.nameLocked(k)}
	}
	h.obsolete = true
	c.forgetKeptLocked(k)
	if h.pins > 0 {
		return
	}
	if h.elem != nil {
		c.idle.Remove(h.elem)
		h.elem = nil
	}
	delete(c.handles, k)
	c.obsolete = append(c.obsolete, h)
}

// Retain undoes MarkObsolete for a file that has been pinned since before that call.
func (c *Cache) Retain(h *Handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.obsolete = false
}

// RemoveObsolete removes the obsolete files that are not pinned, and closes the given evicted handles.
func (c *Cache) RemoveObsolete(closing ...*Handle) {
	c.mu.Lock()
	closing = append(closing, c.obsolete...)
	c.obsolete = nil
	c.mu.Unlock()
	for _, h := range closing {
		h.close()
		if h.obsolete {
			c.dir.Remove(h.Name) // if this fails, the next start finds the file
			if h.ID.Kind == format.InPack {
				c.dir.Remove(format.DirectoryCopyName(h.Name))
			}
		}
	}
}

func (c *Cache) pinLocked(k format.FileID) *Handle {
	h := c.handles[k]
	if h == nil {
		h = &Handle{ID: k, Name: c.nameLocked(k)}
		c.handles[k] = h
	} else if h.elem != nil {
		c.idle.Remove(h.elem)
		h.elem = nil
	}
	h.pins++
	return h
}

// Close closes all segments and packs. Open fails afterward, because the result of a mapped load
// can outlive the journal.
func (c *Cache) Close() {
	c.closed.Store(true)
	c.mu.Lock()
	handles := slices.AppendSeq(slices.Clone(c.obsolete), maps.Values(c.handles))
	c.mu.Unlock()
	for _, h := range handles {
		h.close()
	}
}
