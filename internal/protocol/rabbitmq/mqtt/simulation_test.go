package mqtt

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	codec "trine/internal/core/wire"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/service/auth"
)

// errInjected is a failure that is not retried.
var errInjected = core.Fail("test", core.Invalid, "injected by the test")

// simulate runs a test on the fake clock of package synctest. Its node has no listener; use open.
//
// The helpers that send, receive, poll or inject a failure call synctest.Wait, so that no step of a test races with the
// background work of an earlier one. To pipeline packets, pass them to one call of send.
func simulate(t *testing.T, test func(t *testing.T, n *laggingNode)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))) // where the broker's clock starts
		n := newLaggingNode(t)
		n.simulated = true
		go func() { // fronttest.RealTime would tick 500 times as often
			for ticks := time.Tick(time.Second); ; {
				select {
				case <-ticks:
					n.Advance(time.Second)
				case <-t.Context().Done():
					return
				}
			}
		}()
		synctest.Wait()
		test(t, n)
	})
}

// pass advances the fake clock, and waits for everything that is then due.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// expect compares the default formats of two values.
func (n *laggingNode) expect(what string, got, want any) {
	n.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		n.t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// timed returns how long do takes.
func timed(do func()) time.Duration {
	began := time.Now()
	do()
	synctest.Wait()
	return time.Since(began)
}

// accounts admits guest, and knows the users "disabled" and "blocked".
type accounts struct{ acl.Guest }

func (accounts) MayEnter(p auth.Principal, _ string) bool { return p.User != "recreated" }

func (a accounts) Account(name string) (auth.Account, bool) {
	if name == "disabled" || name == "blocked" || name == "recreated" {
		return auth.Account{Disabled: name == "disabled"}, true
	}
	return a.Guest.Account(name)
}

func (accounts) Blocked(_, user string) bool { return user == "blocked" }

// memoryConn is the client's side of a connection without a socket.
type memoryConn struct {
	wire     *socket.Socketless
	peer     *conn
	received chan []byte
	unread   []byte
	Close    func()
}

func (n *laggingNode) dial() *memoryConn {
	address := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	w := socket.NewSocketless(socket.Info{ID: socket.NextID(), Local: address, Remote: address}, n.server.clock)
	ctx, cancel := context.WithCancel(n.t.Context())
	c := &memoryConn{wire: w, peer: n.server.Open(w).(*conn), received: make(chan []byte, 1024), Close: cancel}
	go func() {
		defer close(c.received)
		defer w.Close(c.peer)
		for {
			if b, err := w.Await(ctx, undrained{c.peer}, nil); err != nil {
				return
			} else if len(b) > 0 {
				c.reportDrained()
				c.received <- b
			}
		}
	}()
	return c
}

// undrained ignores the call of Drained that Socketless makes after every Wake. A replay that waits for the client would
// answer it with another Wake, and never become idle.
type undrained struct{ socket.Conn }

func (undrained) Drained(core.Now) {}

// reportDrained calls Drained after a write, as a socket does.
func (c *memoryConn) reportDrained() {
	c.wire.Lock()
	defer c.wire.Unlock()
	if c.peer.stage != closing {
		c.peer.Drained(c.wire.Now())
	}
}

func (c *memoryConn) send(b []byte) {
	synctest.Wait()
	c.wire.Feed(c.peer, b)
}

func (c *memoryConn) Read(b []byte) (int, error) {
	if len(c.unread) == 0 {
		select {
		case c.unread = <-c.received:
		case <-time.After(2 * requestTimeout):
			return 0, os.ErrDeadlineExceeded
		}
	}
	if len(c.unread) == 0 {
		return 0, io.EOF
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// intercept passes each request for the registry to a function, which returns an *Answer, an error, or nil to let the
// registry answer. The result returns the requests since its last call.
func (n *laggingNode) intercept(reply func(*session.Request) any) (requests func() []*session.Request) {
	synctest.Wait()
	var mu sync.Mutex
	var seen []*session.Request
	answer := n.server.assemble(func(stream *core.Stream, body []byte, done func([]byte, error)) {
		mu.Lock()
		defer mu.Unlock()
		r := &session.Request{}
		_ = codec.Decode(body, r.Fields)
		switch seen = append(seen, r); a := reply(r).(type) {
		case *session.Answer:
			done(codec.Append(nil, a.Fields), nil)
		case error:
			done(nil, a)
		default:
			n.server.answerRegistry(stream, body, done)
		}
	})
	for _, name := range registryStreams {
		n.OnAsk(name, answer)
	}
	return func() (all []*session.Request) {
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		all, seen = seen, nil
		return all
	}
}

// observe is intercept without any effect on the answers.
func (n *laggingNode) observe() (requests func() []*session.Request) {
	return n.intercept(func(*session.Request) any { return nil })
}

// Fail is like fronttest.Broker.Fail, but does not affect the background work of earlier steps.
func (n *laggingNode) Fail(judge func(verb, name string) error) {
	synctest.Wait()
	n.Broker.Fail(judge)
}

// failVerb makes the n-th call of a verb (see fronttest.Broker.Fail) fail with errInjected.
func (n *laggingNode) failVerb(verb string, nth int) {
	n.Fail(func(v, _ string) error {
		if nth -= count(v == verb); v == verb && nth == 0 {
			return errInjected
		}
		return nil
	})
}

func (n *laggingNode) queue(clientID string) *model.Queue {
	return n.server.view.Queue("/", queueName(clientID))
}

func (n *laggingNode) put(changes ...core.Change) {
	n.t.Helper()
	n.must(n.server.change(n.t.Context(), func(tx *front.Tx) { tx.Apply(changes...) }))
	synctest.Wait()
}

func (n *laggingNode) changeNode(change func(*core.NodeInfo)) {
	synctest.Wait()
	nodes := n.Cluster().Nodes()
	change(&nodes[0])
	n.SetNodes(nodes)
	pass(time.Second)
}
