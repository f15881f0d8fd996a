package stream

import (
	"bytes"
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/service/auth"
)

func TestHandshakeWorksByteByByte(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial()
	for _, w := range []wire.Writer{command(wire.PeerProperties).Properties(properties("connection_name", "orders")),
		command(wire.SaslHandshake), plainLogin("guest", "guest"),
		wire.Begin(nil, wire.Tune|wire.Response).Uint32(1 << 30).Uint32(30), command(wire.Open).Text("/")} {
		for _, b := range w.End() {
			c.write([]byte{b})
		}
	}
	equal(t, "version", c.result(wire.PeerProperties, wire.OK).Properties().Get("version"), "4.3.0")
	equal(t, "mechanisms", c.result(wire.SaslHandshake, wire.OK).Texts(), []string{"PLAIN", "AMQPLAIN", "ANONYMOUS"})
	c.result(wire.SaslAuthenticate, wire.OK)
	tune := c.expect(wire.Tune)
	equal(t, "proposed limits", []uint32{tune.Uint32(), tune.Uint32()}, []uint32{1 << 20, 60})
	open := c.result(wire.Open, wire.OK).Properties()
	equal(t, "address", open.Get("advertised_host")+":"+open.Get("advertised_port"), n.listener.Addr().String())
	info := n.server.broker.Connections()[0]
	equal(t, "listing", []any{info.FrameMax, info.HeartbeatS, info.Properties["connection_name"]}, []any{1 << 20, 30, "orders"})

	c.call(wire.OK, command(wire.Close).Code(wire.OK).Text("bye"))
	c.expectEnd()
}

func TestHandshakeIsRefused(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(*node, *client){
		"wrong password": func(_ *node, c *client) {
			c.send(plainLogin("guest", "wrong"), plainLogin("guest", "guest"))
			c.result(wire.SaslAuthenticate, wire.AuthenticationFailure)
			c.expectEnd()
		},
		"unknown mechanism": func(_ *node, c *client) {
			c.call(wire.MechanismNotSupported, command(wire.SaslAuthenticate).Text("EXTERNAL").Bytes(nil))
			c.expectEnd()
		},
		"no login": func(_ *node, c *client) {
			c.send(command(wire.Open).Text("/"))
			c.expectClose(wire.UnknownFrame)
		},
		"command before Open": func(_ *node, c *client) {
			c.login("guest", 0, 0)
			c.send(command(wire.Metadata).Count(0))
			c.expectClose(wire.UnknownFrame)
		},
		"large frame before Open": func(_ *node, c *client) {
			c.write([]byte{0, 0, 0x20, 1})
			c.expectClose(wire.FrameTooLarge)
		},
		"unknown virtual host": func(_ *node, c *client) {
			c.login("guest", 0, 0)
			c.call(wire.VirtualHostAccessFailure, command(wire.Open).Text("other"))
			equal(c.t, "reason", c.expectClose(wire.VirtualHostAccessFailure), "vhost other not found")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startNode(t)
			run(n, n.dial())
		})
	}
}

func TestInvalidFrameClosesOnlyItsConnection(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	other := n.connect("s")
	for _, bad := range []struct {
		frame []byte
		code  wire.Code
	}{
		{[]byte{0xff, 0xff, 0xff, 0xff}, wire.FrameTooLarge},
		{[]byte{0, 0x10, 0, 1}, wire.FrameTooLarge},
		{[]byte{0, 0, 0, 0}, wire.UnknownFrame},
		{command(99).End(), wire.UnknownFrame},
		{command(wire.Open).Text("/").End(), wire.UnknownFrame},
		{command(wire.Metadata).Count(1 << 30).End(), wire.UnknownFrame},
		{publish(0, 0, "valid").Uint64(1).Count(100).End(), wire.UnknownFrame},
	} {
		c := n.connect()
		c.call(wire.OK, declarePublisher(0, "", "s"))
		c.write(bad.frame)
		c.expectClose(bad.code)
	}
	equal(t, "stored messages", other.resolve("s", next), 0)
	equal(t, "counted errors", n.server.Errors(wire.FrameTooLarge), 2)
}

// manualConn is an open connection whose clock the test advances.
type manualConn struct {
	*socket.Socketless
	conn socket.Conn
	now  atomic.Int64
}

func newManualConn(t *testing.T, n *node, heartbeat uint32) *manualConn {
	m := &manualConn{}
	m.Socketless = socket.NewSocketless(loopback, func() core.Now { return core.Now{Mono: core.Time(m.now.Load())} })
	m.conn = n.server.open(m.Socketless)
	t.Cleanup(func() { m.Close(m.conn) })
	m.advance(core.Second)
	m.Feed(m.conn, handshake(heartbeat))
	m.advance(0)
	return m
}

