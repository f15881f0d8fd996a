package socket

import (
	"trine/internal/core"
	"trine/internal/util/panics"
)

// errPanic is the error with which a connection ends after its handler has panicked.
var errPanic = core.Fail("serve", core.Unavailable, "internal error; see the node's log")

// CloseOnPanic, when deferred, stops a panic and closes a connection. Use it for a connection's work that runs without
// its lock. Work that holds the lock is covered by a deferred Wire.Unlock.
func CloseOnPanic(w Wire) {
	if !panics.Contained() {
		return
	}
	if v := recover(); v != nil {
		w.Lock()
		defer w.Unlock()
		panic(v)
	}
}

// Unlock implements Wire.
func (c *socket) Unlock() {
	if panics.Contained() {
		if v := recover(); v != nil {
			panics.Report(v, "protocol", c.s.o.Protocol, "client", c.info.Remote.String())
			c.gone = true // the output may end in the middle of a frame
			c.end(errPanic)
			c.wakeWriter()
			reset(c.as)
		}
	}
	c.Mutex.Unlock()
}

// Unlock implements Wire.
func (w *Socketless) Unlock() {
	if panics.Contained() {
		if v := recover(); v != nil {
			panics.Report(v, "protocol", "internal")
			w.out.Take(nil, nil)
			w.End(errPanic)
		}
	}
	w.Mutex.Unlock()
}
