package mqtt

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/settings"
	"trine/internal/protocol/rabbitmq/mqtt/topictree"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/topology"
	amqp "trine/internal/protocol/rabbitmq/wire"
)

func subscriptionTo(filter string, qos uint8, id uint32) *subscription {
	return &subscription{Subscription: wire.Subscription{Filter: filter, QoS: qos}, id: id}
}

func TestSubscriptionIsStoredInItsBinding(t *testing.T) {
	s := &Server{settings: settings.Default()}
	for _, want := range []*subscription{subscriptionTo("a/+/b", 0, 0), subscriptionTo(strings.Repeat("long/", 60), 1, 0),
		{Subscription: wire.Subscription{Filter: "a.b/#", QoS: 2, NoLocal: true, RetainAsPublished: true, RetainHandling: 2}, id: 9}} {
		b := topology.BindingDoc{Source: "amq.topic"}
		b.Key, b.Arguments = want.binding()
		_, hasID := b.MQTTOptions().Get("id")
		if got, ok := s.subscriptionOf(&b); !ok || got != *want || hasID != (want.id != 0) {
			t.Errorf("got %+v from the options %v, want %+v", got, b.MQTTOptions(), want)
		}
	}
	if got, ok := s.subscriptionOf(&topology.BindingDoc{Source: "amq.topic", Key: "a.*"}); !ok || got.Filter != "a/+" || got.QoS != 1 || got.importedKey != "a.*" {
		t.Errorf("an operator's binding is %+v", got)
	}
	for _, b := range []topology.BindingDoc{{Source: "amq.direct", Key: "a"}, {Source: "amq.topic", Key: "#.a"},
		{Source: "amq.topic", Key: "$share.group.a"}, {Source: "amq.topic", Key: strings.Repeat(".", topictree.LevelsMax)}} {
		if got, ok := s.subscriptionOf(&b); ok {
			t.Errorf("%+v counts as the subscription %+v", b, got)
		}
	}
}

func TestRebindChangesOnlyTheBindingsThatDiffer(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		s, key := n.server, session.KeyOf("/", "device")
		n.open("device").subscribe("kept", 1).subscribe("$share/group/jobs", 1).drop()
		q, x := n.queue("device"), s.view.Exchange("/", "amq.topic")
		n.put(topology.AddBinding(x, q, "imported", nil), topology.AddBinding(s.view.Exchange("/", "amq.direct"), q, "a", nil))
		for _, step := range []struct {
			subs    map[string]*subscription
			changes int
			want    string
		}{
			{map[string]*subscription{"a": subscriptionTo("a", 1, 0)}, 1, "a:1:0 imported:1:0"},
			{map[string]*subscription{"a": subscriptionTo("a", 1, 0)}, 0, "a:1:0 imported:1:0"},
			{map[string]*subscription{"a": subscriptionTo("a", 2, 0)}, 2, "a:2:0 imported:1:0"},
			{map[string]*subscription{"a": subscriptionTo("a", 2, 5)}, 2, "a:2:5 imported:1:0"},
			{map[string]*subscription{"a": nil, "imported": subscriptionTo("imported", 1, 0)}, 3, "imported:1:0"},
		} {
			changes := make(chan string, 10)
			n.Fail(func(_, key string) error { changes <- key; return nil })
			n.must(s.rebind(t.Context(), x, q, step.subs))
			n.Fail(nil)
			var got []string
			for _, sub := range s.storedSubscriptions(key, q) {
				got = append(got, fmt.Sprint(sub.Filter, ":", sub.QoS, ":", sub.id))
			}
			slices.Sort(got)
			n.expect("subscriptions", got, "[$share/group/jobs:1:0 "+step.want+" kept:1:0]")
			n.expect("changes for "+step.want, len(changes), step.changes)
		}
	})
}

func TestDiscardReportsEachFailureAndCanBeRepeated(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		s, key := n.server, session.KeyOf("/", "device")
		c := n.open("device").subscribe("orders", 1).subscribe("$share/group/jobs", 1)
		_, err := c.peer.declareQueue(t.Context(), relayedQueueName("device"), true)
		n.must(err)
		c.drop()
		all := s.remainsOf(key)
		for _, part := range []remains{{shared: all.shared}, {imported: all.imported}, {queue: all.queue}} {
			n.failVerb("put", 1)
			n.expect("failure", []any{part.none(), s.discard(t.Context(), key, part)}, []any{false, errInjected})
			n.must(s.discard(t.Context(), key, part))
		}
		n.must(s.discard(t.Context(), key, all))
		n.expect("nothing remains", s.remainsOf(key).none(), true)
		c = n.open("device").subscribe("orders", 1)
		n.must(s.discard(t.Context(), key, all))
		n.open("publisher").publish("orders", false, "to the later queue")
		c.receive("to the later queue")
	})
}

func TestSessionHasAQueueWithOneExclusiveConsumer(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.server.settings.Prefetch = 100
		c := n.open("lasting").subscribe("a", 1)
		n.open("clean", cleanSession).subscribe("a", 1)
		for clientID, want := range map[string]string{"lasting": "[quorum false -1]", "clean": "[classic true 0]"} {
			q := n.queue(clientID)
			n.expect(clientID, []any{q.Kind, q.Exclusive, q.Arguments.Int("x-delivery-limit", 0)}, want)
		}
		existing, err := c.peer.declareQueue(t.Context(), queueName("lasting"), false)
		n.must(err)
		n.expect("existing queue", existing.Stream.ID, n.queue("lasting").Stream.ID)
		info := n.server.broker.Consumers()[0]
		n.expect("exclusive, prefetch and timeout", []any{info.Exclusive, info.Prefetch, info.TimeoutMs}, "[true 100 0]")
		shared := c.peer.consumerOptions("$share/group/a").Attach
		n.expect("credit", []any{c.peer.consumerOptions("").Attach.Messages, shared.Messages, shared.Exclusive}, "[200 100 false]")
		n.must(n.server.removeQueue(t.Context(), n.queue("lasting")))
		c.want("DISCONNECT 0x83")
	})
}

func TestConsumerWaitsOnlyForAQueueThatIsInUseOrUnavailable(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		previous, s := n.open("device").subscribe("a", 1), n.open("next").server()
		q := n.queue("device")
		consume := func(q *model.Queue) []any {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second+1) // not during an attempt
			defer cancel()
			var err error
			took := timed(func() { _, err = s.consume(ctx, q, "") })
			return []any{err != nil, took.Truncate(time.Second)}
		}
		n.expect("in use", consume(q), "[true 1s]")
		previous.drop()
		for kind, want := range map[core.Kind]string{core.Unavailable: "[true 1s]", core.NotExist: "[true 0s]"} {
			n.Fail(func(verb, _ string) error { return map[string]error{"attach": core.Fail(verb, kind, "")}[verb] })
			n.expect(kind.String(), consume(q), want)
		}
		n.Fail(nil)
		stream := *q
		stream.Kind = topology.Stream
		_, err := s.consume(t.Context(), &stream, "")
		n.expect("stream", model.AsReply(err).Code, amqp.PreconditionFailed)
		n.expect("free", consume(q), "[false 0s]")
	})
}
