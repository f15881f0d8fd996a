package stream

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/stream/wire"
)

func TestIsolatedNodeClosesConnectionsAndRefusesNewOnes(t *testing.T) {
	n := newNode(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	conns, o := make(chan *conn, 10), n.server.ListenerOptions()
	o.Budget, o.Log, o.Handshake = n.budget, slog.New(slog.DiscardHandler), patience
	o.Open = func(w socket.Wire) socket.Conn {
		c := n.server.open(w)
		conns <- c.(*conn)
		return c
	}
	n.listener = socket.Serve(l, o)
	defer n.listener.Shutdown(context.Background())
	setNodes := func(isolated, peerStopped bool) {
		n.core.SetNodes([]core.NodeInfo{
			{Peer: core.Peer{Node: 1}, Alive: true, Voter: true, Self: true, Doubted: isolated},
			{Peer: core.Peer{Node: 2}, Alive: true, Voter: true, Gone: peerStopped},
			{Peer: core.Peer{Node: 3}, Alive: true, Voter: true}})
	}

	for _, quorumLost := range []bool{false, true} {
		publisher := n.connect()
		setNodes(true, false)
		c := <-conns
		c.locked(func() {
			c.ingest.unconfirmed++ // a message that cannot be committed
			c.Redirect(c.w.Now(), &front.Reach{Self: 1, Since: c.w.Now().Mono + 1, Isolated: true})
			c.ingest.unconfirmed--
			if c.stage != ended {
				t.Error("the redirected connection waits for confirmations")
			}
		})
		publisher.expectEnd()
		for range 3 {
			refused := n.dial()
			refused.login("guest", 0, 0)
			refused.call(wire.VirtualHostAccessFailure, command(wire.Open).Text("/"))
			if reason := refused.expectClose(wire.VirtualHostAccessFailure); !strings.Contains(reason, "connect to another node") {
				t.Errorf("refused with %q, want the remedy", reason)
			}
			<-conns
		}
		setNodes(quorumLost, quorumLost) // in both cases, no other node would do better
		n.connect()
		<-conns
	}
}
