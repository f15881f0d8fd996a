package amqp091

import (
	"log/slog"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/wire"
)

// withSlowQueues is a broker that can delay the requests of consumers, as on a node that is cut off.
type withSlowQueues struct {
	*fronttest.Broker
	slow    bool
	delayed []func()
}

type slowQueues struct {
	front.Queue
	b *withSlowQueues
}

func (b *withSlowQueues) Queue() front.Queue { return slowQueues{b.Broker.Queue(), b} }

func (b *withSlowQueues) submit(request func()) {
	if b.slow {
		b.delayed = append(b.delayed, request)
	} else {
		request()
	}
}

func (q slowQueues) Attach(a core.Attach, h core.Holder, done func(error)) {
	q.b.submit(func() { q.Queue.Attach(a, h, done) })
}

func (q slowQueues) Credit(c core.Credit) { q.b.submit(func() { q.Queue.Credit(c) }) }

func TestRequestForADeletedQueueIsRepeatedForItsSuccessor(t *testing.T) {
	get, declare := &wire.BasicGet{Queue: "q"}, &wire.QueueDeclare{Queue: "q", Durable: true}
	for _, c := range []struct {
		before, request wire.Method
		redeclare       bool
		want            string
	}{
		{declare, get, true, "GetEmpty"},
		{get, get, true, "GetEmpty"},
		{declare, &wire.BasicConsume{Queue: "q", Tag: "tag"}, true, "ConsumeOk"},
		{declare, get, false, "no queue"},
		{get, get, false, "no queue"},
	} {
		b := &withSlowQueues{Broker: fronttest.New()}
		t.Cleanup(b.Close)
		f := New(b, Options{Clock: b.Now, Log: slog.New(slog.DiscardHandler)})
		b.Idle()
		h := connect(f, b.Broker)
		h.call(t, declare, c.before)
		b.slow = true
		h.call(t, c.request)
		b.slow = false
		old := b.Streams().Lookup(f.View().Queue("/", "q").Stream.Name)
		changes := []core.Change{{Stream: old.Name}}
		if c.redeclare { // in one step, as a node that catches up sees it
			b.Cluster().Put(changes, func(core.Revision, error) {})
			changes = []core.Change{{Define: &old.Definition}}
		}
		b.Cluster().Put(changes, func(core.Revision, error) {})
		b.Idle()
		for _, request := range b.delayed {
			request()
		}
		if h.rest(); !strings.Contains(methods(t, h.said()), c.want) {
			t.Errorf("%T after %T, redeclared = %t: the response is not %s", c.request, c.before, c.redeclare, c.want)
		}
	}
}