// advance moves the clock, and returns the output since the last call, or an error if the connection had ended before.
func (m *manualConn) advance(d core.Time) ([]byte, error) {
	m.Lock()
	m.TickAt(core.Time(m.now.Add(int64(d))))
	m.Unlock()
	return m.Await(context.Background(), m.conn, nil)
}

func TestSilentClientIsDisconnected(t *testing.T) {
	t.Parallel()
	m := newManualConn(t, newNode(t), 10)
	heartbeat := wire.Begin(nil, wire.Heartbeat).End()
	for i := range 8 {
		if out, err := m.advance(5 * core.Second); err != nil || !bytes.Equal(out, heartbeat) {
			t.Fatalf("after %d s: got %x (%v), want a heartbeat", 5*i+5, out, err)
		}
		if i == 3 {
			m.Feed(m.conn, heartbeat)
		}
	}
	m.advance(core.Second)
	if _, err := m.advance(0); err == nil || !strings.Contains(err.Error(), "missed heartbeats") {
		t.Errorf("got %v, want missed heartbeats", err)
	}
}

func TestUnansweredConsumerUpdateActivatesTheNextConsumer(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	successor, silent := n.connect("s"), newManualConn(t, n, 0)
	request := subscribe(0, "s", first, 1, "single-active-consumer", "true", "name", "app")
	silent.Feed(silent.conn, request.End())
	n.eventually("the first consumer is active", func() bool { return !n.server.broker.Consumers()[0].Inactive })
	successor.call(wire.OK, request)
	silent.advance(updateTimeout - core.Second)
	equal(t, "consumers", len(n.server.broker.Consumers()), 2)
	silent.advance(core.Second)
	successor.expectUpdate(1)
}

// The Java client does not reconnect after a Close frame.
func TestShutdownConfirmsMessagesAndSendsNoClose(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.connect("s")
	c.call(wire.OK, declarePublisher(0, "", "s"))
	resume := n.stall()
	c.send(publish(0, 1, "pending"))
	n.eventually("the message is pending", func() bool { return n.server.unconfirmed.Load() > 0 })
	go n.listener.Shutdown(context.Background())
	n.eventually("the connection is closing", func() bool { return len(n.server.broker.Connections()) == 0 })
	resume()
	c.expectConfirms(1, 1)
	c.expectEnd()
}

func TestReauthenticationKeepsUserAndMechanism(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for name, c := range map[string]struct {
		login   string
		request wire.Writer
		want    wire.Code
	}{
		"new token":         {"eyJh.app.1h", plainLogin("", "eyJh.app.2h"), wire.OK},
		"invalid token":     {"eyJh.app.1h", plainLogin("", "eyJh.app.invalid"), wire.AuthenticationFailure},
		"other's token":     {"eyJh.app.1h", plainLogin("", "eyJh.other.1h"), wire.CannotChangeUsername},
		"same password":     {"guest", plainLogin("guest", "guest"), wire.OK},
		"wrong password":    {"guest", plainLogin("guest", "wrong"), wire.AuthenticationFailure},
		"another user":      {"guest", plainLogin("other", "guest"), wire.CannotChangeUsername},
		"another mechanism": {"guest", command(wire.SaslAuthenticate).Text("ANONYMOUS").Bytes(nil), wire.CannotChangeMechanism},
	} {
		client := n.dial()
		client.login(c.login, 0, 0)
		client.call(wire.OK, command(wire.Open).Text("/"))
		client.send(c.request, command(wire.Create).Text(name).Count(0))
		defer t.Run(name, func(t *testing.T) { // refusals are delayed, so send all requests first
			client.t = t
			if client.result(wire.SaslAuthenticate, c.want); c.want == wire.OK {
				client.result(wire.Create, wire.OK)
			} else {
				client.expectEnd()
			}
		})
	}
}

func TestConnectionEndsWithItsLatestToken(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial()
	c.login("eyJh.app.1h", 0, 0)
	c.call(wire.OK, command(wire.Open).Text("/"))
	c.call(wire.OK, plainLogin("", "eyJh.app.20ms"))
	c.expectEnd()
}

func TestCommandsRequirePermissions(t *testing.T) {
	t.Parallel()
	for op, requests := range map[auth.Op][]wire.Writer{
		auth.Create: {command(wire.Create).Text("new").Count(0), command(wire.Delete).Text("s"),
			createSuperStream("new", "new-0"), command(wire.DeleteSuperStream).Text("super")},
		auth.Write: {declarePublisher(0, "", "s"), createSuperStream("new", "new-0")},
		auth.Read: {subscribe(0, "s", first, 1), subscribe(0, "missing", first, 1), command(wire.QueryOffset).Text("r").Text("s"),
			command(wire.QueryPublisherSequence).Text("r").Text("s"), command(wire.StreamStats).Text("s"),
			withSpec(command(wire.ResolveOffsetSpec).Text("s"), first), createSuperStream("new", "new-0")},
	} {
		n := startNode(t)
		c := n.connect("s")
		c.call(wire.OK, createSuperStream("super", "super-0"))
		n.gate.deny(op)
		c.send(storeOffset("r", "s", 5))
		for _, request := range requests {
			c.call(wire.AccessRefused, request)
		}
		equal(t, "streams", len(n.server.broker.View().Queues("/")), 2)
		if n.gate.denied.Clear(); op == auth.Read {
			c.call(wire.NoOffset, command(wire.QueryOffset).Text("r").Text("s"))
		}
	}
}

