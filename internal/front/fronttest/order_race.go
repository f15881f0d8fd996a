//go:build race

package fronttest

import (
	"runtime"
	"sync"

	"trine/internal/core"
)

// callOrder runs callbacks one at a time, so that tests are repeatable, but shows the race detector only the order
// that a real node guarantees. It therefore reports unguarded state that callbacks of different streams share.
type callOrder struct {
	last map[core.StreamID]*sync.WaitGroup // the last callback of each stream since the last exclusive one
}

// run calls c and waits until it has returned.
func (o *callOrder) run(c callback) {
	if c.exclusive {
		o.join()
		c.do()
		return
	}
	if o.last == nil {
		o.last = map[core.StreamID]*sync.WaitGroup{}
	}
	previous, finished := o.last[c.stream], new(sync.WaitGroup)
	o.last[c.stream] = finished
	finished.Go(func() {
		if previous != nil {
			previous.Wait()
		}
		c.do()
	})
	runtime.RaceDisable()
	finished.Wait()
	runtime.RaceEnable()
}

// join tells the race detector that all earlier callbacks have returned.
func (o *callOrder) join() {
	for _, finished := range o.last {
		finished.Wait()
	}
	clear(o.last)
}
