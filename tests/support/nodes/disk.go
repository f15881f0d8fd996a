package nodes

import (
	"sync"
	"sync/atomic"

	"trine/internal/launch"
)

// Disk is the disk of programs, as they see it: their flushes can be made to hang.
type Disk struct {
	mu    sync.Mutex
	hangs chan struct{} // nil: it works
	held  int           // flushes that wait for hangs
}

// watched is the disk of the programs that are started.
var watched atomic.Pointer[Disk]

// Watched gives the disk of the programs that are started until back is called.
func Watched() (d *Disk, back func()) {
	d = &Disk{}
	watched.Store(d)
	return d, func() { d.Hang(false); watched.Store(nil) }
}

// watchDisk gives a process the disk of [Watched], if there is one.
func watchDisk(p *launch.Process) {
	if d := watched.Load(); d != nil {
		p.BeforeStart = d.watch
	}
}

// Hang has flushes hang from now on, or end all that hang.
func (d *Disk) Hang(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hangs != nil && !on {
		close(d.hangs)
		d.hangs, d.held = nil, 0
	} else if d.hangs == nil && on {
		d.hangs = make(chan struct{})
	}
}

// Step completes the flushes that hang, and reports whether there were any. Later ones hang again.
func (d *Disk) Step() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.held == 0 {
		return false
	}
	close(d.hangs)
	d.hangs, d.held = make(chan struct{}), 0
	return true
}
