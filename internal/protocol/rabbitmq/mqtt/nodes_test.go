package mqtt

import (
	"context"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/settings"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// laggingNode is a server whose metadata can be made stale.
type laggingNode struct {
	skipped atomic.Int64 // nanoseconds by which the server's clock is ahead

	*fronttest.Broker
	t         *testing.T
	server    *Server
	address   string
	simulated bool
	rules     sync.Map // of core.LocalRules, by stream ID

	stale     atomic.Bool
	syncFails atomic.Bool
	syncs     sync.RWMutex // locked while synchronizations must wait
}

type laggingCluster struct {
	front.Cluster
	n *laggingNode
}

func (n *laggingNode) Cluster() front.Cluster { return laggingCluster{n.Broker.Cluster(), n} }

func (c laggingCluster) Current() bool { return !c.n.stale.Load() }

func (c laggingCluster) SyncFor(id core.StreamID, done func(error)) {
	go func() {
		c.n.syncs.RLock()
		defer c.n.syncs.RUnlock()
		c.Cluster.SyncFor(id, func(err error) {
			if c.n.syncFails.Load() {
				err = errInjected
			}
			done(err)
		})
	}()
}

var quiet = slog.New(slog.DiscardHandler)

func newLaggingNode(t *testing.T, options ...fronttest.Option) *laggingNode {
	n := &laggingNode{Broker: fronttest.New(options...), t: t}
	t.Cleanup(n.Close)
	systemClock := front.SystemClock()
	clock := func() core.Now {
		now, skipped := systemClock(), time.Duration(n.skipped.Load())
		now.Mono, now.Wall = now.Mono+core.Time(skipped), now.Wall+core.Stamp(skipped.Milliseconds())
		return now
	}
	n.server = New(model.NewBroker(n, model.Options{Gate: accounts{}, Log: quiet, Clock: clock}), n, settings.Default())
	t.Cleanup(n.server.Close)
	return n
}

// startLaggingNode starts a node with a real listener and the real clock.
func startLaggingNode(t *testing.T) *laggingNode {
	n := newLaggingNode(t, fronttest.RealTime())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	n.must(err)
	listener := socket.Serve(l, socket.Options{Name: "mqtt", Open: n.server.Open, Log: quiet})
	t.Cleanup(func() { listener.Shutdown(context.Background()) })
	n.address = l.Addr().String()
	return n
}

func (n *laggingNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *laggingNode) eventually(what string, holds func() bool) {
	n.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		if n.simulated {
			synctest.Wait() // otherwise, the order of goroutines decides how much time passes
		}
		if holds() {
			return
		} else if time.Now().After(deadline) {
			n.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// rawClient exchanges short MQTT 3.1.1 packets.
type rawClient struct {
	net.Conn
	n *laggingNode
}

func prefixed(s string) string { return string([]byte{0, byte(len(s))}) + s }

// connect starts a clean session with a keep-alive of 60 s.
func (n *laggingNode) connect(id string) *rawClient {
	n.t.Helper()
	conn, err := net.Dial("tcp", n.address)
	n.must(err)
	n.t.Cleanup(func() { conn.Close() })
	c := &rawClient{conn, n}
	c.send(0x10, prefixed("MQTT")+"\x04\xc2\x00\x3c"+prefixed(id)+prefixed("guest")+prefixed("guest"))
	c.expect("\x20\x02\x00\x00")
	return c
}

func (c *rawClient) send(kind byte, body string) {
	_, err := c.Write(append([]byte{kind, byte(len(body))}, body...))
	c.n.must(err)
}

func (c *rawClient) expect(want string) {
	c.n.t.Helper()
	got := make([]byte, len(want))
	_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		c.n.t.Fatalf("got %q and error %v, want %q", got, err, want)
	}
}

// addPeer registers another node with MQTT clients.
func (n *laggingNode) addPeer(info core.NodeInfo) session.Node {
	const node = 0xabc
	info.Peer = core.Peer{Node: 2, Incarnation: 7}
	n.SetNodes(append(n.Cluster().Nodes()[:1:1], info))
	n.must(n.server.change(n.t.Context(), func(tx *front.Tx) {
		tx.Apply(core.Change{Define: &core.Definition{Name: nodeStream(node), Policy: core.Single(core.FlushLazy),
			Owner: processOwner(info.Peer)}})
	}))
	return node
}

func (n *laggingNode) removePeer(node session.Node) {
	ctx, cancel := context.WithTimeout(n.t.Context(), 30*time.Second)
	defer cancel()
	n.must(front.AwaitDone(ctx, func(done func(error)) { n.Streams().Remove(nodeStream(node), 0, done) }))
}

func (n *laggingNode) hasEviction(o session.Owner) bool {
	_, ok := n.Cluster().Get(evictionKey(o))
	return ok
}

func TestStaleNodeAcknowledgesOnlyAfterSynchronizing(t *testing.T) {
	n := startLaggingNode(t)
	subscriber, publisher := n.connect("subscriber"), n.connect("publisher")
	n.stale.Store(true)
	n.syncs.Lock()
	release := sync.OnceFunc(n.syncs.Unlock)
	defer release()
	publisher.send(0x32, prefixed("a")+"\x00\x01first")
	publisher.send(0x30, prefixed("a")+"second")
	publisher.send(0xc0, "")
	publisher.expect("\xd0\x00") // PINGRESP, and no PUBACK before it

	subscriber.send(0x82, "\x00\x01"+prefixed("a")+"\x00")
	n.eventually("the binding", func() bool {
		r := &n.server.agent("/").relay
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.hasBinding("a")
	})
	release()
	subscriber.expect("\x90\x03\x00\x01\x00")
	publisher.expect("\x40\x02\x00\x01")
}

func TestQoS0SubscriptionWorksAfterTheNodeHasLostItsRelayQueue(t *testing.T) {
	n := startLaggingNode(t)
	subscribe := func() *rawClient {
		c := n.connect("subscriber")
		c.send(0x82, "\x00\x01"+prefixed("a")+"\x00")
		c.expect("\x90\x03\x00\x01\x00")
		return c
	}
	former := subscribe()
	n.Rejoin(true)
	if _, err := io.ReadAll(former); err != nil {
		t.Fatalf("the subscriber was not disconnected: %v", err)
	}
	subscriber := subscribe()
	n.connect("publisher").send(0x30, prefixed("a")+"body")
	subscriber.expect("\x30\x07" + prefixed("a") + "body")
}

func TestTakeoverDoesNotWaitForASuspendedNode(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.open("creates the registry")
		old := session.Owner{Node: n.addPeer(core.NodeInfo{Suspended: true}), Conn: 9}
		_, err := n.server.askRegistry(t.Context(), &session.Request{Op: session.Connect, Key: session.KeyOf("/", "device"), Owner: old})
		n.must(err)

		if took := timed(func() { n.open("device", v311, cleanSession) }); took >= peerTimeout || !n.hasEviction(old) {
			t.Fatalf("the takeover took %v; eviction stored: %v", took, n.hasEviction(old))
		}
		n.removePeer(old.Node)
		n.eventually("the deletion of the eviction", func() bool { return !n.hasEviction(old) })
	})
}

