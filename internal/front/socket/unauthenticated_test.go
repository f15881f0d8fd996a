package socket

import (
	"context"
	"net"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/fronttest/leaks"
	"trine/internal/util/memory"
)

// unproven is a hoard that treats a client whose first byte is 'u' as unauthenticated, with a request that never ends.
type unproven struct {
	hoard
	stranger bool
}

func (u *unproven) Feed(now core.Now, b []byte) error {
	if u.stranger = u.stranger || b[0] == 'u'; !u.stranger {
		return u.hoard.Feed(now, b)
	}
	u.w.(Thrifty).Stranger(true)
	u.has += len(b)
	u.w.Gathered(u.has, 2*hoardBytes)
	return nil
}

// besiege starts a server with a budget of four requests, and n unauthenticated clients that stop within a request.
func besiege(t *testing.T, n int) (*house, *gathering) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	budget := NewBudget(4 * hoardBytes)
	budget.Limit(1000)
	budget.gather.patience = time.Hour
	h := &house{closed: make(chan error, 200)}
	h.Server = Serve(l, Options{Name: "hoard", Budget: budget, Handshake: time.Hour, Open: func(w Wire) Conn {
		return &unproven{hoard: hoard{w: w, closed: h.closed}}
	}})
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		_ = h.Shutdown(ctx)
		leaks.None(t)
	})
	for i := range n {
		say(t, h.dial(t), "u"+string(make([]byte, gatherFree)))
		until(t, "the request is admitted or waits", func() bool {
			_, counted, waiting := budget.gather.now()
			return counted == i+1 && waiting == i
		})
	}
	return h, &budget.gather
}

func TestLoggedInClientDoesNotWaitForUnauthenticatedRequests(t *testing.T) {
	h, g := besiege(t, 4*hoardBytes/gatherFree-1)
	if g.b.Short() {
		t.Errorf("unauthenticated clients use %d of the budget's %d bytes", g.b.Used(), g.b.Max())
	}
	g.b.Account().Add(memory.Replication, hoardBytes) // the request no longer fits beside the unauthenticated one
	c := h.dial(t)
	go c.Write(make([]byte, hoardBytes)) // ends with the connection
	hear(t, c, "k")
}

func TestEvictedClientStopsWaitingForMemory(t *testing.T) {
	const places = 4 * hoardBytes / gatherFree
	h, g := besiege(t, places)
	p := &g.b.places
	p.mu.Lock()
	second := p.fresh.Front().Next() // the first is being read, and would notice its closed socket
	second.Value.(*socket).began = time.Now().Add(-silentMax)
	p.fresh.MoveToFront(second)
	p.mu.Unlock()
	h.dial(t)
	until(t, "the evicted client has left the line", func() bool {
		_, counted, _ := g.now()
		return counted == places-1
	})
}
