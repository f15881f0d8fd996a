package filecache

import (
	"slices"
	"sort"

	"trine/internal/journal/format"
)

// keptFile is a kept file that exists.
type keptFile struct {
	gen  uint64
	name string
}

// AddKept registers a kept file until MarkObsolete. The name is that of a log file if the file could not be renamed.
func (c *Cache) AddKept(gen uint64, name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.kept = slices.Insert(c.kept, c.searchKeptLocked(gen), keptFile{gen, name})
}

// Kept returns the generations of the kept files from first to last, in ascending order.
func (c *Cache) Kept(first, last uint64) []uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	var gens []uint64
	for i := c.searchKeptLocked(first); i < len(c.kept) && c.kept[i].gen <= last; i++ {
		gens = append(gens, c.kept[i].gen)
	}
	return gens
}

// HasKept reports whether the kept file of a generation exists.
func (c *Cache) HasKept(gen uint64) bool { return len(c.Kept(gen, gen)) > 0 }

// searchKeptLocked returns the position of the first kept file whose generation is at least gen.
func (c *Cache) searchKeptLocked(gen uint64) int {
	return sort.Search(len(c.kept), func(i int) bool { return c.kept[i].gen >= gen })
}

// findKeptLocked returns the position of a registered kept file, or -1.
func (c *Cache) findKeptLocked(k format.FileID) int {
	if k.Kind != format.InKept {
		return -1
	}
	if i := c.searchKeptLocked(k.Number); i < len(c.kept) && c.kept[i].gen == k.Number {
		return i
	}
	return -1
}

func (c *Cache) forgetKeptLocked(k format.FileID) {
	if i := c.findKeptLocked(k); i >= 0 {
		c.kept = slices.Delete(c.kept, i, i+1)
	}
}

// nameLocked returns the path of a segment, pack or kept file.
func (c *Cache) nameLocked(k format.FileID) string {
	if i := c.findKeptLocked(k); i >= 0 {
		return c.kept[i].name
	}
	return c.dir.FileName(k)
}
