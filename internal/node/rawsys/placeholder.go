package rawsys

import (
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"trine/internal/util/uptime"
)

const (
	// window is the period over which file calls are counted.
	window = 250 * time.Millisecond
	// lightCallsMin is the number of light calls in a window from which the placeholder pays off.
	lightCallsMin = 125
	// heavyShare bounds the heavy calls in such a window: one for so many light calls.
	heavyShare = 16
	// nap bounds how long the placeholder ignores a request for its processor if signals are disabled.
	nap = 20 * time.Millisecond
)

// placeholder is a goroutine that occupies an additional processor of the Go scheduler while it sleeps
// in the kernel. The runtime's monitor then never finds all processors idle, so it keeps polling at
// its slowest rate, every 10 ms, and system calls have no need to wake it.
//
// The price is that a blocking call keeps its processor for up to 20 ms. So the placeholder runs only
// while file calls are frequent and light: quick reads, small writes, and flushes during which the node
// has little else to do.
type placeholder struct {
	light, heavy atomic.Int64 // calls in the current window
	watching     atomic.Bool  // the goroutine exists
	holding      atomic.Bool  // and occupies a processor
}

// processPlaceholder serves all nodes of the process, because they share the scheduler.
var processPlaceholder placeholder

// count records a file call.
func (p *placeholder) count(light bool) {
	if !light {
		p.heavy.Add(1)
	} else if p.light.Add(1) >= lightCallsMin && rawCalls && !p.watching.Load() && p.watching.CompareAndSwap(false, true) {
		go p.run()
	}
}

// run occupies a processor for as long as that pays off. It ends within two windows of the last call.
func (p *placeholder) run() {
	defer p.watching.Store(false)
	p.paysOff() // the calls so far may be spread over any time
	if time.Sleep(window); !p.paysOff() {
		return
	}
	defer addProcessor()()
	p.holding.Store(true)
	defer p.holding.Store(false)
	for again := true; again; again = p.paysOff() {
		for end := uptime.Now().Add(window); uptime.Now().Before(end); {
			holdProcessor(nap)
		}
	}
}

// paysOff judges the window that has ended, and starts the next.
func (p *placeholder) paysOff() bool {
	light, heavy := p.light.Swap(0), p.heavy.Swap(0)
	return light >= lightCallsMin && heavy*heavyShare <= light
}

// addProcessor raises GOMAXPROCS by one, and returns the function that restores it.
func addProcessor() (restore func()) {
	before := runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1)
	if os.Getenv("GOMAXPROCS") == "" {
		return runtime.SetDefaultGOMAXPROCS // follows the container's CPU limit again
	}
	return func() { runtime.GOMAXPROCS(before) }
}
