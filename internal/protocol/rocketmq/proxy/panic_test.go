package proxy

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/node"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/util/panics"
)

func containPanics(t *testing.T) {
	panics.Contain(true)
	t.Cleanup(func() { panics.Contain(false) })
}

// countedWork counts the calls of Begin that End has not followed. While there is one, requests wake no event loop.
type countedWork struct{ open atomic.Int32 }

func (w *countedWork) Begin()            { w.open.Add(1) }
func (w *countedWork) End(func()) bool   { w.open.Add(-1); return false }
func (w *countedWork) Later(func()) bool { return false }

// faultyConn is a handler that panics after it has written a part of a response, and again when it is closed.
type faultyConn struct {
	socket.Conn
	wire socket.Wire
}

func (c faultyConn) Feed(core.Now, []byte) error {
	c.wire.Out().B = append(c.wire.Out().B, "half a fra"...)
	panic("planted in Feed")
}

func (c faultyConn) Closed(now core.Now, err error) {
	c.Conn.Closed(now, err)
	panic("planted in Closed")
}

// session returns the current session of a client.
func (c *calls) session() *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	for who, client := range c.clients {
		if who.id == c.id {
			return client.remote()
		}
	}
	c.t.Fatalf("client %s is not known", c.id)
	return nil
}

func TestPanicInAHandlerEndsOnlyItsSession(t *testing.T) {
	containPanics(t)
	work := &countedWork{}
	s := serve(t, Options{Work: work})
	s.makeTopic("orders", "NORMAL", 1)
	victim, other := s.dial("victim"), s.dial("other")
	victim.send(message("orders", "1", "before"))
	other.send(message("orders", "2", "before"))
	faulty, healthy, before := victim.session(), other.session(), panics.Count()
	faulty.Lock()
	faulty.conn = faultyConn{faulty.conn, faulty}
	faulty.Unlock()

	a, err := victim.SendMessage(victim.ctx, &v2.SendMessageRequest{Messages: []*v2.Message{message("orders", "3", "fails")}})
	if err == nil && a.Status.Code == v2.Code_OK {
		t.Error("the call succeeded although its handler panicked")
	}
	if open := work.open.Load(); open != 0 {
		t.Fatalf("%d calls of Work.Begin were not followed by Work.End", open)
	}
	other.send(message("orders", "4", "after"))
	victim.send(message("orders", "5", "after"))
	if victim.session() == faulty || other.session() != healthy || panics.Count() == before {
		t.Error("want a new session for the victim only, and a counted panic")
	}
}

// plantedWork is the work of a real node. Each call's goroutine finds a panic in the event loop, once that is armed.
type plantedWork struct {
	node.Work
	n     *node.Node
	armed atomic.Bool
}

func (w *plantedWork) Begin() {
	if w.Work.Begin(); w.armed.Load() {
		w.n.Cluster().Sync(func(error) { panic("planted in the event loop") })
	}
}

func TestPanicInAnEventLoopEndsTheProcess(t *testing.T) {
	const childDir = "PROXY_TEST_BROKEN_CORE"
	if dir := os.Getenv(childDir); dir != "" {
		containPanics(t)
		n, err := node.Start(t.Context(), node.Config{Node: 1, Dir: dir, Listen: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		work := &plantedWork{Work: n.Work(), n: n}
		s := serve(t, Options{Work: work})
		s.makeTopic("orders", "NORMAL", 1)
		c := s.dial("client")
		c.send(message("orders", "1", "before"))
		synced := make(chan error)
		n.Cluster().Sync(func(err error) { synced <- err })
		<-synced
		work.armed.Store(true)
		ctx, cancel := context.WithTimeout(c.ctx, 30*time.Second)
		defer cancel()
		_, err = c.SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{message("orders", "2", "fails")}})
		t.Logf("the call returned %v", err)
		os.Exit(0)
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), childDir+"="+t.TempDir())
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "panic: planted in the event loop") {
		t.Errorf("the process ended with %v, want the panic:\n%s", err, out)
	}
}

func (*countedWork) Interruptions() uint32 { return 0 }

func (*countedWork) AwaitMetadata(<-chan struct{}) bool { return false }
