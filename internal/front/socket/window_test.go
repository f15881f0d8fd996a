package socket

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/fronttest/leaks"
)

// stored is a protocol whose requests have slowBytes, and are answered when store says so.
type stored struct {
	w     Wire
	has   int
	store *store
}

const slowBytes = 4 << 20

type store struct {
	sync.Mutex
	waits []Wire
}

func (s *stored) Feed(_ core.Now, b []byte) error {
	s.w.Ready()
	if s.has += len(b); s.has >= slowBytes {
		s.has -= slowBytes
		s.w.Owe(slowBytes)
		s.store.Lock()
		s.store.waits = append(s.store.waits, s.w)
		s.store.Unlock()
	}
	s.w.Gathered(s.has, slowBytes)
	return nil
}

func (s *stored) Tick(core.Now) core.Time { return 0 }
func (s *stored) Drained(core.Now)        {}
func (s *stored) Shut(core.Now)           { s.w.End(nil) }
func (s *stored) Closed(core.Now, error)  {}

// answer answers all that wait, and says how many they were.
func (s *store) answer() int {
	s.Lock()
	waits := s.waits
	s.waits = nil
	s.Unlock()
	for _, w := range waits {
		w.Lock()
		w.Owe(-slowBytes)
		w.Out().B = append(w.Out().B, 'k')
		w.Wake()
		w.Unlock()
	}
	return len(waits)
}

func (s *store) now() int {
	s.Lock()
	defer s.Unlock()
	return len(s.waits)
}

// TestACrowdOfLargeRequestsDoesNotOverrunItsDisk: of 60 clients that send 4 MiB each at the same moment, no
// more are read than the disk is known to store in time. Requests that nothing is heard of, since their
// stream has no leader, do not keep others out.
func TestACrowdOfLargeRequestsDoesNotOverrunItsDisk(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	budget, disk := NewBudget(NodeBytesMax), &store{}
	budget.gather.window.lost = time.Hour
	h := &house{}
	h.Server = Serve(l, Options{Name: "slow", Budget: budget, Open: func(w Wire) Conn {
		return &stored{w: w, store: disk}
	}})
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		_ = h.Shutdown(ctx)
		leaks.None(t)
	})
	const clients, first = 60, windowFirst / slowBytes
	for range clients {
		c := h.dial(t)
		go func() { _, _ = c.Write(make([]byte, slowBytes)) }() // ends with its connection at the latest
	}
	until(t, "the first are read", func() bool { return disk.now() == first })
	time.Sleep(50 * time.Millisecond)
	if n := disk.now(); n != first {
		t.Fatalf("%d requests are read before one is stored, should be %d", n, first)
	}
	budget.gather.mu.Lock()
	budget.gather.window.lost = 0
	budget.gather.mu.Unlock()
	done := 0
	until(t, "others come in beside those that hang", func() bool { return disk.now() > first })
	until(t, "all are answered", func() bool { done += disk.answer(); return done == clients })
}
