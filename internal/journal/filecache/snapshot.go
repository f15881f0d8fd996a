package filecache

import (
	"maps"
	"slices"

	"trine/internal/journal/vfs"
)

// Snapshot describes a cache, for finding leaks.
type Snapshot struct {
	Pins       map[string]int      // of each cached file, by name
	Idle       []string            // the files that can be evicted
	Open       map[vfs.File]string // the names of the open files
	LastNumber uint64
}

// Snapshot returns the state of the cache. No other call may be running.
func (c *Cache) Snapshot() Snapshot {
	s := Snapshot{Pins: map[string]int{}, Open: map[vfs.File]string{}, LastNumber: c.lastNumber}
	for _, h := range c.handles {
		s.Pins[h.Name] = h.pins
	}
	for e := c.idle.Front(); e != nil; e = e.Next() {
		s.Idle = append(s.Idle, e.Value.(*Handle).Name)
	}
	for _, h := range append(slices.Collect(maps.Values(c.handles)), c.obsolete...) {
		if h.f != nil {
			s.Open[h.f] = h.Name
		}
	}
	return s
}

// Len returns the number of cached segments and packs.
func (c *Cache) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.handles)
}
