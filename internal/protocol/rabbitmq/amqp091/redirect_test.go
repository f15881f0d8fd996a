package amqp091

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/wire"
)

// threeNodes returns the front end of node 1, with a classic and a quorum queue that it leads.
func threeNodes(t *testing.T) (*Front, *fronttest.Broker) {
	b := fronttest.New(fronttest.Nodes(3))
	t.Cleanup(b.Close)
	f := New(b, Options{Clock: b.Now, Log: slog.New(slog.DiscardHandler)})
	b.Idle()
	h := connect(f, b)
	for _, kind := range []string{"classic", "quorum"} {
		h.feed(wire.AppendMethod(nil, 1, &wire.QueueDeclare{Queue: kind, Durable: true,
			Arguments: wire.Table(nil).PutString("x-queue-type", kind)}))
	}
	return f, b
}

func connect(f *Front, b *fronttest.Broker) *hand {
	h := &hand{b: b, id: socket.NextID()}
	h.conn = f.Open(h)
	h.feed(hello())
	return h
}

// redirect does what the node does with each connection, and reports whether the client was stranded.
func (h *hand) redirect(r *front.Reach) bool {
	h.Lock()
	defer h.Unlock()
	c := h.conn.(*conn)
	stranded := c.Stranded(h.b.Now(), r)
	if stranded {
		c.Redirect(h.b.Now(), r)
	}
	return stranded
}

// closeReason returns the connection.close that the client has received, or nil.
func (h *hand) closeReason() *wire.ConnectionClose {
	for b := bytes.Clone(h.said()); len(b) > 0; {
		f, n, _ := wire.Cut(b, 1<<20)
		if m, _ := wire.ParseMethod(f.Payload); f.Type == wire.FrameMethod && m.ID() == wire.IDConnectionClose {
			return m.(*wire.ConnectionClose)
		}
		b = b[n:]
	}
	return nil
}

func TestOnlyUsersOfUnservedQueuesAreClosed(t *testing.T) {
	uses := map[string]func(queue string) []byte{
		"publish": func(queue string) []byte { return message091(nil, 1, "", queue, "m", false) },
		"consume": func(queue string) []byte { return wire.AppendMethod(nil, 1, &wire.BasicConsume{Queue: queue}) },
		"get":     func(queue string) []byte { return wire.AppendMethod(nil, 1, &wire.BasicGet{Queue: queue}) },
	}
	for name, use := range uses {
		for _, queues := range [][]string{{"classic"}, {"quorum"}, {"quorum", "classic"}} {
			f, b := threeNodes(t)
			h := connect(f, b)
			for _, q := range queues {
				h.feed(use(q))
			}
			if h.redirect(&front.Reach{Self: 1, Unreachable: []core.NodeID{2}}) {
				t.Errorf("%s %v: closed although node 2 leads none of them", name, queues)
			}
			h.redirect(&front.Reach{Self: 1, Isolated: true})
			switch got, want := h.closeReason(), slices.Contains(queues, "quorum"); {
			case (got != nil) != want:
				t.Errorf("%s %v: got %+v, want closed = %v", name, queues, got, want)
			case want && (got.Code != wire.ConnectionForced || !strings.Contains(got.Text, "connect to another node")):
				t.Errorf("%s %v: got %+v, want CONNECTION_FORCED with the remedy", name, queues, got)
			}
		}
	}
}

func TestUsersOfAQueueOnAnUnreachableNodeAreClosed(t *testing.T) {
	f, b := threeNodes(t)
	b.Cluster().Move("amqp/q/%2F/classic", []core.NodeID{2}, func(error) {})
	b.Idle()
	h := connect(f, b)
	h.feed(message091(nil, 1, "", "classic", "m", false))
	if h.redirect(&front.Reach{Self: 1, Unreachable: []core.NodeID{3}}) || !h.redirect(&front.Reach{Self: 1, Unreachable: []core.NodeID{2}}) {
		t.Error("the publisher must be closed if node 2 is unreachable, and not for node 3")
	}
}

func TestIdlePublishersSurviveACutBetweenTwoNodes(t *testing.T) {
	f, b := threeNodes(t)
	b.Cluster().Move("amqp/q/%2F/classic", []core.NodeID{2}, func(error) {})
	b.Idle()
	idle, owner := connect(f, b), connect(f, b)
	idle.feed(message091(nil, 1, "", "classic", "m", false))
	b.Advance(time.Minute)
	owner.feed(wire.AppendMethod(nil, 1, &wire.QueueDeclare{Exclusive: true}))
	owner.feed(message091(nil, 1, "", "classic", "m", false))
	cut := &front.Reach{Self: 1, Unreachable: []core.NodeID{2}}
	if idle.redirect(cut) {
		t.Error("closed a connection that published a minute ago")
	}
	if owner.redirect(cut) {
		t.Error("closed an idle connection that owns an exclusive queue")
	}
	if cut.Isolated = true; !idle.redirect(cut) || !owner.redirect(cut) {
		t.Error("an isolated node must close both")
	}
}

func TestClientThatKeepsReturningIsRefused(t *testing.T) {
	f, b := threeNodes(t)
	nodes := b.Cluster().Nodes()
	nodes[0].Doubted = true
	b.SetNodes(nodes)
	publisher := func() *hand {
		h := connect(f, b)
		if got := h.closeReason(); got != nil {
			t.Fatalf("refused: %+v", got)
		}
		h.feed(message091(nil, 1, "", "quorum", "m", false))
		return h
	}
	first := publisher()
	b.Advance(time.Second)
	isolated := &front.Reach{Self: 1, Isolated: true, Since: b.Now().Mono}
	first.redirect(isolated)
	publisher().redirect(isolated)
	for _, client := range []string{"another application on its host", "the publisher"} {
		b.Advance(300 * time.Millisecond)
		if got := connect(f, b).closeReason(); got == nil || got.Code != wire.ConnectionForced {
			t.Errorf("%s: got %+v, want CONNECTION_FORCED", client, got)
		}
	}
	b.Advance(400 * time.Millisecond)
	publisher()
}

func TestChannelThatWaitsForOtherNodesIsClosed(t *testing.T) {
	f, b := threeNodes(t)
	h, isolated := connect(f, b), &front.Reach{Self: 1, Isolated: true}
	h.Lock()
	h.conn.(*conn).channels[1].Await() // never answered
	h.Unlock()
	if h.redirect(isolated) {
		t.Error("closed as soon as it asked")
	}
	if b.Advance(time.Second); !h.redirect(isolated) {
		t.Error("still open after a second")
	}
}

func TestNewQueuesAvoidNodesThatAreDemotedOrUnreachable(t *testing.T) {
	f, b := threeNodes(t)
	nodes := b.Cluster().Nodes()
	nodes[0].Health = core.Health{Demoted: true, Unreachable: []core.NodeID{2}}
	b.SetNodes(nodes)
	connect(f, b).feed(wire.AppendMethod(nil, 1, &wire.QueueDeclare{Queue: "new", Durable: true}))
	if got := f.View().Queue("/", "new").Stream.Leader; got != 3 {
		t.Errorf("the queue is on node %d, want 3", got)
	}
}
