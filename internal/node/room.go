package node

import (
	"sync"
	"time"

	"trine/internal/journal/vfs"
	"trine/internal/util/uptime"
)

// roomy remembers how much is free on the machine's own disk, which every write asks. The disk is
// asked once in freeFor while it has freeMuch: no more than a part of that is written in the time.
type roomy struct {
	vfs.FS
	mu    sync.Mutex
	dir   string
	free  int64
	until time.Time
}

const (
	freeMuch = 4 << 30
	freeFor  = 100 * time.Millisecond
)

// FreeBytes is vfs.FS's.
func (r *roomy) FreeBytes(dir string) (int64, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := uptime.Now(); r.dir != dir || now.After(r.until) {
		n, err := r.FS.FreeBytes(dir)
		if err != nil || n < freeMuch {
			return n, err
		}
		r.dir, r.free, r.until = dir, n, now.Add(freeFor)
	}
	return r.free, nil
}