func TestRevokedPermissionEndsPublishersAndSubscriptions(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	consumer, plain, named := n.connect("s"), n.connect(), n.connect()
	consumer.call(wire.OK, subscribe(0, "s", next, 10))
	plain.call(wire.OK, declarePublisher(0, "", "s"))
	named.call(wire.OK, declarePublisher(0, "named", "s"))
	n.gate.deny(auth.Write)
	for _, c := range []*client{plain, named} {
		c.expectUnavailable("s")
		c.send(publish(0, 1, "refused"))
		c.expectError(1, wire.PublisherDoesNotExist)
	}
	equal(t, "stored messages", consumer.resolve("s", next), 0)
	n.gate.deny(auth.Read)
	consumer.expectUnavailable("s")
}

func TestMetadataNamesOnlyUsableNodes(t *testing.T) {
	t.Parallel()
	n := startNode(t, fronttest.Nodes(3))
	c := n.connect("s")
	n.core.Cluster().Move(n.server.broker.View().Queue("/", "s").Stream.Name, []core.NodeID{1, 2, 3}, func(error) {})
	healthy := n.core.Cluster().Nodes()
	// lookup returns the hosts of the leader and the replicas, as node 2 sees them.
	lookup := func(change func(leader *core.NodeInfo)) (hosts []string) {
		nodes := append([]core.NodeInfo(nil), healthy...)
		for i, host := range []string{"one", "two", "three"} {
			nodes[i].Self, nodes[i].Addresses = i == 1, map[string]string{AddressName: host + ":5552"}
		}
		change(&nodes[0])
		n.core.SetNodes(nodes)
		n.core.Idle()
		c.send(command(wire.Metadata).Texts([]string{"missing", "s"}))
		f, brokers := c.expect(wire.Metadata|wire.Response), map[uint16]string{}
		f.Uint32()
		for range f.Uint32() {
			reference := f.Uint16()
			brokers[reference] = f.Text()
			equal(t, "port", f.Uint32(), 5552)
		}
		equal(t, "missing stream", []any{f.Uint32(), f.Text(), f.Uint16(), f.Uint16(), f.Uint32()},
			[]any{uint32(2), "missing", uint16(wire.StreamDoesNotExist), uint16(0xffff), uint32(0)})
		equal(t, "stream", []any{f.Text(), wire.Code(f.Uint16())}, []any{"s", wire.OK})
		hosts = append(hosts, brokers[f.Uint16()])
		for range f.Uint32() {
			hosts = append(hosts, brokers[f.Uint16()])
		}
		return hosts
	}
	equal(t, "healthy cluster", lookup(func(*core.NodeInfo) {}), []string{"one", "two", "three"})
	for name, change := range map[string]func(*core.NodeInfo){
		"suspected leader":   func(n *core.NodeInfo) { n.Doubted = true },
		"stopped leader":     func(n *core.NodeInfo) { n.Gone = true },
		"stopping leader":    func(n *core.NodeInfo) { n.Leaving = true },
		"no listener":        func(n *core.NodeInfo) { n.Addresses = nil },
		"no advertised host": func(n *core.NodeInfo) { n.Addresses[AddressName] = ":5552" },
	} {
		equal(t, name, lookup(change), []string{"two", "three"})
	}
}

func TestRequestsWaitWhileResponsesAreUnread(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.connect().call(wire.OK, createSuperStream("super", numbered(50, 250)...))
	m := newManualConn(t, n, 0)
	const requests = 1000
	m.Feed(m.conn, bytes.Repeat(command(wire.Partitions).Text("super").End(), requests))
	for received := 0; received < requests; {
		for range 10 { // the client reads nothing meanwhile
			n.core.Idle()
			m.Lock()
			m.conn.Tick(m.Now())
			m.Unlock()
		}
		out, _ := m.advance(0)
		if len(out) == 0 || len(out) > unsentBytesMax+1<<20 {
			t.Fatalf("%d bytes were waiting after %d responses", len(out), received)
		}
		for ; len(out) > 0; received++ {
			_, out, _ = wire.Cut(out, len(out))
		}
	}
}
