package model

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

// idleCore keeps appends and settlements until complete is called, so that a benchmark measures only the model.
type idleCore struct {
	front.Core
	log    idleLog
	queues idleQueues
}

type idleLog struct {
	front.Log
	appends []core.Append
}

type idleQueues struct {
	front.Queue
	settles []core.Settle
}

func (c *idleCore) Log() front.Log                               { return &c.log }
func (c *idleCore) Queue() front.Queue                           { return &c.queues }
func (l *idleLog) Append(all []core.Append)                      { l.appends = all }
func (q *idleQueues) Settle(all []core.Settle)                   { q.settles = all }
func (*idleQueues) Credit(core.Credit)                           {}
func (*idleQueues) Attach(core.Attach, core.Holder, func(error)) {}

func (c *idleCore) complete() {
	for _, a := range c.log.appends {
		a.To.Appended(a.Token, core.Appended{}, nil)
	}
	for _, s := range c.queues.settles {
		s.To.Settled(s.Token, nil)
	}
	c.log.appends, c.queues.settles = nil, nil
}

// idleWire omits the checks of conn.
type idleWire struct{ *conn }

func (idleWire) Lock()         {}
func (idleWire) Unlock()       {}
func (idleWire) Now() core.Now { return core.Now{Mono: 1} }

// benchmark runs the function that prepare returns, with 1 and with 100 messages for each read of the socket.
func benchmark(b *testing.B, prepare func(ch *Channel, q *Queue, messages int) func()) {
	for _, messages := range []int{1, 100} {
		b.Run(fmt.Sprint(messages), func(b *testing.B) {
			node := fronttest.New()
			defer node.Close()
			api := &idleCore{Core: node, log: idleLog{Log: node.Log()}, queues: idleQueues{Queue: node.Queue()}}
			broker, w := NewBroker(api, Options{}), idleWire{new(fixture).newConn(LocalSpace)}
			d := authtest.Must(broker.streamDefinition("/", "q", topology.Label{Kind: topology.Classic, Node: 1}))
			node.Streams().Define(d, func(*core.Stream, error) {})
			node.Idle()
			c := broker.ConnectLocal(w, w, auth.Principal{}, "/")
			step := prepare(authtest.Must(c.OpenChannel(1, nil)), broker.view.Queue("/", "q"), messages)
			b.ReportAllocs()
			for b.Loop() {
				step()
				c.Flush()
				api.complete()
			}
		})
	}
}

func BenchmarkPublish(b *testing.B) {
	benchmark(b, func(ch *Channel, _ *Queue, messages int) func() {
		p := ch.NewPublisher(PublisherOptions{OnOutcomes: func([]Outcome) {}})
		m := &Message{Key: []byte("q"), Mode: Confirmed, Synced: true, Fields: &wire.Fields{}, Record: core.Record{Value: []byte("body")}}
		return func() {
			for range messages {
				p.Publish(m)
			}
		}
	})
}

func BenchmarkDeliver(b *testing.B) {
	benchmark(b, func(ch *Channel, q *Queue, messages int) func() {
		var cs *Consumer
		cs = ch.Consume(q, ConsumerOptions{OnMessage: func(l *core.Lend) {
			cs.Delivered(l)
			cs.Settle(l.Offset, core.Accept)
		}}, nil)
		lends := make([]core.Lend, messages)
		for i := range lends {
			lends[i] = core.Lend{Consumer: cs.ID, Offset: core.Offset(i), Record: core.Record{Value: []byte("body")}}
		}
		return func() {
			(*holder)(ch.client).Lent(lends)
			ch.client.Drained(core.Now{Mono: 1})
		}
	})
}
