package amqp091

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// call sends methods on channel 1, and returns the names of the methods that the client has received for them.
func (h *hand) call(t *testing.T, ms ...wire.Method) string {
	h.said()
	for _, m := range ms {
		h.feed(wire.AppendMethod(nil, 1, m))
	}
	return methods(t, h.said())
}

func TestOnlyConnectionsThatLostAQueueAreClosedAfterRejoining(t *testing.T) {
	for _, lose := range []bool{false, true} {
		f, b := threeNodes(t)
		owner, bystander := connect(f, b), connect(f, b)
		owner.call(t, &wire.QueueDeclare{Queue: "exclusive", Exclusive: true})
		bystander.call(t, &wire.BasicConsume{Queue: "classic"})
		b.Rejoin(lose)
		b.Idle()
		for name, h := range map[string]*hand{"owner": owner, "bystander": bystander} {
			if got := h.closeReason(); (got != nil) != (lose && h != bystander) || got != nil && got.Code != wire.ConnectionForced {
				t.Errorf("queues lost = %t: the %s received %+v", lose, name, got)
			}
		}
	}
}

func TestDeclarationClaimsAnExclusiveQueueOnlyFromASuspendedNode(t *testing.T) {
	f, b := threeNodes(t)
	labels, _ := json.Marshal(topology.Label{Exclusive: true, Kind: topology.Classic, Node: 2})
	name := topology.StreamName("/", "mine")
	b.Streams().Define(core.Definition{Name: name, Labels: labels, Policy: core.Single(core.FlushLazy), At: []core.NodeID{2},
		Queue: &core.QueueSettings{}, Owner: core.Owner{Node: 2, Incarnation: 2, Conn: 1}}, func(*core.Stream, error) {})
	declare := &wire.QueueDeclare{Queue: "mine", Exclusive: true}
	if got := connect(f, b).call(t, declare); !strings.Contains(got, "RESOURCE_LOCKED") {
		t.Errorf("while its owner is alive: got %s", got)
	}
	b.Suspend(2)
	if got := connect(f, b).call(t, declare); got != "QueueDeclareOk" || b.Streams().Lookup(name).Owner.Node != 1 {
		t.Errorf("while its owner is suspended: got %s, and the owner %+v", got, b.Streams().Lookup(name).Owner)
	}
}

func TestConnectionCountsAreRestoredAfterRejoining(t *testing.T) {
	f, b := threeNodes(t)
	limit := fronttest.Planned(b.Cluster(), func(tx *front.Tx) { topology.LimitHost(tx, "/", map[string]*int{topology.ConnectionsMax: new(9)}) })
	b.Cluster().Put(limit, func(core.Revision, error) {})
	connect(f, b)
	before, _ := b.Cluster().Get(topology.CountKey(1))
	b.Rejoin(true)
	b.Idle()
	if after, _ := b.Cluster().Get(topology.CountKey(1)); before.Value == nil || !bytes.Equal(after.Value, before.Value) {
		t.Errorf("counts are %s, but were %s", after.Value, before.Value)
	}
}

func TestCutOffNodeConfirmsOnlyWhatCurrentBindingsAllow(t *testing.T) {
	for _, c := range []struct{ bound, boundMeanwhile, before, after string }{
		{"classic", "", "Ack", ""},
		{"quorum", "", "", "Ack"},
		{"quorum", "classic", "", "Nack"},
	} {
		b := &heldSyncs{Broker: fronttest.New(fronttest.Nodes(3))}
		t.Cleanup(b.Close)
		f := New(b, Options{Clock: b.Now, Log: slog.New(slog.DiscardHandler)})
		b.Idle()
		h, other := connect(f, b.Broker), connect(f, b.Broker)
		for _, kind := range []string{"classic", "quorum"} {
			h.call(t, &wire.QueueDeclare{Queue: kind, Durable: true, Arguments: wire.Table(nil).PutString("x-queue-type", kind)})
		}
		h.call(t, &wire.ConfirmSelect{}, &wire.QueueBind{Queue: c.bound, Exchange: "amq.fanout"})
		b.SetCurrent(false)
		h.feed(message091(nil, 1, "amq.fanout", "", "m", false))
		before := methods(t, h.said())
		if c.boundMeanwhile != "" {
			other.call(t, &wire.QueueBind{Queue: c.boundMeanwhile, Exchange: "amq.fanout"})
		}
		for _, done := range b.waiting {
			done(nil)
		}
		if h.rest(); before != c.before || methods(t, h.said()) != c.after {
			t.Errorf("%+v: got %q before the synchronization, or another answer after it", c, before)
		}
	}
}

