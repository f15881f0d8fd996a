package socket

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"runtime"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/util/memory"
)

// largeResponse exceeds the kernel's buffers on both ends.
const largeResponse = 16 << 20

func (h *house) connect(t *testing.T) (net.Conn, *socket) {
	client := h.dial(t)
	if h.o.TLS != nil {
		client = tls.Client(client, &tls.Config{InsecureSkipVerify: true})
	}
	say(t, client, "hi")
	hear(t, client, "hi")
	return client, (<-h.conns).w.(*socket)
}

// respond sends size bytes, of which some are reserved.
func respond(c *socket, size, reserved int) {
	c.Lock()
	defer c.Unlock()
	r, _ := Account(c).TryReserve(memory.Responses, reserved)
	c.Out().Share(make([]byte, size))
	c.Out().Attach(&r)
	c.Wake()
}

func TestUnsentOutputCountsOnceUntilItIsSentOrDropped(t *testing.T) {
	h := serve(t, Options{stallInterval: time.Millisecond, Budget: NewBudget(4 * largeResponse)})
	account := h.o.Budget.Account()
	client, c := h.connect(t)
	respond(c, largeResponse, largeResponse/2)
	respond(c, largeResponse, 0)
	if used := account.Used(memory.Responses); used != 2*largeResponse {
		t.Errorf("%d bytes are counted, want %d", used, 2*largeResponse)
	}
	until(t, "the client has stalled while no other work waits for its memory", func() bool {
		c.Lock()
		defer c.Unlock()
		return c.out.held.stalls > 2*stallChecks
	})
	_, err := io.CopyN(io.Discard, client, 2*largeResponse)
	if err != nil {
		t.Fatal(err)
	}
	until(t, "sent output is released", func() bool { return account.Used(memory.Responses) == 0 })
	respond(c, largeResponse, largeResponse/2)
	client.Close()
	<-h.closed
	respond(c, 1<<20, 1<<20)
	until(t, "dropped output is released", func() bool { return account.Total() == 0 && h.o.Budget.fullSendBuffers.Load() == 0 })
}

func TestStalledClientIsDisconnectedWhenMemoryIsExhausted(t *testing.T) {
	for name, config := range map[string]*tls.Config{"plain": nil, "TLS": selfSigned(t)} {
		t.Run(name, func(t *testing.T) {
			budget := NewBudget(largeResponse)
			h := serve(t, Options{TLS: config, Budget: budget, stallInterval: 5 * time.Millisecond, Log: slog.New(slog.DiscardHandler),
				Events: events.NewEvents(func() core.Stamp { return 1 })})
			small, _ := h.connect(t)
			_, stalled := h.connect(t)
			respond(stalled, largeResponse, largeResponse)
			budget.Account().Wait(memory.Responses, largeResponse, largeResponse, func(r memory.Reservation) { r.Release() })
			until(t, "the waiter is served", func() bool { return budget.Used() == 0 })
			err := <-h.closed
			if core.KindOf(err) != core.Unavailable {
				t.Errorf("the stalled client was closed with %v", err)
			}
			if all := h.o.Events.Since(0, events.EventRefused); len(all) != 1 || all[0].Client != stalled.info.Remote.String() {
				t.Errorf("got the events %v, want one for %v", all, stalled.info.Remote)
			}
			if written := Written(stalled); written <= uint64(len("hi")) || written >= largeResponse {
				t.Errorf("%d bytes count as written, want a part of the response", written)
			}
			say(t, small, "hi")
			hear(t, small, "hi")
		})
	}
}

func TestKernelBuffersLittleForConnectionsBeyondTheBudget(t *testing.T) {
	h := serve(t, Options{Budget: NewBudget(fullSendBufferBytes - 1)})
	client, c := h.connect(t)
	_ = client.(*net.TCPConn).SetReadBuffer(64 << 10)
	respond(c, 2*kernelUnsentMax, 0)
	hear(t, client, string(make([]byte, 2*kernelUnsentMax)))
	until(t, "the socket's own writes have ended", func() bool {
		c.Lock()
		defer c.Unlock()
		return c.writing == 0
	})
	accepted := c.now.TryWrite(make([]byte, largeResponse))
	if runtime.GOOS == "linux" && accepted > 4*kernelUnsentMax {
		t.Errorf("the kernel accepted %d bytes, want at most %d", accepted, 4*kernelUnsentMax)
	}
}

func TestThrottlingCountsWritesFullyAndOtherUsesBeyondASecondBudget(t *testing.T) {
	for _, c := range []struct {
		use   memory.Use
		bytes int
		short bool
	}{{memory.Replication, 100, true}, {memory.Responses, 199, false}, {memory.Responses, 200, true}, {memory.Caches, 200, false}} {
		budget := NewBudget(100)
		budget.Account().Add(c.use, c.bytes)
		if budget.Short() != c.short {
			t.Errorf("with %d bytes for %v, Short returns %v", c.bytes, c.use, budget.Short())
		}
	}
}

func TestLargeRequestWaitsAfterItsFirstReadWhileOthersFillTheBudget(t *testing.T) {
	h, g := hoarders(t, time.Hour)
	const pending = 5
	for range pending {
		g.b.owes(0, modestMax)
	}
	client := h.dial(t)
	go client.Write(make([]byte, hoardBytes)) // ends with the connection
	until(t, "the client waits", func() bool { _, _, waiting := g.now(); return waiting == 1 })
	if read := g.b.Used() - pending*modestMax; read > readBytesMin {
		t.Errorf("%d bytes were read, want at most %d", read, readBytesMin)
	}
	g.b.owes(modestMax, 0)
	hear(t, client, "k")
}

func TestRequestThatOutgrowsItsAdmissionWaitsAgain(t *testing.T) {
	g := &NewBudget(32 << 20).gather
	clients := []*socket{{}, {}, {}}
	admitted := func(size int) (n int) {
		for _, c := range clients {
			g.set(c, modestMax, size)
			stopped := g.stops(c)
			if !stopped {
				n++
			}
		}
		return n
	}
	small, large := admitted(modestMax), admitted(16<<20)
	if small != 3 || large != 1 {
		t.Errorf("%d small and %d large requests were admitted, want 3 and 1", small, large)
	}
}

func TestRequestThatOutgrowsItsAdmissionKeepsItsPosition(t *testing.T) {
	b := NewBudget(32 << 20)
	b.Account().Add(memory.Requests, 32<<20) // requests are admitted one at a time
	g, first, second := &b.gather, &socket{}, &socket{}
	for _, step := range []struct {
		name      string
		client    *socket
		has, size int
		wantStop  bool
	}{
		{"first request", first, 2 * gatherFree, 0, false},
		{"second request", second, 2 * gatherFree, 0, true},
		{"first request has grown", first, modestMax, 16 << 20, false},
		{"next request of the first client", first, 2 * gatherFree, 0, true},
		{"second request again", second, 2 * gatherFree, 0, false},
	} {
		time.Sleep(time.Millisecond) // positions are times
		g.set(step.client, step.has, step.size)
		stopped := g.stops(step.client)
		if stopped != step.wantStop {
			t.Fatalf("%s: stopped = %t, want %t", step.name, stopped, step.wantStop)
		}
	}
}
