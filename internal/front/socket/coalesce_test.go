package socket

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"trine/internal/core"
)

// coalescingEcho causes a delay after every read.
type coalescingEcho struct {
	echo
	asked *atomic.Int32
}

func (e *coalescingEcho) Pipeline() (received, inFlight int) {
	e.asked.Add(1)
	e.w.(*socket).coalescing = coalescing{trial: true}
	return 1 << 20, 1 << 20
}

func TestSmallRequestsAreReadAfterACoalescingDelay(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var asked atomic.Int32
	h := &house{closed: make(chan error, 1)}
	h.Server = Serve(l, Options{Name: "echo", Open: func(w Wire) Conn { return &coalescingEcho{echo{w: w, closed: h.closed}, &asked} }})
	c := h.dial(t)
	for range 5 {
		say(t, c, "a")
		hear(t, c, "a")
	}
	c.Close()
	if err := h.Shutdown(context.Background()); err != nil || asked.Load() < 4 {
		t.Errorf("shutdown: %v; Pipeline was called %d times", err, asked.Load())
	}
}

func TestOnlyFastPipeliningClientsAreReadInBatches(t *testing.T) {
	const fast, delay = 20 * core.Microsecond, core.Time(coalesceDelayMax)
	now := core.Second
	co := coalescing{trial: true, began: now, lastRead: now}
	for _, step := range []struct {
		what                     string
		after                    core.Time
		received, inFlight, size int
		want                     bool
	}{
		{"a few messages in flight", fast, 1, coalesceInFlightMin - 1, 200, false},
		{"a deep pipeline", fast, 1, coalesceInFlightMin, 200, true},
		{"a delay that has collected many messages", delay, 20, 20, 4000, true},
		{"a delay that has collected few", delay, 6, 50, 1200, false},
		{"a request that is not a message", fast, 0, 50, 20, false},
		{"a large read", fast, 100, 200, coalesceBytesMax, false},
		{"an idle period", core.Second, 1, 1, 200, false},
		{"the first burst after it", fast, 50, 50, 10_000, false},
	} {
		now += step.after
		co.observe(now, step.size)
		if got := co.decide(step.received, step.inFlight); got != step.want {
			t.Errorf("after %s, delayed = %v", step.what, got)
		}
	}
}

func TestDelaysStopIfTheySlowTheClientDown(t *testing.T) {
	const duration, interval, perInterval = 20 * core.Second, 200 * core.Microsecond, 10
	const unlimited = int(duration/interval) * perInterval
	var co coalescing
	now := core.Second
	run := func(window int) (messages, reads int) {
		for end := now + duration; now < end; reads++ {
			gap := interval
			if co.delayed {
				gap = core.Time(co.delay())
			}
			received := min(window, int(gap/interval)*perInterval)
			now, messages = now+gap, messages+received
			co.observe(now, 100*received)
			co.decide(received, window)
		}
		return messages, reads
	}
	if messages, _ := run(35); messages < unlimited*97/100 {
		t.Errorf("a client with a small window sent %d messages instead of %d", messages, unlimited)
	}
	if messages, reads := run(1000); reads > messages/perInterval/4 {
		t.Errorf("a client with a large window needed %d reads for %d messages", reads, messages)
	}
}
