package socket

import (
	"container/list"
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/fronttest/leaks"
	"trine/internal/util/uptime"
)

// hoard is a protocol whose requests have hoardBytes: it keeps what has come of one, and
// answers with a byte when it is whole.
type hoard struct {
	w      Wire
	has    int
	closed chan error
}

const hoardBytes = 1 << 20

func (h *hoard) Feed(_ core.Now, b []byte) error {
	h.w.Ready()
	for h.has += len(b); h.has >= hoardBytes; h.has -= hoardBytes {
		h.w.Out().B = append(h.w.Out().B, 'k')
	}
	h.w.Gathered(h.has, hoardBytes)
	return nil
}

func (h *hoard) Tick(core.Now) core.Time      { return 0 }
func (h *hoard) Drained(core.Now)             {}
func (h *hoard) Shut(core.Now)                { h.w.End(nil) }
func (h *hoard) Closed(_ core.Now, err error) { h.closed <- err }

// hoarders serves such a protocol with a budget of four requests.
func hoarders(t *testing.T, patience time.Duration) (*house, *gathering) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	budget := NewBudget(4 * hoardBytes)
	budget.gather.patience = patience
	h := &house{closed: make(chan error, 100)}
	h.Server = Serve(l, Options{Name: "hoard", Budget: budget, Open: func(w Wire) Conn {
		return &hoard{w: w, closed: h.closed}
	}})
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		_ = h.Shutdown(ctx)
		leaks.None(t)
	})
	return h, &budget.gather
}

func (g *gathering) now() (kept int64, line, waits int) {
	g.b.mu.Lock()
	defer g.b.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.b.Used(), g.read.Len() + g.known.line.Len() + g.strangers.line.Len(), len(g.b.waits)
}

func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain: %s", what)
		}
	}
}

