package model

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model/batch"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

func TestDeadLettersFollowTheBindingsOfTheirExchange(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("exchange dlx fanout; queue dead; queue q x-dead-letter-exchange=dlx; consume q")
		reject := func(body string, offset int) { c.must(fmt.Sprintf("publish - q %s; reject %d", body, offset)) }
		reject("a", 0) // it has no route
		release := f.delayNext("sync")
		reject("b", 1)
		c.must("bind dlx dead -")
		release(nil)
		f.calls("")
		reject("c", 2)
		f.called("sync")
		f.expect("dead letters", f.headers("dead"), "q *x-first-death-reason:rejected*", "q *")

		c.must("queue short x-message-ttl=10 x-dead-letter-exchange=dlx; bind dlx short -; publish - short d")
		f.failNext("sync", failure(core.Unavailable))
		f.advance(10)
		f.stored("dead", "b c")
		f.advance(5000)
		f.stored("dead", "b c d")
		f.stored("short", "d") // a cycle
		f.equal("stored messages", f.b.opts.Traffic.Total().In.Messages, 7)

		c.must("queue safe x-queue-type=quorum x-overflow=reject-publish x-dead-letter-exchange=later x-dead-letter-strategy=at-least-once; " +
			"consume safe; publish - safe e; reject 0; exchange later fanout")
		f.advance(5000)
		c.must("bind later dead -")
		f.advance(60_000)
		f.stored("dead", "b c d e")

		stream, result := *f.queue("dead").Stream, error(errNoRoute) // as if a policy had removed its dead letter exchange
		stream.Queue = &core.QueueSettings{ForwardRetry: true}
		f.b.forwarder.forward(core.Forward{Stream: &stream}, func(err error) { result = err })
		f.settle()
		f.equal("result without a dead letter exchange", result, nil)
	})
}

func TestDelayedMessageIsRoutedWhenItsDelayEnds(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("exchange x x-delayed-message x-delayed-type=direct; exchange history x-recent-history; queue q; queue copy; " +
			"bind x copy copy; bind x history k to-exchange; queue source x-dead-letter-exchange=x x-dead-letter-routing-key=k; consume source")
		c.script("publish x k a x-delay=100 BCC=copy,", "a accepted", "publish x k b x-delay=200 other-protocol", "b accepted")
		c.must("publish - source c x-delay=300; reject 0; bind x q k")
		for _, want := range []string{"", "a", "a b"} {
			f.advance(99)
			f.stored("q", want)
			f.advance(1)
		}
		f.expect("headers", f.headers("q"), "k map[x-delay:-100]", "k map[x-delay:-200]", "k *x-delay:-300*")
		f.stored("copy", "a")
		c.must("queue late; bind history late -")
		f.stored("late", "a b c")
		f.equal("waiting messages", nonzero(f.figures(f.b.view.Store(topology.Delays, "/", "x"))), "")

		store := f.b.view.Store(topology.Delays, "/", "x").Stream
		forward := func(r core.Record) (result error) {
			result = errNoRoute
			f.b.forwarder.forward(core.Forward{Stream: store, Record: r}, func(err error) { result = err })
			f.settle()
			return result
		}
		valid := c.message(parseCommand("publish x again d x-delay=1")).Record
		invalid := c.Slab.Record(0, nil, nil, []byte{0xff, 0xfc, 9}, &wire.Fields{}, nil)
		f.equal("result and log for invalid properties", []any{forward(invalid), f.log.Messages()}, "[<nil> dropped delayed message*]")
		m := c.message(parseCommand("publish x k d"))
		m.Fields, m.Record.Expires, m.Record.Priority = nil, 5, 5
		kept := c.storeRecord(m, topology.History)
		f.equal("expiry and priority in a history", []any{kept.Expires, kept.Priority}, "[0 0]")
		f.put(core.Change{Stream: store.Name})
		f.equal("result for an unroutable message", forward(valid), nil)
		c.must("exchange next x-delayed-message x-delayed-type=direct; bind x next again to-exchange")
		f.put(core.Change{Stream: f.b.view.Store(topology.Delays, "/", "next").Stream.Name})
		f.equal("result for another delay", forward(c.message(parseCommand("publish x again d x-delay=-1")).Record), "*storage * was not found*")
		c.do("publish x k d x-delay=100", "d unavailable") // its storage is missing
		c.must("publish - source e x-delay=100; reject 1; delete-exchange x")
		f.equal("result without the exchange", forward(core.Record{}), nil)
	})
}

func (f *fixture) figures(q *Queue) (info core.QueueInfo) {
	f.node.Queue().Inspect(q.Stream.ID, func(i core.QueueInfo, _ error) { info = i })
	f.settle()
	return info
}

