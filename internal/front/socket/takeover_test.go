package socket

import (
	"sync/atomic"
	"testing"
)

// stuckWork keeps the first reader that takes part, as a hung disk does.
type stuckWork struct {
	idle
	entered atomic.Bool
	resume  chan struct{}
}

func (w *stuckWork) End(takeOver func()) bool {
	if w.entered.Swap(true) {
		return false
	}
	go takeOver()
	<-w.resume
	return true
}

func TestConnectionIsServedAndClosedWhileItsFirstReaderIsStuck(t *testing.T) {
	work := &stuckWork{resume: make(chan struct{})}
	defer close(work.resume)
	h := serve(t, Options{Work: work})
	c := h.dial(t)
	for _, s := range []string{"first", "second"} {
		say(t, c, s)
		hear(t, c, s)
	}
	c.Close()
	<-h.closed
}