func TestStoredEvictionClosesItsConnection(t *testing.T) {
	n := startLaggingNode(t)
	evicted := n.connect("evicted")
	owner := session.Owner{Node: n.server.self(), Conn: n.server.connections()[0].wire.Info().ID}
	other := n.connect("other")
	n.must(n.server.writeEviction(t.Context(), evictionKey(owner), []byte("142")))
	if _, err := evicted.Read(make([]byte, 1)); err != io.EOF {
		t.Fatalf("got %v, want EOF", err)
	}
	n.eventually("the deletion of the eviction", func() bool { return !n.hasEviction(owner) })
	other.send(0xc0, "")
	other.expect("\xd0\x00")
}

func TestDepartureOfAnotherNodeLocksNoConnection(t *testing.T) {
	n := startLaggingNode(t)
	n.connect("device")
	peer, w := n.addPeer(core.NodeInfo{Alive: true}), n.server.connections()[0].wire
	w.Lock()
	defer w.Unlock()
	n.removePeer(peer)
}

func TestKeepAliveAllowsForAPauseOfTheNode(t *testing.T) {
	n := startLaggingNode(t)
	n.connect("device")
	c := n.server.connections()[0]
	c.wire.Lock()
	defer c.wire.Unlock()
	next := c.Tick(core.Now{Mono: c.heardAt + c.keepAlive*3/2 + 5*core.Second})
	if c.stage != connected {
		t.Fatal("the connection was closed before its socket was read")
	}
	if c.Tick(core.Now{Mono: next + core.Second}); c.stage != closing {
		t.Errorf("the connection is still open, want %v", wire.KeepAliveTimeout)
	}
}
