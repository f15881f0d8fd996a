package socket

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"trine/internal/core"
)

// coalescingEcho reports a deep pipeline after every read.
type coalescingEcho struct {
	echo
	asked *atomic.Int32
}

func (e *coalescingEcho) Pipeline() (received, inFlight int) {
	e.asked.Add(1)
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
	const fast, delay = 20 * core.Microsecond, core.Time(coalesceDelay)
	var co coalescing
	now := core.Second
	for _, step := range []struct {
		what                     string
		after                    core.Time
		received, inFlight, size int
		want                     bool
	}{
		{"the first message", core.Second, 1, 1, 200, false},
		{"a few messages in flight", fast, 1, coalesceInFlightMin - 1, 200, false},
		{"a deep pipeline", fast, 1, coalesceInFlightMin, 200, true},
		{"a delay that has collected many messages", delay, 50, 50, 10_000, true},
		{"a delay that has collected few", delay, 6, 50, 1200, false},
		{"a request that is not a message", fast, 0, 50, 20, false},
		{"a large read", fast, 100, 200, coalesceBytesMax, false},
	} {
		now += step.after
		co.observe(now, step.size)
		if got := co.decide(step.received, step.inFlight, func() bool { return true }); got != step.want {
			t.Errorf("after %s, delayed = %v", step.what, got)
		}
	}
}

func TestClientThatWaitsForResponsesIsRarelyDelayed(t *testing.T) {
	var co coalescing
	now := core.Second
	countDelays := func(duration core.Time, sending bool) (delays int) {
		for end := now + duration; now < end; now += 100 * core.Microsecond {
			co.observe(now, 10_000)
			if co.decide(50, 50, func() bool { return sending }) {
				delays++
				now += core.Time(coalesceDelay)
			}
		}
		return delays
	}
	countDelays(2*core.Second, false)
	if n := countDelays(10*core.Second, false); n > 10 {
		t.Errorf("a waiting client was delayed %d times in 10 s, want at most 10", n)
	}
	if n := countDelays(2*core.Second, true); n < 400 {
		t.Errorf("a client that has stopped waiting was delayed only %d times in 2 s", n)
	}
}
