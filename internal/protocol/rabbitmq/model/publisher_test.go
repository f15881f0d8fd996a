package model

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model/batch"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

func TestMessagesAreRoutedByTheCurrentBindings(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue a; queue b; queue h; exchange x direct; bind x a a; bind x b b; bind amq.headers h - color=red; bind amq.topic h a.*")
		c.do("publish x a 1; publish x a 2; publish x b 3; publish x a 4; publish - a 5; publish amq.topic a.b 6",
			"1 accepted", "2 accepted", "4 accepted", "5 accepted", "3 accepted", "6 accepted")
		f.called("sync")
		c.script("publish x a 7 CC=b,", "7 accepted", "publish x a 8 BCC=b, only-key", "8 accepted",
			"publish x a 9 CC=b, other-protocol", "9 accepted", "publish x a 0 CC=1", "PRECONDITION_FAILED - *",
			"publish amq.headers - r color=red", "r accepted", "publish amq.headers - g color=green", "g unroutable",
			"publish amq.headers - R color=red other-protocol", "R accepted")
		c.must("publish x a A; unbind x a a; bind x b a; publish x a B; unbind x b a")
		c.do("publish x a C mandatory", "C returned from a", "C unroutable")
		c.do("publish x b D mandatory unconfirmed")
		c.do("publish x a E mandatory unconfirmed", "E returned from a")
		f.calls("")
		c.script("publish x a F synced", "F unroutable", "publish y a G synced", notFound)
		f.called("sync")
		f.stored("a", "1 2 4 5 7 8 9 A")
		f.stored("b", "3 7 9 B D")
		f.stored("h", "6 r R")
		f.equal("confirmed and unconfirmed", []int{int(c.p.ConfirmedThrough()), c.p.Unconfirmed()}, "[16 0]")
		c.call(func() {
			c.p.Enqueue(c.message(parseCommand("publish x nowhere H")), f.queue("h"))
			m := c.message(parseCommand("publish amq.topic a.b I"))
			m.Only = []string{f.queue("a").Stream.Name}
			c.p.Route(m)
			c.p.Route(c.message(parseCommand("publish y a J")))
		}, notFound, "I unroutable", "H accepted")
		c.call(func() {
			m := c.message(parseCommand("publish - a K CC=h,"))
			m.Only = []string{f.queue("h").Stream.Name}
			c.p.Publish(m)
		}, "K accepted")
		f.stored("a", "* A")
		f.stored("h", "* H K")
	})
}

func TestRouteDependsOnTheTopicHeaderOfALongKey(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		key := strings.Repeat("k", wire.ShortMax)
		c.must("queue q; queue all; bind amq.topic q *.end; bind amq.topic all #")
		for _, protocol := range []string{"", "other-protocol"} {
			c.must(fmt.Sprintf("publish amq.topic %s a %[2]s; publish amq.topic %[1]s b x-mqtt-topic=%[1]s/end %[2]s", key, protocol))
		}
		f.stored("q", "b b")
	})
}

func TestAppendsAreBatchedWithinTheirLimits(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; queue s x-queue-type=stream; queue full x-max-length=9 x-overflow=reject-publish")
		fits := batch.AppendBytesMax - 1 - core.EntryOverhead
		for _, row := range [][]string{
			{"publish - q a", "Records:1"},
			{"publish - q a unconfirmed; publish - s a unconfirmed; publish - q a unconfirmed", "Patient:true Records:2", "Records:1"},
			{"publish - q a unconfirmed; publish - q a", "Records:2"},
			{"publish - q a; publish - q a unconfirmed", "Records:2"},
			{"publish - s a; publish - q a; publish - q a; publish - q a", "Records:1", "Patient:true Records:3"},
			{"publish - s a; publish - q a; publish - q a", "Records:1", "Linger:true Patient:true Records:2"}, // its window is 4 now
			{"publish - s a; publish - q a; publish - q a unconfirmed", "Records:1", "Patient:true Records:2"},
			{"publish - s a; publish - q a unconfirmed; publish - q a", "Records:1", "Patient:true Records:2"},
			{"publish - s a; publish - q a transactional", "Records:1", "Records:1"},
			{"publish - full a; publish - full a", "Records:1", "*Records:1"},
			{fmt.Sprintf("publish - s a; publish - s a size=%d; publish - s a", fits), "Records:2", "Records:1"},
			{fmt.Sprintf("publish - s a; publish - s a size=%d", fits+1), "Records:1", "Records:1"},
			{strings.Repeat("publish - s a;", batch.AppendRecordsMax) + "publish - s a", "Records:1024", "Records:1"},
		} {
			f.calls("")
			c.send(row[0])
			c.take()
			f.expect(row[0][:min(100, len(row[0]))], f.calls("append"), row[1:]...)
		}
		const queues = 40 // enough for the batch to index its appends
		for i := range queues {
			c.must(fmt.Sprintf("queue q%d; bind amq.fanout q%[1]d -", i))
		}
		for range 2 {
			c.do("publish amq.fanout - a; publish amq.fanout - b", "a accepted", "b accepted")
			f.called("append", slices.Repeat([]string{"Records:2"}, queues)...)
		}
		f.stored("q0", "a b a b")
		f.stored("q34", "a b a b")
	})
}

