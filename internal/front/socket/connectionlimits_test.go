package socket

import (
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// lines is a log.
type lines struct {
	mu  sync.Mutex
	all strings.Builder
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.Write(b)
}

func (l *lines) count(what string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.all.String(), what)
}

// crowded serves with four places, two of them for clients that have not logged in.
func crowded(t *testing.T) (*house, *Budget, *lines) {
	b, log := NewBudget(NodeBytesMax), &lines{}
	b.Limit(4)
	return serve(t, Options{Budget: b, Log: slog.New(slog.NewTextHandler(log, nil))}), b, log
}

func refused(t *testing.T, c net.Conn) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
	if n, err := c.Read(make([]byte, 1)); n > 0 || err == nil || err == error(nil) {
		t.Fatalf("it was let in: %d bytes, %v", n, err)
	} else if e, ok := err.(net.Error); ok && e.Timeout() {
		t.Fatal("it is neither refused nor served")
	}
}

func TestNoMoreClientsAreLetInThanThereArePlaces(t *testing.T) {
	h, _, log := crowded(t)
	var in []net.Conn
	for range 4 {
		c := h.dial(t)
		say(t, c, "x") // it is ready with its first word
		hear(t, c, "x")
		in = append(in, c)
	}
	for range 20 {
		refused(t, h.dial(t))
	}
	if n := log.count("connections refused"); n != 1 {
		t.Errorf("the log says so %d times", n)
	}
	for _, c := range in { // they are served on
		say(t, c, "y")
		hear(t, c, "y")
	}
	in[0].Close()
	until(t, "there is a place again", func() bool {
		c := h.dial(t)
		defer c.Close()
		_, _ = c.Write([]byte("z"))
		_ = c.SetReadDeadline(time.Now().Add(time.Second))
		_, err := io.ReadFull(c, make([]byte, 1))
		return err == nil
	})
}

func TestSilentClientsGiveWayToNewOnes(t *testing.T) {
	h, b, _ := crowded(t)
	silent := []net.Conn{h.dial(t), h.dial(t)}
	opened := []*socket{(<-h.conns).w.(*socket), (<-h.conns).w.(*socket)}
	refused(t, h.dial(t)) // they may still speak
	for _, s := range opened {
		s.Lock()
		b.places.mu.Lock()
		s.began = time.Now().Add(-silentMax)
		b.places.mu.Unlock()
		s.Unlock()
	}
	c := h.dial(t)
	say(t, c, "x")
	hear(t, c, "x")
	refused(t, silent[0])
}

func TestClientsThatConnectAtOnceWaitForEarlierLogins(t *testing.T) {
	b := NewBudget(2 * gatherFree) // memory for two connections before their login
	b.Limit(100)
	h := serve(t, Options{Budget: b})
	var clients []net.Conn
	for range 10 {
		clients = append(clients, h.dial(t))
	}
	time.Sleep(100 * time.Millisecond) // the listener reaches the limit
	b.places.mu.Lock()
	fresh := b.places.fresh.Len()
	b.places.mu.Unlock()
	if fresh > 2 {
		t.Errorf("%d connections are served before their login, want at most 2", fresh)
	}
	for _, c := range clients {
		say(t, c, "x")
		hear(t, c, "x")
	}
}

func TestLoginThatWaitsForTheNodeKeepsItsPlace(t *testing.T) {
	b := NewBudget(NodeBytesMax)
	b.Limit(2)
	h := serve(t, Options{Budget: b, Handshake: time.Hour, Log: slog.New(slog.DiscardHandler)})
	waiting := h.dial(t)
	s := (<-h.conns).w.(*socket)
	s.Lock()
	s.Hold(true)
	s.Unlock()
	b.places.mu.Lock()
	s.began = time.Now().Add(-silentMax)
	b.places.mu.Unlock()
	refused(t, h.dial(t))
	s.Lock()
	s.Hold(false)
	s.Unlock()
	say(t, waiting, "x")
	hear(t, waiting, "x")
}