// TestManyLargeRequestsAtOnceArriveAll: 40 clients send ten times what the node may keep.
func TestManyLargeRequestsAtOnceArriveAll(t *testing.T) {
	h, g := hoarders(t, time.Minute)
	var most int64
	stop, watched := make(chan struct{}), make(chan struct{})
	go func() { // ends when all have been answered
		defer close(watched)
		for {
			select {
			case <-stop:
				return
			default:
				kept, _, _ := g.now()
				most = max(most, kept)
			}
		}
	}()
	var clients sync.WaitGroup
	for range 40 {
		c := h.dial(t)
		clients.Go(func() {
			for range 3 {
				if _, err := c.Write(make([]byte, hoardBytes)); err != nil {
					t.Error(err)
					return
				}
				_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
				if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	clients.Wait()
	close(stop)
	<-watched
	// Each may have begun a read before it was too much; who is first has all of his.
	if limit := int64(5*hoardBytes + 40*readBytesMax); most > limit {
		t.Errorf("%d bytes were kept, should be %d at most", most, limit)
	}
	until(t, "nothing is kept", func() bool { kept, line, _ := g.now(); return kept == 0 && line == 0 })
}

// TestWhoSleepsOverHalfARequestDoesNotHoldUpOthers, and what was kept for clients that
// vanish is free again.
func TestWhoSleepsOverHalfARequestDoesNotHoldUpOthers(t *testing.T) {
	h, g := hoarders(t, 50*time.Millisecond)
	half := make([]byte, hoardBytes-1)
	var sleepers []net.Conn
	for i := range 5 {
		c := h.dial(t)
		if _, err := c.Write(half); err != nil {
			t.Fatal(err)
		}
		until(t, "half a request is kept", func() bool { _, line, _ := g.now(); return line == i+1 })
		sleepers = append(sleepers, c)
	}
	c := h.dial(t)
	if _, err := c.Write(make([]byte, hoardBytes)); err != nil {
		t.Fatal(err)
	}
	hear(t, c, "k")
	if err := <-h.closed; core.KindOf(err) != core.Unavailable {
		t.Errorf("who slept was closed with %v", err)
	}
	for _, c := range sleepers {
		c.Close()
	}
	until(t, "nothing is kept", func() bool { kept, line, waits := g.now(); return kept+int64(line+waits) == 0 })
}

func TestPausedSenderIsDisconnectedOnePeriodAfterItsLastProgress(t *testing.T) {
	h, g := hoarders(t, time.Hour)
	if _, err := h.dial(t).Write(make([]byte, hoardBytes/2)); err != nil {
		t.Fatal(err)
	}
	until(t, "the request is counted", func() bool { _, line, _ := g.now(); return line == 1 })
	g.mu.Lock()
	var sender *socket
	for _, l := range []*list.List{&g.read, &g.known.line, &g.strangers.line} {
		if l.Len() > 0 {
			sender = l.Front().Value.(*socket)
		}
	}
	g.mu.Unlock()
	until(t, "the bytes have arrived", func() bool {
		sender.Lock()
		defer sender.Unlock()
		return sender.has == hoardBytes/2
	})
	start := uptime.Now()
	for _, pause := range []time.Duration{0, 59 * time.Minute, time.Hour} {
		g.endSleepers(start.Add(pause))
		sender.Lock()
		ended := sender.ending
		sender.Unlock()
		if want := pause == time.Hour; ended != want {
			t.Errorf("after %v: disconnected is %t, want %t", pause, ended, want)
		}
	}
}

func TestSmallerRequestsOvertakeOnlyWhileOthersAreStalled(t *testing.T) {
	const large, small = 16 << 20, 2 << 20
	for budget, want := range map[int64]int{NodeBytesMax: windowMin / small, 32 << 20: 2} {
		b := NewBudget(budget)
		g, server := &b.gather, &Server{o: Options{Budget: b}}
		g.patience = time.Hour
		var all []*socket
		begin := func(n, size int) (admitted int) {
			for range n {
				c := &socket{s: server}
				all = append(all, c)
				g.set(c, gatherFree+1, size)
				if !g.stops(c) {
					admitted++
				}
			}
			return admitted
		}
		check := func() { g.endSleepers(uptime.Now().Add(g.patience / 2)) }
		hanging := begin(40, large)
		check()
		all[0].received += gatherLeast
		check()
		if begin(1, small) != 0 {
			t.Errorf("budget %d: a request overtook although another one made progress", budget)
		}
		g.endSleepers(uptime.Now().Add(g.patience * 3 / 4))
		if begin(1, large) != 0 {
			t.Errorf("budget %d: a request overtook one of the same size", budget)
		}
		if got := begin(20, small); got != want {
			t.Errorf("budget %d: %d small requests overtook, want %d", budget, got, want)
		}
		for _, c := range all[:hanging] {
			g.set(c, 0, 0)
		}
		check()
		if g.stalled != 0 || begin(1, small) != 0 {
			t.Errorf("budget %d: overtaking continues after the stalled requests have ended", budget)
		}
	}
}

// patient never knows its client, and notes until when the client may speak.
type patient struct{ echo }

func (p *patient) Feed(core.Now, []byte) error { return nil }

type noted struct {
	net.Conn
	deadline *atomic.Int64
}

func (n noted) SetReadDeadline(t time.Time) error {
	n.deadline.Store(t.UnixNano())
	return n.Conn.SetReadDeadline(t)
}

// TestALargeFirstRequestMayTakeLongerThanAHandshake as long as it comes: a slow line needs a minute for some MiB.
func TestALargeFirstRequestMayTakeLongerThanAHandshake(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var deadline atomic.Int64
	h := &house{closed: make(chan error, 1)}
	h.Server = Serve(l, Options{Name: "patient", Handshake: time.Minute,
		Wrap: func(c net.Conn) net.Conn { return noted{c, &deadline} },
		Open: func(w Wire) Conn { return &patient{echo{w: w, closed: h.closed}} }})
	c := h.dial(t)
	until(t, "a time is set", func() bool { return deadline.Load() > 0 })
	for range 3 {
		before := deadline.Load()
		if _, err := c.Write(make([]byte, gatherLeast)); err != nil {
			t.Fatal(err)
		}
		until(t, "there is more time for the next part", func() bool { return deadline.Load() > before })
	}
	before := deadline.Load()
	if _, err := c.Write([]byte("little")); err != nil {
		t.Fatal(err)
	}
	time.Sleep(20 * time.Millisecond)
	if deadline.Load() != before {
		t.Error("a few bytes gain time too")
	}
	c.Close()
	<-h.closed
	if err := h.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}