func TestBarrierWaitsForAllEarlierAppendsOnly(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		type step struct {
			number  int
			release func(error)
		}
		var appends []step
		var barriers []int
		random := rand.New(rand.NewPCG(1, 2))
		for n := 0; n < 150 || len(appends) > 0; n++ {
			switch choice := random.IntN(5); {
			case n < 150 && choice < 2:
				appends = append(appends, step{n, f.delayNext("append")})
				c.send("publish - q a unconfirmed")
			case n < 150 && choice == 2:
				barriers = append(barriers, n)
				c.send("barrier")
			case len(appends) > 0:
				i := random.IntN(len(appends))
				appends[i].release(nil)
				appends = slices.Delete(appends, i, i+1)
			}
			var want []string
			for ; len(barriers) > 0 && (len(appends) == 0 || appends[0].number > barriers[0]); barriers = barriers[1:] {
				want = append(want, "finished")
			}
			c.expect(want...)
			f.equal("owed bytes", c.owed, len(appends)*(1+core.EntryOverhead))
		}
	})
}

func TestOutcomeTellsWhichQueueHasRefused(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; queue dead; bind amq.fanout q -; queue plain x-max-length=0 x-overflow=reject-publish x-dead-letter-exchange= " +
			"x-dead-letter-routing-key=dead; queue full x-max-length=1 x-overflow=reject-publish-dlx x-dead-letter-exchange= " +
			"x-dead-letter-routing-key=dead; bind amq.fanout full -")
		o := c.publisherOptions()
		o.OnRefusal = func(_ uint64, q *Queue) { c.note(q.Name, "is full") }
		first, second := c.p, c.ch.NewPublisher(o)
		c.p = second
		c.do("publish amq.fanout - a; publish amq.fanout - b", "a accepted", "full is full", "b full full")
		c.do("publish - plain c", "plain is full", "c full plain")
		f.failNext("append", failure(core.Full), failure(core.NotExist))
		c.script("publish - full d", "d unavailable full", "publish - q e", "e accepted")
		f.stored("dead", "b")

		alternate := func() {
			for i, p := range []*Publisher{first, first, second, first} {
				c.p = p
				c.start(fmt.Sprint("publish - q ", i))
			}
		}
		c.call(alternate, "0 accepted", "1 accepted", "2 accepted", "3 accepted")
		c.call(func() { alternate(); first.Close(); first.Close() }, "2 accepted")
		c.p = second
		c.call(func() { c.start("publish - q f; publish - nowhere g; publish nowhere - h"); second.Close() })
		report := o.OnOutcomes
		o.OnOutcomes = func(outcomes []Outcome) {
			if c.bodies[outcomes[0].Tag] == "outer" {
				c.start("publish - nowhere inner synced")
			}
			report(outcomes)
		}
		c.p = c.ch.NewPublisher(o)
		c.do("publish - nowhere outer synced", "inner unroutable", "outer unroutable")
		c.call(func() { c.start("publish - q i"); c.BeginClose() }, "i accepted")
		c.call(func() { c.start("publish - q j"); c.Client.End(nil) })
		f.stored("q", "a b 0 1 2 3 0 1 2 3 f i j")
	})
}

