package socket

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"runtime"
	"runtime/metrics"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"trine/internal/core"
)

// countGoroutines returns the number of goroutines that are in a method of socket.
func countGoroutines(method string) int {
	stacks := make([]byte, 1<<20)
	return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("socket.(*socket)."+method+"("))
}

// awaitIdle waits until the only connection has no buffers, no writer and a reader that was replaced.
func awaitIdle(t *testing.T, s *socket) {
	t.Helper()
	until(t, "the connection is idle", func() bool {
		s.Lock()
		defer s.Unlock()
		return s.out.B == nil && s.memory == nil && s.parts == nil &&
			countGoroutines("readWhenReady") == 1 && countGoroutines("read")+countGoroutines("write") == 0
	})
}

// makeBusy sends output without any input, as to a subscriber, until the connection is busy.
func makeBusy(t *testing.T, s *socket, c net.Conn) {
	t.Helper()
	until(t, "the connection is busy", func() bool {
		s.Lock()
		s.out.B = append(s.out.B, "push"...)
		s.Wake()
		s.Unlock()
		hear(t, c, "push")
		return s.busy.Load()
	})
}

func TestIdleConnectionKeepsNoBuffersAndNoWriter(t *testing.T) {
	for name, config := range map[string]*tls.Config{"plain": nil, "TLS": selfSigned(t)} {
		t.Run(name, func(t *testing.T) {
			h := serve(t, Options{TLS: config})
			c := h.dial(t)
			if config != nil {
				c = tls.Client(c, &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true})
			}
			say(t, c, "hello")
			hear(t, c, "hello")
			s := (<-h.conns).w.(*socket)
			awaitIdle(t, s)
			for _, size := range []int{readBytesMin, readBytesMin + 1, 3 * readBytesMin} { // a TLS record outlasts the first read
				say(t, c, strings.Repeat("x", size))
				hear(t, c, strings.Repeat("x", size))
			}
			makeBusy(t, s, c)
			say(t, c, "busy")
			hear(t, c, "busy")
			awaitIdle(t, s)
			say(t, c, "!")
			hear(t, c, "bye")
		})
	}
}

func TestIdleConnectionReportsAReset(t *testing.T) {
	h := serve(t, Options{})
	c := h.dial(t)
	say(t, c, "x")
	hear(t, c, "x")
	awaitIdle(t, (<-h.conns).w.(*socket))
	reset(c)
	if err := <-h.closed; !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("closed with %v, want a reset", err)
	}
}

func TestBusyConnectionEndsAlthoughItsClientStays(t *testing.T) {
	h := serve(t, Options{})
	c := h.dial(t)
	say(t, c, "x")
	hear(t, c, "x")
	makeBusy(t, (<-h.conns).w.(*socket), c)
	say(t, c, "!")
	if rest, err := io.ReadAll(c); string(rest) != "bye" || err != nil {
		t.Errorf("received %q and error %v, want the goodbye", rest, err)
	}
	select {
	case <-h.closed:
	case <-time.After(30 * time.Second):
		t.Error("the connection is still open")
	}
}

func TestOnlyDistantTimersAreRounded(t *testing.T) {
	const ms = core.Millisecond
	for due, want := range map[core.Time]core.Time{0: 7 * ms, 9_001 * ms: 9_001 * ms, 90_001 * ms: 90_100 * ms, 90_099 * ms: 90_100 * ms} {
		if got := 7*ms + core.Time(timerDelay(7*ms, due)); got != want {
			t.Errorf("a timer that is due at %d fires at %d, want %d", due, got, want)
		}
	}
}

func TestIdleConnectionSendsWithoutAWriterAfterItsLastOneHasExited(t *testing.T) {
	const interval = 50 * time.Millisecond
	h := serve(t, Options{stallInterval: interval})
	c := h.dial(t)
	say(t, c, ".") // the tick's output starts a writer
	hear(t, c, "tick")
	s := (<-h.conns).w.(*socket)
	awaitIdle(t, s)
	time.Sleep(interval)
	if n := s.now.TryWrite([]byte("x")); n != 1 {
		t.Error("the writer's deadline is still in effect")
	}
}

func TestIdleConnectionAnswersPingsWithoutNewGoroutines(t *testing.T) {
	const pings = 4 * wakeupsMax
	h := serve(t, Options{})
	c := h.dial(t)
	s := (<-h.conns).w.(*socket)
	ping := func() {
		s.Lock()
		s.operations = 0 // so that it stays idle
		s.Unlock()
		say(t, c, "x")
		hear(t, c, "x")
	}
	for range setupReads {
		ping()
	}
	created := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	metrics.Read(created)
	before := created[0].Value.Uint64()
	for range pings {
		ping()
	}
	if metrics.Read(created); created[0].Value.Uint64()-before > pings/4 {
		t.Errorf("%d pings have started %d goroutines", pings, created[0].Value.Uint64()-before)
	}
}

func TestDistantTicksShareATimer(t *testing.T) {
	var clock atomic.Int64
	h := serve(t, Options{Clock: func() core.Now { return core.Now{Mono: core.Time(clock.Load())} }})
	const due = 3600 * core.Second
	var clients []net.Conn
	var slots []*timerSlot
	for i := range 3 {
		clients = append(clients, h.dial(t))
		e := <-h.conns
		e.w.Lock()
		e.armed = true
		e.w.TickAt(2 * due)
		e.w.TickAt(due + core.Time(i))
		slots = append(slots, e.w.(*socket).slot)
		e.w.Unlock()
	}
	if slots[0] == nil || slots[0] != slots[1] || slots[0] != slots[2] {
		t.Fatalf("the connections have the slots %v, want the same", slots)
	}
	clients[2].Close()
	<-h.closed
	h.timers.mu.Lock()
	if n, m := len(h.timers.slots), len(slots[0].sockets); n != 1 || m != 2 {
		t.Errorf("there are %d slots, and %d sockets in the first; want 1 and 2", n, m)
	}
	h.timers.mu.Unlock()
	clock.Store(int64(slots[0].due))
	slots[0].timer.Reset(0)
	hear(t, clients[0], "tick")
	hear(t, clients[1], "tick")
}