func TestNewBindingReceivesTheRecentHistory(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		bindNew := func(queue, want string) {
			t.Helper()
			c.do("queue "+queue, "created *")
			c.do("bind x "+queue+" -", "ok")
			f.stored(queue, want)
		}
		c.must("exchange x x-recent-history x-recent-history-length=2; exchange next direct; queue q; bind next q c")
		bindNew("empty", "")
		c.do("publish x a a; publish x b b", "a accepted", "b accepted")
		c.must("publish x c c; bind x next - to-exchange")
		c.do("bind x amq.topic - to-exchange", "ok") // it routes to no queue
		bindNew("late", "b c")
		f.stored("q", "c")
		f.equal("stored messages: 3 in the history, and 3, 2 and 1 in queues", f.b.opts.Traffic.Total().In.Messages, 9)
		f.equal("log", f.log.Messages(), "")
		for _, verb := range []string{"find", "read", "append"} {
			f.failNext(verb, failure(core.OutOfRange))
			bindNew(verb, map[string]string{"append": "c"}[verb])
			f.equal("log after a failed "+verb, f.log.Messages(), "failed to deliver recent history to new binding")
		}
		c.must("queue full x-max-length=1 x-overflow=reject-publish")
		f.failNext("append", failure(core.NotExist), nil)
		c.must("bind x full 1; bind x full 2")
		f.equal("log for a deleted or full queue", f.log.Messages(), "")
		store := f.b.view.Store(topology.History, "/", "x")
		f.node.Garble(store.Stream.Name)
		bindNew("corrupt", "")
		f.equal("log for a corrupt batch", f.log.Messages(), "failed to deliver*")
		f.node.Garble("")
		f.node.Log().Trim(core.Trim{Stream: store.Stream.ID, Before: 2}, func(core.Offset, error) {})
		bindNew("trimmed", "c")
		c.call(func() {
			c.batch.Add(store, new(c.Slab.Record(0, nil, nil, []byte{0xff, 0xfc, 9}, &wire.Fields{}, nil)), batch.Urgent)
		})
		c.must("publish x d d")
		bindNew("valid", "d") // without the message that has invalid properties

		c.must("delete-exchange x; exchange x x-recent-history x-recent-history-length=2")
		store = f.b.view.Store(topology.History, "/", "x")
		c.do(strings.Repeat("publish x - a unconfirmed synced;", 261) + "publish x - a unconfirmed synced")
		c.must("publish x - b")
		f.equal("kept messages", len(f.records(store)), 263)
		c.must("publish x - c")
		f.b.forwarder.trimHistory(store, core.Appended{Base: 264, Start: 261})
		bindNew("last", "b c")
		f.b.CollectCounters(nil)
		f.equal("counters", counts(f.b.view.Exchange("/", "x").Tally.Read()), "published:264 routed:264")
		f.node.Log().Find(core.Find{Stream: store.Stream.ID, Kind: core.FindStart}, func(start core.Found, _ error) { f.equal("start", start.Offset, 261) })
		f.put(core.Change{Stream: store.Stream.Name})
		bindNew("missing", "")
		c.must("queue x x-queue-type=stream")
		c.do(strings.Repeat("publish - x a unconfirmed;", 299) + "publish - x a unconfirmed")
		c.must("publish - x a")
		f.equal("messages of a stream with the exchange's name", len(f.records(f.queue("x"))), 301)
		c.must("delete-exchange x")
		f.b.forwarder.trimHistory(store, core.Appended{Base: 1000}) // an append can outlast its exchange
	})
}

func TestSharedTopicStoresTheRoutingKey(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.share("t", 1)
		c.must("bind amq.fanout t -; publish amq.fanout published a; queue q x-dead-letter-exchange=amq.fanout x-dead-letter-routing-key=dead; " +
			"consume q; publish - q b; reject 0")
		c.call(func() {
			r := c.message(parseCommand("publish amq.fanout appended c")).Record
			c.ch.NewPublisher(PublisherOptions{Queue: f.queue("t")}).Append(core.Append{Records: []core.Record{r}}, 1, 1, func(core.Appended, error) {})
		})
		var keys []string
		for _, r := range f.records(f.queue("t")) {
			keys = append(keys, string(r.Key))
		}
		f.expect("keys", keys, "published", "dead", "appended")
	})
}

func TestTracingCopiesPublishesAndDeliveries(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; queue s x-queue-type=stream; queue log; bind amq.rabbitmq.trace log #; publish - s a")
		f.put(topology.PutHost("/", topology.HostDoc{Tracing: true}))
		c.must("publish - q b h=1; publish - q c h=2 other-protocol; consume q credit=1; return 0; detach; consume q credit=1")
		c.read("s", fromFirst, "a")
		f.admin.must("consume log credit=1") // its deliveries are not traced
		const about = "channel:1 connection:127.0.0.1:4001 -> 127.0.0.1:5672 exchange_name: node:trine@node1 "
		f.expect("traces", f.headers("log"),
			"publish. map["+about+"properties:map[headers:map[h:1]] routed_queues:[q] routing_keys:[q] user:ann vhost:/]",
			"publish. *properties:map[headers:map[h:2]] routed_queues:[q] routing_keys:[q] *",
			"deliver.q *redelivered:0 *", "deliver.q *redelivered:1 *", "deliver.s *redelivered:0 *")
		c.must("unbind amq.rabbitmq.trace log #; publish - q e; bind amq.rabbitmq.trace log #")
		f.put(topology.PutHost("/", topology.HostDoc{}))
		c.must("publish - q d")
		f.stored("log", "b c b b a")
	})
}

func TestQueueWithWaitingMessagesIsNotEmpty(t *testing.T) {
	for outcome, policy := range map[string]string{
		"reject": `"overflow":"reject-publish","dead-letter-exchange":"none","dead-letter-strategy":"at-least-once"`,
		"return": `"trine-kind":"quorum","delayed-retry-type":"all","delayed-retry-min":1000`,
	} {
		run(t, func(f *fixture, c *conn) {
			f.put(policyChange(policy))
			c.must("queue q durable; publish - q a; consume q credit=1; " + outcome + " 0")
			c.script("inspect q", "q: 0 ready*", "delete q if-empty", "PRECONDITION_FAILED - * not empty")
		})
	}
}