func TestPublisherDoesNotWaitForAQueueThatIsDown(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.define("durable", topology.Label{Node: 2}, core.Owner{})
		f.define("local", topology.Label{Node: 1}, core.Owner{})
		f.define("exclusive", topology.Label{Node: 2, Exclusive: true}, ownerOn(2))
		f.define("transient", topology.Label{Node: 2}, ownerOn(2))
		f.define("relay", topology.Label{Node: 2, Relay: true}, core.Owner{})
		f.define("own-relay", topology.Label{Node: 1, Relay: true}, core.Owner{})
		o := c.publisherOptions()
		o.SkipSuspended = true
		plain, skipping := c.p, c.ch.NewPublisher(o)
		waits := func(p *Publisher, command string, want bool) {
			t.Helper()
			release := f.delayNext("append")
			c.p = p
			c.send(command)
			f.equal(command+": waits", len(c.take()) == 0, want)
			release(nil)
			c.take()
		}
		waits(skipping, "publish - relay a", false)
		f.called("append", "Limited:true Patient:true Records:1")
		waits(skipping, "publish - exclusive a", true)
		for _, name := range []string{"durable", "local", "exclusive", "transient", "relay", "own-relay"} {
			f.setLeader(name, 0)
		}
		waits(skipping, "publish - exclusive b", false)
		waits(skipping, "publish - exclusive c transactional", true)
		waits(skipping, "publish - transient d", true)
		waits(plain, "publish - exclusive e", true)
		waits(plain, "publish - local f", true)
		c.script("publish - durable g", "g unavailable durable", "publish - durable h transactional", "h accepted",
			"publish - relay i", "i accepted", "publish - own-relay j", "j accepted")
		f.stored("exclusive", "a b c e")
		f.stored("relay", "a")
		f.stored("own-relay", "j")

		f.put(core.Change{Stream: f.queue("local").Stream.Name, Alter: &core.Alteration{Role: &core.RoleChange{Role: core.RoleFollowing}}})
		c.script("publish - local k", "k unavailable local", "publish - local l unconfirmed", "RESOURCE_LOCKED - * read-only*")
	})
}

func TestNodeWithoutMajorityVerifiesRoutesBeforeConfirming(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.define("remote", topology.Label{Node: 2}, core.Owner{})
		c.must("queue local; queue q x-queue-type=quorum; exchange x direct; bind x q k; queue q x-queue-type=quorum; bind x q k")
		f.called("sync")
		f.node.SetCurrent(false)
		f.changeNode(1, func(n *core.NodeInfo) { n.Silent = true })
		c.must("publish - local a; publish - remote a; publish - q a unconfirmed; publish - q a synced; queue local; bind x local l")
		f.called("sync")
		c.must("queue q x-queue-type=quorum; bind x q k")
		f.called("sync", "all", "all")
		f.changeNode(2, func(n *core.NodeInfo) { n.Silent = true })
		c.must("publish - remote a")
		f.called("sync", "one")
		for _, row := range [][2]string{{"sync", "b accepted"}, {"bind x local k", "b unavailable"}, {"unbind x local k", "b accepted"},
			{"unbind x q k", "b unavailable"}, {"delete-exchange x; exchange x direct internal; bind x q k", "b unavailable"}} {
			if strings.HasPrefix(row[0], "delete-exchange") {
				c.must("bind x q k")
			}
			release := f.delayNext("sync")
			c.do("publish x k b")
			f.equal("busy", c.ch.Busy(), false)
			f.admin.must(row[0])
			release(nil)
			f.expect(row[0], c.take(), row[1])
		}
		f.failNext("sync", failure(core.Unavailable))
		stored, synced := f.delayNext("append"), f.delayNext("sync")
		c.do("publish - q c") // it tries again while the queue may still store the message
		stored(nil)
		synced(failure(core.Unavailable))
		c.expect("c unavailable")

		synced = f.delayNext("sync")
		c.do("publish - q d transactional")
		f.stored("q", "a a b b b b b c")
		synced(nil)
		c.expect("d accepted")
		synced = f.delayNext("sync")
		c.do("publish - q e")
		c.p.Close()
		synced(nil)
		c.expect()
	})
}

