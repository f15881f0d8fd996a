package filecache

import (
	"container/list"
	"errors"
	"fmt"
	"sync"

	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// Handle is a pinned or cached file.
type Handle struct {
	ID   format.FileID
	Name string
	log  *wal.File // nil unless it is a log file

	// Cache.mu guards these fields.
	pins     int
	obsolete bool
	elem     *list.Element // in Cache.idle

	mu         sync.Mutex
	f          vfs.File // nil until the first Open
	attachment any
}

// Attachment returns a value that lasts as long as the file is cached. The first call obtains it from create.
func (h *Handle) Attachment(create func() any) any {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.attachment == nil {
		h.attachment = create()
	}
	return h.attachment
}

func (h *Handle) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.f != nil {
		h.f.Close()
		h.f = nil
	}
}

// Check returns an error if the file is open, and has been removed, moved or replaced.
func (h *Handle) Check() error {
	h.mu.Lock()
	f := h.f
	h.mu.Unlock()
	if f == nil {
		return nil
	}
	return f.Check()
}

// Acquire pins and opens a file. The caller must release the handle, also after an error.
func (c *Cache) Acquire(kind format.FileKind, number uint64) (*Handle, vfs.File, error) {
	h := c.Pin(kind, number)
	f, err := c.Open(h)
	return h, f, err
}

// Open returns a pinned file. The first call opens it and verifies its header. Before Close, errors are of
// type *format.CorruptionError.
func (c *Cache) Open(h *Handle) (vfs.File, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c.closed.Load() {
		return nil, datadir.ErrClosed
	}
	if h.f != nil {
		return h.f, nil
	}
	if h.ID.Kind == format.InLog {
		return nil, &format.CorruptionError{File: h.Name, Err: fmt.Errorf("file not found")}
	}
	f, err := c.dir.Open(h.Name)
	if err != nil {
		return nil, &format.CorruptionError{File: h.Name, Err: err}
	}
	if h.ID.Kind == format.InKept { // its footers identify it
		h.f = f
		return f, nil
	}
	magic := uint32(format.SegmentMagic)
	if h.ID.Kind == format.InPack {
		magic = format.PackMagic
	}
	err = format.CheckFileHeader(f, magic, c.dir.ID, h.ID.Number)
	if errors.Is(err, format.ErrHeaderChecksum) && h.ID.Kind == format.InPack { // its footers and frames have their own checksums
		c.dir.WarnCorrupt(&format.CorruptionError{File: h.Name, Err: format.ErrHeaderChecksum})
		err = nil
	}
	if err != nil {
		f.Close()
		return nil, &format.CorruptionError{File: h.Name, Err: err}
	}
	h.f = f
	return f, nil
}

// Invalidate closes a file that was replaced, so that its next use opens it again. No other call may be running.
func (c *Cache) Invalidate(k format.FileID) {
	if h := c.handles[k]; h != nil {
		h.close()
	}
}

// PartName returns the name of the file that contains a part.
func (c *Cache) PartName(p *format.Part) string {
	if p.Kind != format.InLog {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.nameLocked(format.FileID{Kind: p.Kind, Number: p.File})
	}
	h := c.Pin(format.InLog, p.File)
	defer c.Release(h)
	return h.Name
}
