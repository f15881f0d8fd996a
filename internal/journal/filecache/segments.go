package filecache

import (
	"cmp"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
)

// NextNumber returns an unused number for a segment or pack.
func (c *Cache) NextNumber() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastNumber++
	return c.lastNumber
}

// ReserveNumber makes NextNumber return only numbers above n.
func (c *Cache) ReserveNumber(n uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastNumber = max(c.lastNumber, n)
}

// CreateSegment creates an empty segment, and returns its number. The caller must flush the directory.
func (c *Cache) CreateSegment(id core.StreamID) (uint64, error) {
	n := c.NextNumber()
	name := c.dir.FileName(format.FileID{Kind: format.InSegment, Number: n})
	f, err := c.dir.Create(name)
	if err == nil {
		_, err = f.WriteAt(format.FileHeader(format.SegmentMagic, c.dir.ID, n, id), 0)
		if e := f.Close(); err == nil {
			err = e
		}
	}
	if err != nil {
		err = fmt.Errorf("create segment %q: %w", name, err)
		if vfs.Full(err) {
			c.dir.Remove(name)
			return 0, &core.Error{Op: "write journal", Name: format.StreamName(id), Kind: core.Full, Err: err}
		}
	}
	return n, err
}

// Pace is volume.Scheduler.Pace for a file.
func (c *Cache) Pace(h *Handle) { c.dir.Volume.Pace(h.Name) }

// SyncSegment flushes a segment.
func (c *Cache) SyncSegment(number uint64) error {
	h := c.Pin(format.InSegment, number)
	return c.SyncAndRelease(h)
}

// SyncAndRelease flushes a pinned file, and releases it.
func (c *Cache) SyncAndRelease(h *Handle) error {
	f, err := c.Open(h)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = c.verifyInherited(h, f)
	}
	c.Release(h)
	return err
}

// tailBytes is how much of a file SyncAll writes back before the flush. A file with more has a busy writer, and the
// volume's scheduler writes the rest first.
const tailBytes = 64 << 10

// SyncAll flushes and releases pinned files. If parallel is set, it takes groups of Config.FlushesAtOnce files, and writes
// a group's data before its first flush. One commit of the file system's journal then covers all their new sizes.
func (c *Cache) SyncAll(hs []*Handle, parallel bool) (err error) {
	size := 1
	if parallel {
		size = max(c.cfg.FlushesAtOnce, 1)
	}
	for group := range slices.Chunk(hs, size) {
		if len(group) > 1 {
			err = cmp.Or(err, datadir.ForEach(len(group), len(group), func(i int) error { return c.writeBackTail(group[i]) }))
		}
		err = cmp.Or(err, datadir.ForEach(len(group), len(group), func(i int) error { return c.SyncAndRelease(group[i]) }))
	}
	return err
}

func (c *Cache) writeBackTail(h *Handle) error {
	f, err := c.Open(h)
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err != nil {
		return err
	}
	return f.WriteBack(max(size-tailBytes, 0), min(size, tailBytes))
}

// VerifyOnSync makes the next flush of a segment verify that a range is on the disk.
func (c *Cache) VerifyOnSync(k format.FileID, r datadir.InheritedRange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unverified[k] = r
}

// verifyInherited completes the first flush of a segment that recovery has left unverified. A difference counts as a
// failed flush, so the next start repairs the segment.
func (c *Cache) verifyInherited(h *Handle, f vfs.File) error {
	c.mu.Lock()
	r, pending := c.unverified[h.ID]
	c.mu.Unlock()
	if !pending {
		return nil
	}
	if err := r.Verify(f); err != nil {
		return c.dir.Fail(&vfs.FlushError{Name: h.Name, Err: err})
	}
	c.mu.Lock()
	delete(c.unverified, h.ID)
	c.mu.Unlock()
	return nil
}