func TestTransactionUsesTheRouteOfItsArrival(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("exchange x x-delayed-message x-delayed-type=fanout; queue a; queue b; queue c; bind x a -; bind x b -; bind x c -")
		save := func(command string) (commit func()) {
			m, saved := c.message(parseCommand(command)), &SavedRoute{}
			m.SaveRoute = saved
			c.call(func() { c.p.Publish(m) })
			f.equal("route has a size", saved.Size() > 0 && saved.Size()%8 == 0, true)
			return func() { c.p.PublishSaved(m, saved) }
		}
		first, second, third, delayed := save("publish x - 1"), save("publish x - 2"), save("publish x - 3"), save("publish x - 4 x-delay=5")
		readOnly := save("publish x - 5 unconfirmed")
		c.call(first, "1 accepted")
		c.must("unbind x c -; delete b; queue b")
		f.setLeader("c", 1)
		c.call(second, "2 accepted")
		for name, want := range map[string]string{"a": "1 2", "b": "", "c": "1 2"} {
			f.stored(name, want)
		}
		f.changeStream("c", func(s *core.Stream) { s.Role = core.RoleFollowing })
		c.call(readOnly, "RESOURCE_LOCKED - *")
		c.must("delete a; delete c; publish amq.direct - other")
		c.call(third, "3 unroutable")
		c.call(delayed, "4 accepted")
		f.b.CollectCounters(nil)
		f.equal("messages of the exchange", f.b.view.Exchange("/", "x").Tally.Read()[topology.Published], 4)
	})
}

func TestBatchForAFixedQueueHasOneResult(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.define("s", topology.Label{Node: 2}, core.Owner{})
		c.must("queue other")
		o := c.publisherOptions()
		o.Queue = f.queue("other")
		c.ch.NewPublisher(o)
		o.Queue, o.Describe = f.queue("s"), func(info *PublisherInfo) { info.Reference = "mine" }
		p := c.ch.NewPublisher(o)
		appendTwo := func() {
			p.Append(core.Append{Records: []core.Record{{Value: []byte("a")}, {Value: []byte("b")}}}, 2, 2, func(a core.Appended, err error) {
				result[core.Offset](c)(a.Base, err)
			})
		}
		c.call(func() { appendTwo(); c.start("publish - s c unconfirmed"); appendTwo() }, "0", "3")
		f.failNext("append", failure(core.Unknown))
		c.call(appendTwo, "*injected failure")
		f.setLeader("s", 0)
		c.call(appendTwo, "*the queue's node is down")
		f.setLeader("s", 2)
		f.fillDisks(2)
		c.call(appendTwo, "blocked:low on disk", "*the queue's disk is full")
		f.fillDisks()
		c.expect("blocked:")
		info := f.b.Publishers(AMQP091)[2]
		info.Channel = nil
		f.equal("publisher", nonzero(info), "Confirmed:4 Published:6 Queue:s Reference:mine Refused:6")
		f.b.CollectCounters(nil)
		counted := f.b.Counters(AMQP091)
		f.equal("published, confirmed, routed, confirmable, bytes", []uint64{counted.Total[topology.Published], counted.Total[topology.Confirmed],
			counted.Routed, counted.Confirmable, counted.Sizes.Bytes}, "[7 4 7 6 7]")
		release := f.delayNext("append")
		c.call(appendTwo)
		f.admin.must("delete s")
		release(nil)
		c.expect("publisher canceled: NOT_FOUND - no queue 's'*")
		f.equal("publishers", len(f.b.Publishers(AMQP091)), 2)
		p = c.ch.NewPublisher(o) // it has looked up the queue before its deletion
		c.call(appendTwo, "*not found*")
		f.admin.must("queue s")
		c.call(appendTwo, "*not found*")
	})
}

// failAppends makes all appends to a queue fail with an error, until it is called with nil.
func (f *fixture) failAppends(queue string, err error) {
	f.node.Fail(func(verb, name string) error {
		if verb == "append" && name == topology.StreamName("/", queue) {
			return err
		}
		return nil
	})
}