// laggingPeers is a broker whose changes hold on the other nodes only after a wait, which it counts.
type laggingPeers struct {
	front.Cluster
	confirmed core.Revision
	waits     int
}

type withLaggingPeers struct {
	*fronttest.Broker
	peers *laggingPeers
}

func (b withLaggingPeers) Cluster() front.Cluster { return b.peers }

func (l *laggingPeers) Confirmed() core.Revision { return l.confirmed }

func (l *laggingPeers) Confirm(done func(error)) {
	l.waits, l.confirmed = l.waits+1, l.Cluster.Confirmed()
	l.Cluster.Confirm(done)
}

func (l *laggingPeers) Put(changes []core.Change, done func(core.Revision, error)) {
	if !changes[0].NoWait {
		l.waits++
	}
	l.Cluster.Put(changes, done)
}

func TestResponseWaitsForEarlierChangesThatWereNotConfirmed(t *testing.T) {
	b := fronttest.New()
	t.Cleanup(b.Close)
	peers := &laggingPeers{Cluster: b.Cluster()}
	f := New(withLaggingPeers{b, peers}, Options{Clock: b.Now, Log: slog.New(slog.DiscardHandler)})
	b.Idle()
	h, other := connect(f, b), connect(f, b)
	bind := func(key string, noWait bool) wire.Method {
		return &wire.QueueBind{Queue: "q", Exchange: "amq.direct", RoutingKey: key, NoWait: noWait}
	}
	for i, step := range []struct {
		client *hand
		method wire.Method
		waits  int
	}{
		{h, &wire.QueueDeclare{Queue: "q", NoWait: true}, 0},
		{h, bind("a", true), 0},
		{h, &wire.QueueDeclare{Queue: "q", Passive: true}, 1},
		{other, bind("a", false), 0},
		{h, bind("b", true), 0},
		{other, bind("b", false), 1},
		{h, &wire.ExchangeDeclare{Exchange: "x", Type: "fanout", NoWait: true}, 0},
		{other, &wire.ExchangeDeclare{Exchange: "x", Type: "fanout"}, 1},
		{h, &wire.QueueDelete{Queue: "q", NoWait: true}, 0},
		{other, &wire.QueueDelete{Queue: "q"}, 1},
	} {
		peers.waits = 0
		if got := step.client.call(t, step.method); peers.waits != step.waits || strings.Contains(got, "Close") {
			t.Errorf("step %d: %d waits and the response %q, want %d waits", i, peers.waits, got, step.waits)
		}
	}
}

// withoutMajority is a cluster whose synchronizations never complete.
type withoutMajority struct{ front.Cluster }

func (withoutMajority) Sync(func(error)) {}

type cutOffBroker struct{ *fronttest.Broker }

func (b cutOffBroker) Cluster() front.Cluster { return withoutMajority{b.Broker.Cluster()} }

// The binding may have been removed through another node.
func TestCutOffNodeConfirmsAnExistingBindingOnlyForItsOwnQueue(t *testing.T) {
	for queue, confirmed := range map[string]bool{"classic": true, "quorum": false} {
		f, b := threeNodes(t)
		bind := &wire.QueueBind{Queue: queue, Exchange: "amq.fanout"}
		connect(f, b).call(t, bind)
		f = New(cutOffBroker{b}, Options{Clock: b.Now, Log: slog.New(slog.DiscardHandler)})
		b.Idle()
		b.SetCurrent(false)
		if got := connect(f, b).call(t, bind); (got != "") != confirmed || strings.Contains(got, "Close") {
			t.Errorf("binding of the %s queue: got %q", queue, got)
		}
	}
}

// The queue may have been deleted through another node.
func TestCutOffNodeConfirmsARedeclarationOnlyForItsOwnQueue(t *testing.T) {
	for queue, confirmed := range map[string]bool{"classic": true, "quorum": false} {
		_, b := threeNodes(t)
		f := New(cutOffBroker{b}, Options{Clock: b.Now, Log: slog.New(slog.DiscardHandler)})
		b.Idle()
		b.SetCurrent(false)
		declare := &wire.QueueDeclare{Queue: queue, Durable: true, Arguments: wire.Table(nil).PutString("x-queue-type", queue)}
		if got := connect(f, b).call(t, declare); (got != "") != confirmed || strings.Contains(got, "Close") {
			t.Errorf("declaration of the %s queue: got %q", queue, got)
		}
	}
}