func TestRefusedMessagesAreRetriedInOrderForOneQueue(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		var refusing atomic.Int64
		c.must("queue up; queue down; bind amq.fanout up -; bind amq.fanout down -")
		c.p.RetryRefused(&refusing)
		waiting := func() (all []string) {
			c.event(func() { c.p.EachWaiting(func(tag uint64, q *Queue) { all = append(all, c.bodies[tag]+" "+q.Name) }) })
			return slices.Sorted(slices.Values(all))
		}
		f.failAppends("down", failure(core.Unavailable))
		c.do("publish - down z", "z unavailable down")
		c.do("publish amq.fanout - z transactional", "z unavailable down")
		first := f.delayNext("append")
		f.failNext("append", nil)
		c.do("publish amq.fanout - a")
		f.expect("waiting", waiting(), "a down", "a up")
		first(nil)
		c.do("publish amq.fanout - b; publish amq.fanout - c; publish amq.fanout - d; publish amq.fanout - e")
		f.expect("waiting", waiting(), "a down", "b down", "c down", "d down", "e down")
		f.equal("refusing queues and owed bytes", []int{int(refusing.Load()), c.owed}, "[1 0]")
		f.calls("")
		for _, pause := range []int{50, 100, 200, 400, 800, 1600, 2000, 2000} {
			f.advance(pause - 1)
			f.called("append")
			f.advance(1)
			f.called("append", "*Records:1")
		}
		f.failAppends("down", nil)
		f.setLeader("down", 1)
		f.advance(2000)
		c.expect("a accepted", "b accepted", "c accepted", "d accepted", "e accepted")
		f.called("append", "*Records:1", "*Records:2", "*Records:2")
		f.stored("up", "z a b c d e")
		f.stored("down", "a b c d e")
		f.equal("refusing queues and waiting messages", []int{int(refusing.Load()), len(waiting())}, "[0 0]")

		c.must("delete up")
		first, second := f.delayNext("append"), f.delayNext("append")
		c.do("publish amq.fanout - f")
		c.do("publish amq.fanout - g")
		second(failure(core.Unavailable))
		f.advance(100) // the retry waits for the first message
		first(failure(core.Unavailable))
		f.advance(50)
		c.expect("f accepted", "g accepted")

		f.failAppends("down", failure(core.Unavailable))
		c.do("publish amq.fanout - h")
		c.must("delete down; queue down; bind amq.fanout down -")
		f.calls("")
		f.advance(50)
		c.expect("h accepted")
		f.called("append")
		c.do("publish amq.fanout - i")
		c.event(c.p.Close)
		f.calls("")
		f.advance(50)
		f.called("append")
		f.equal("refusing queues and waiting messages", []int{int(refusing.Load()), len(waiting())}, "[0 0]")
	})
}

func TestRetryOfAFullQueueDeadLettersOnce(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue dead; queue q x-max-length=1 x-overflow=reject-publish-dlx x-dead-letter-exchange= x-dead-letter-routing-key=dead; " +
			"bind amq.fanout q -; publish - q a")
		c.p.RetryRefused(new(atomic.Int64))
		c.do("publish amq.fanout - b")
		f.advance(150)
		f.admin.must("purge q")
		f.advance(200)
		c.expect("b accepted")
		f.stored("dead", "b")

		c.p.RetryUnavailable()
		c.do("publish amq.fanout - c", "c full q")
		f.failAppends("q", failure(core.Unavailable))
		c.do("publish amq.fanout - d")
		c.do("publish amq.fanout - e")
		f.advance(50)
		f.equal("owed bytes", c.owed, 2*(1+core.EntryOverhead))
		c.call(func() { c.Client.End(nil) })
		f.calls("")
		f.advance(100)
		f.called("append")
	})
}

func TestKnownRoutesAreResolvedWithoutAllocations(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; bind amq.topic q #")
		a, b := c.message(parseCommand("publish amq.topic a")), c.message(parseCommand("publish amq.topic b h=1"))
		f.equal("allocations", testing.AllocsPerRun(10, func() {
			for _, m := range []*Message{a, a, b, a} {
				c.p.routesTo(m)
			}
		}), 0)
		c.must("queue other")
		c.p.routesTo(a)
		f.equal("cached exchange, routes and queues after a change", []any{string(c.ch.exchange.name), len(c.ch.routes.queues), c.ch.routes.size},
			"[amq.topic 1 1]")
	})
}

func (p *Publisher) routesTo(m *Message) {
	_, _ = p.channel.resolve(m, p.channel.cachedExchange(m.Exchange))
}
