package model

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

const (
	notFound    = "NOT_FOUND - no *"
	locked      = "RESOURCE_LOCKED - cannot obtain exclusive access*"
	nodeDown    = "NOT_FOUND - home node *"
	timedOut    = "NOT_FOUND - failed to perform operation on queue * due to timeout"
	unavailable = "INTERNAL_ERROR - cluster is temporarily unavailable*"
	onDefault   = "ACCESS_REFUSED - operation not permitted on the default exchange"
)

// script runs pairs of a command and its only result.
func (c *conn) script(steps ...string) {
	c.f.t.Helper()
	for step := range slices.Chunk(steps, 2) {
		c.do(step[0], step[1])
	}
}

func TestQueuesFollowRabbitMQsRules(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.script(
			"queue q durable", "created q",
			"queue q", "PRECONDITION_FAILED - inequivalent arg 'durable'*",
			"queue q durable exclusive", locked,
			"queue amq.q", "ACCESS_REFUSED - queue name 'amq.q' contains reserved prefix*",
			"queue -", "created amq.gen-*",
			"queue z x-queue-type=lazy", "PRECONDITION_FAILED - invalid arg 'x-queue-type'*",
			"queue z x-max-length=many", "PRECONDITION_FAILED - invalid arg 'x-max-length'*",
			"queue s x-queue-type=stream", "created s",
			"queue s x-queue-type=stream x-max-age=1h", "PRECONDITION_FAILED - inequivalent arg 'x-max-age'*",
			"queue r x-queue-type=quorum", "created r",
			"publish - q a unconfirmed; publish - q b unconfirmed; queue q durable", "q: 2 ready, 0 consumers",
			"queue q durable no-counts", "q: 0 ready, 0 consumers",
			"inspect q no-counts", "q: 0 ready, 0 consumers",
			"delete q if-empty", "PRECONDITION_FAILED - * not empty",
			"publish - q c unconfirmed; purge q", "3",
			"consume q credit=0", "ok",
			"describe q", "q: 0 ready, 1 consumers",
			"delete q if-unused", "PRECONDITION_FAILED - * in use",
			"detach", "finished",
			"publish - q d unconfirmed; delete q if-unused", "1",
			"delete q", "0",
			"inspect q", notFound, "describe q", notFound, "purge q", notFound, "find q", notFound, "target-queue q", notFound,
			"publish - s a unconfirmed; inspect s", "s: 1 ready, 0 consumers",
			"purge s", "NOT_IMPLEMENTED - queue.purge not supported*",
			"delete s if-empty", "0",
			"delete r if-empty", "NOT_IMPLEMENTED - * with if-empty flag*",
			"delete r if-unused", "NOT_IMPLEMENTED - * with if-unused flag*",
			"delete r", "0",
			"queue e", "created e", "delete e if-empty if-unused", "0",
			"queue "+ReplyQueue, ReplyQueue+": 0 ready, 1 consumers",
			"inspect "+ReplyQueue, ReplyQueue+": 0 ready, 1 consumers",
			"inspect "+ReplyQueue+".gone", notFound)
		churn := f.b.Churn()
		f.equal("declared, created, deleted", []uint64{churn.QueuesDeclared.Load(), churn.QueuesCreated.Load(), churn.QueuesDeleted.Load()}, "[7 5 4]")
		f.equal("remaining queues", f.b.view.QueueCount("/"), 1)
		f.equal("operations reported to the admission queue", c.tracked, 9)

		f.put(f.hostLimit("/", topology.QueuesMax, new(2)))
		c.script("queue last", "created last", "queue last", "last: *", "queue more", "PRECONDITION_FAILED - * queue limit in vhost '/' (2)*")
		f.put(f.hostLimit("/", topology.QueuesMax, new(0)))
		c.call(func() {
			c.ch.DeclareTemporaryQueue("t", func(_ *Queue, err error) { c.note(errors.Is(err, ErrQueueLimit)) })
		}, "true")
	})
}

func TestQueueIsDefinedByItsDeclaration(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue exclusive exclusive; queue transient; queue default durable; queue durable x-queue-type=classic; " +
			"queue stream x-queue-type=stream x-max-age=1s")
		for name, want := range map[string]string{"exclusive": "classic {1 1 1}", "default": "quorum {0 0 0}", "durable": "classic {0 0 0}",
			"transient": fmt.Sprint("classic ", core.Owner{Node: 1, Incarnation: 1, Conn: core.AllConnections}), "stream": "stream {0 0 0}"} {
			f.equal("type and owner of "+name, fmt.Sprint(f.queue(name).Kind, " ", f.queue(name).Stream.Owner), want)
		}
		f.equal("retention", f.queue("stream").Stream.Keep.MsMax, 1000)
		f.equal("leaders of balanced queues", []core.NodeID{f.queue("transient").Stream.Leader, f.queue("default").Stream.Leader}, "[2 3]")
		f.put(policyChange(`"ha-mode":"all"`))
		c.must("queue mirrored")
		f.equal("owner of a mirrored transient queue", f.queue("mirrored").Stream.Owner, core.Owner{})
		f.define("old", topology.Label{Node: 1, Arguments: argumentsOf("x-max-length=many")}, core.Owner{})
		c.do("queue old x-max-length=many", "old: *") // an earlier release has accepted it
	}, func(_ *fixture, o *Options) { o.QueueType, o.Locator = topology.Quorum, "balanced" })
}

func TestOnlyHealthyDataNodesGetNewQueues(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		self := core.NodeInfo{Peer: core.Peer{Node: 1}, Self: true, Doubted: true, Health: core.Health{Unreachable: []core.NodeID{7}}}
		var nodes []core.NodeInfo
		for i, n := range []core.NodeInfo{{Alive: true}, {}, {Alive: true, Doubted: true}, {Alive: true, Silent: true},
			{Alive: true, Witness: true}, {Alive: true}, {Alive: true, Health: core.Health{Demoted: true}}} {
			n.Node = core.NodeID(i + 2)
			nodes = append(nodes, n)
		}
		f.node.SetNodes(append(nodes, self))
		f.equal("candidates", f.b.candidateNodes(), "[1 2]")
		f.node.SetNodes(nodes[1:3])
		f.equal("candidates without a healthy node", f.b.candidateNodes(), "[1]")
	})
}

func TestExclusiveQueueBelongsToItsConnection(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		other := f.connect(AMQP091, "ann")
		c.must("queue q exclusive; bind amq.direct q k")
		for _, command := range []string{"queue q exclusive", "queue q", "inspect q", "find q", "purge q", "delete q",
			"bind amq.direct q k", "unbind amq.direct q k"} {
			other.do(command, locked)
		}
		other.script("describe q", "q: *", "target-queue q", "q", "unbind amq.direct q k to-exchange", "ok")
		c.script("queue q exclusive", "q: *", "queue q", locked, "temporary amq.t", "amq.t", "temporary early", "early")
		f.equal("owner of the binding", f.document(topology.BindingKey("/", "amq.direct", true, "q", "k", nil)).Owner, c.owner())
		c.send("reply-queue")
		reply := c.take()[0]
		other.do("inspect "+reply, reply+": 0 ready, 1 consumers")
		tracked := c.tracked
		c.call(func() { c.ch.DeleteTemporaryQueue(f.queue("early"), c.finished) }, "finished")
		f.equal("deletions reported to the admission queue", c.tracked-tracked, 1)
		f.called("put", "*", "*")
		release := f.delayNext("put")
		c.do("publish - amq.t a unconfirmed; close-channel")
		release(nil)
		c.expect("finished")
		f.equal("first call", f.api.calls[0][0], "append")
		f.called("put", "*", "*")
		other.script("describe amq.t", notFound, "inspect "+reply, notFound, "describe q", "q: *")
		c.openChannel(2)
		c.must("temporary t")
		c.call(func() { c.Close(c.finished) }, "finished")
		f.called("put", "*", "*")
		f.equal("remaining queues", f.b.view.QueueCount("/"), 0)
	})
}

func (f *fixture) document(key string) core.Document {
	d, _ := f.node.Cluster().Get(key)
	return d
}

func TestExclusiveQueueOfAClosedConnectionIsDeleted(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q exclusive")
		f.failNext("put", failure(core.Unavailable), failure(core.Unavailable))
		c.disconnect()
		f.advance(999)
		f.equal("queue exists after two failures", f.queue("q") != nil, true)
		f.advance(1)
		f.equal("queue exists", f.queue("q") != nil, false)

		old, returned := f.connect(AMQP091, "ann"), f.connect(AMQP091, "ann")
		old.must("queue q exclusive")
		f.failNext("put", failure(core.Unavailable), failure(core.Unavailable))
		old.call(func() { old.Close(nil) })
		returned.do("queue q exclusive", unavailable)
		f.failNext("put", failure(core.Fenced))
		returned.do("queue q exclusive", "created q")
		f.advance(500)
		returned.do("inspect q", "q: *") // the retry is for the old queue

		release := f.delayNext("define")
		returned.do("queue late exclusive")
		returned.call(func() { returned.Close(nil) })
		release(nil)
		f.equal("queues", f.b.view.QueueCount("/"), 0)

		for i, owner := range []core.Owner{{Node: 2, Incarnation: 1, Conn: 77}, {Node: 1, Incarnation: 2, Conn: 77}, {Node: 1, Incarnation: 1}} {
			f.define(fmt.Sprint(i), topology.Label{Exclusive: true, Node: owner.Node}, owner)
			f.admin.do(fmt.Sprint("queue ", i, " exclusive"), locked)
		}
	})
}

func TestQueueOfASuspendedNodeCanBeClaimed(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.define("q", topology.Label{Exclusive: true, Node: 2}, ownerOn(2))
		c.must("queue own exclusive")
		f.node.Suspend(2)
		f.node.Suspend(1)
		f.settle()
		c.script("queue q exclusive", "created q", "queue own exclusive", "own: *")
		f.node.Rejoin(false)
		c.expect()
		other, closing := f.connect(AMQP091, "ann"), f.connect(AMQP091, "ann")
		closing.must("queue closing exclusive")
		closing.BeginClose()
		other.must("queue transient")
		f.node.Rejoin(true)
		c.expect("CONNECTION_FORCED - queue 'own' in vhost '/' was deleted while this node was unreachable")
		other.expect()
		closing.expect()
	})
}

func TestDeclarationReplacesATransientQueueOnlyAfterADelay(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		owner := ownerOn(2)
		owner.Conn = core.AllConnections
		f.define("q", topology.Label{Node: 2}, owner)
		original := f.queue("q").Stream.ID
		f.node.Suspend(2)
		f.settle()
		declared := failure(core.Unknown)
		c.locked(func() {
			c.ch.DeclareQueue(&wire.QueueDeclare{Queue: "q"}, func(_ QueueStatus, err error) { declared = err })
		})()
		f.advance(int(takeoverDelay.Milliseconds()) - 100)
		f.equal("stream during a short pause", f.queue("q").Stream.ID, original)
		f.advance(200)
		f.equal("result of the declaration", declared, nil)
		f.equal("node of the successor", f.queue("q").Stream.Owner.Node, 1)
	})
}

func TestQueueOnAFailedNodeIsReportedAsDown(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.define("q", topology.Label{Node: 2}, core.Owner{})
		f.define("quorum", topology.Label{Node: 2, Kind: topology.Quorum}, core.Owner{})
		f.define("local", topology.Label{Node: 1}, core.Owner{})
		f.equal("down", f.b.Down(f.queue("q")), false)
		f.changeNode(1, func(n *core.NodeInfo) { n.Alive = false })
		f.changeNode(2, func(n *core.NodeInfo) { n.Alive = false })
		for _, command := range []string{"queue q", "inspect q", "describe q", "find q", "purge q", "delete q if-empty", "delete q if-unused"} {
			c.do(command, nodeDown)
		}
		c.script("target-queue q", "q", "find quorum", "quorum", "find local", "local")
		f.setLeader("local", 0)
		c.do("find local", "local") // this node is about to rejoin
		for kind, want := range map[core.Kind][2]string{core.NoLeader: {nodeDown, timedOut}, core.Unknown: {nodeDown, timedOut},
			core.Full: {timedOut, timedOut}, core.NotExist: {notFound, notFound}, core.NotWritable: {"RESOURCE_LOCKED - * read-only*", "*"}} {
			for i, name := range []string{"q", "quorum"} {
				err := f.b.QueueError(f.queue(name), failure(kind))
				f.equal(fmt.Sprint(kind, " of ", name), err, want[i])
				f.equal("ErrQueueUnavailable", errors.Is(err, ErrQueueUnavailable), kind != core.NotExist && kind != core.NotWritable)
				f.equal("read-only", core.KindOf(err) == core.NotWritable, kind == core.NotWritable)
			}
		}
		f.calls("")
		c.do("delete q", "0")
		f.called("inspect")
	})
}

func TestDeclarationRenewsTheLeaseOfAQueue(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue plain; queue plain; queue q x-expires=1000")
		f.called("attach")
		for _, command := range []string{"queue q x-expires=1000", "inspect q no-counts", "describe q"} {
			f.advance(900)
			c.do(command, "q: 0 ready, 0 consumers")
			f.called("detach", "*")
		}
		f.failNext("attach", failure(core.Locked))
		c.must("inspect q")
		f.called("detach")
		f.advance(1000)
		c.do("inspect q", notFound)
	})
}

func TestExchangesAndBindingsFollowRabbitMQsRules(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		c.script(
			"exchange x direct", "ok", "exchange x direct", "ok", "exchange x - passive", "ok",
			"exchange x topic", "PRECONDITION_FAILED - inequivalent arg 'type'*",
			"exchange y - passive", notFound, "target-exchange y", notFound, "target-exchange x", "ok",
			"exchange y nonsense", "PRECONDITION_FAILED - unknown exchange type*",
			"exchange y direct alternate-exchange=1", "PRECONDITION_FAILED - invalid type*",
			"exchange amq.y direct", "ACCESS_REFUSED - exchange name 'amq.y' contains reserved prefix*",
			"exchange - direct", onDefault, "delete-exchange -", onDefault, "bind - q k", onDefault, "bind x - k to-exchange", onDefault,
			"unbind - q k", onDefault, "bindings - q k", onDefault,
			"delete-exchange amq.direct", "ACCESS_REFUSED - deletion of system exchange*",
			"bind y q k", "NOT_FOUND - no exchange 'y'*", "bind x y k", "NOT_FOUND - no queue 'y'*",
			"bind x y k to-exchange", "NOT_FOUND - no exchange 'y'*",
			"bind amq.headers q k x-match=some", "PRECONDITION_FAILED - Invalid x-match*",
			"exchange y fanout internal auto-delete", "ok",
			"target-exchange y", "ACCESS_REFUSED - cannot publish to internal exchange*",
			"publish y k a", "ACCESS_REFUSED - cannot publish to internal exchange*",
			"bind x y k to-exchange", "ok", "bind y q -", "ok", "publish x k b", "b accepted",
			"delete-exchange x if-unused", "PRECONDITION_FAILED - * in use",
			"unbind y q -", "ok", "unbind y q -", "ok", "exchange y - passive", notFound,
			"delete-exchange x if-unused", "ok", "exchange x - passive", notFound, "delete-exchange x", "ok",
			"exchange x direct", "ok", "bind x q k", "ok", "delete-exchange x", "ok", "bindings x q k", "0 bindings")
		f.stored("q", "b")
		c.must("bind amq.direct q k a=1 b=2; bind amq.direct q k b=2 a=1; bind amq.direct q k b=1 a=2; bind amq.direct q k a=1")
		c.script("bindings amq.direct q k", "3 bindings", "unbind amq.direct q k b=2 a=1", "ok", "bindings amq.direct q k", "2 bindings")
		f.calls("")
		c.do("bind amq.direct q k a=1", "ok")
		f.equal("calls for an existing binding", f.api.calls, "[]")
		c.do("bind amq.direct q new", "ok")
		f.equal("calls for a new binding", f.api.calls, "[[put no-wait:false]]")
	})
}

func TestSharedTopicCannotBeDeleted(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		unshare := f.share("t", 2)
		c.must("queue q; bind t q k; bind amq.fanout t-0 -; subscribe t-0")
		c.script("queue t-0 x-queue-type=stream x-max-age=1h", "t-0: *", "queue t-0 durable", "PRECONDITION_FAILED - *",
			"delete t-0", "ACCESS_REFUSED - queue *", "delete-exchange t", "ACCESS_REFUSED - exchange *")
		unshare()
		c.expect("canceled: " + notFound)
		f.equal("binding of the exchange", f.document(topology.BindingKey("/", "t", true, "q", "k", nil)).Key, "")
		f.equal("binding of the queue", f.document(topology.BindingKey("/", "amq.fanout", true, "t-0", "", nil)).Key, "")
	})
}

// Each row lists the calls of the broker API on which a command depends, while no change has reached the other nodes.
func TestOperationReportsTheFailureOfEachCall(t *testing.T) {
	for _, row := range [][3]string{
		{"queue new", "define", "created new"}, {"temporary new", "define", "new"}, {"reply-queue", "define", ReplyQueue + ".*"},
		{"queue q", "confirm inspect", "q: *"}, {"inspect s", "find find", "s: *"}, {"find new", "sync", notFound},
		{"purge q", "purge", "0"}, {"delete q", "inspect put", "0"}, {"delete new", "sync confirm", "0"}, {"consume q", "attach", "ok"},
		{"exchange new direct", "put", "ok"}, {"exchange x direct", "confirm", "ok"}, {"exchange x - passive", "confirm", "ok"},
		{"exchange new - passive", "sync", notFound}, {"delete-exchange x", "put", "ok"}, {"delete-exchange new", "sync confirm", "ok"},
		{"bind x q new", "put", "ok"}, {"bind x q k", "confirm", "ok"}, {"bind x new k", "sync", notFound},
		{"unbind x q k", "put", "ok"}, {"unbind x q new", "sync confirm", "ok"}, {"bindings x q k", "sync", "1 bindings"},
		{"sync", "sync", "ok"}, {"publish new k a", "sync", notFound}, {"publish x new a", "sync", "a unroutable"},
	} {
		command, verbs := row[0], strings.Fields(row[1])
		run(t, func(f *fixture, c *conn) {
			f.admin.must("queue q; queue s x-queue-type=stream; exchange x direct; bind x q k")
			f.api.confirmed = 1
			for n, verb := range verbs {
				delay := func() func(error) {
					for _, earlier := range verbs[:n] {
						f.failNext(earlier, nil)
					}
					release := f.delayNext(verb)
					c.do(command)
					f.equal(command+": busy", []bool{c.ch.Busy(), c.ch.Synchronizing()}, "[true true]")
					return release
				}
				delay()(failure(core.Unavailable))
				if slices.Contains([]string{"inspect", "find", "purge", "attach"}, verb) {
					c.expect(timedOut)
				} else {
					c.expect(unavailable)
				}
				f.equal(command+": busy", []bool{c.ch.Busy(), c.ch.Synchronizing()}, "[false false]")
				delay()(failure(core.NotWritable))
				c.expect("RESOURCE_LOCKED - *")
				release := delay()
				c.do("close-channel", "finished")
				release(failure(core.Unavailable))
				c.expect()
				c.openChannel(uint16(n + 2))
			}
			c.do(command, row[2])
		})
	}
	equal(t, "reply", AsReply(errors.New("foreign")), "INTERNAL_ERROR - foreign")
	equal(t, "cause", core.KindOf(metadataError(failure(core.NotWritable))), core.NotWritable)
}

func TestOperationSeesConcurrentChanges(t *testing.T) {
	for _, row := range []struct{ command, during, change, want, check, state string }{
		{"find new", "sync", "queue new", "new", "", ""},
		{"exchange new - passive", "sync", "exchange new direct", "ok", "", ""},
		{"delete new", "sync", "queue new; publish - new a", "1", "find new", notFound},
		{"delete-exchange new", "sync", "exchange new direct", "ok", "target-exchange new", notFound},
		{"bind x new k", "sync", "queue new", "ok", "bindings x new k", "1 bindings"},
		{"unbind x q new", "sync", "bind x q new", "ok", "bindings x q new", "0 bindings"},
		{"publish x new a", "sync", "bind x q new", "a accepted", "inspect q", "q: 1 ready*"},
		{"publish x new a CC=other,", "sync", "bind x q other", "a accepted", "inspect q", "q: 1 ready*"},
		{"publish x new a CC=other, other-protocol", "sync", "bind x q other", "a accepted", "inspect q", "q: 1 ready*"},
		{"publish x new a", "sync", "delete-exchange x", notFound, "", ""},
		{"publish new k a", "sync", "exchange new direct; bind new q k", "a accepted", "inspect q", "q: 1 ready*"},
		{"queue new", "define", "queue new", "new: *", "", ""},
		{"queue new", "define", "queue new durable", "PRECONDITION_FAILED - *", "", ""},
		{"queue q", "inspect", "delete q", "created q", "find q", "q"},
		{"inspect q", "inspect", "delete q", notFound, "", ""},
		{"delete q", "inspect", "delete q", "0", "", ""},
		{"delete q", "inspect", "delete q; queue q; publish - q a", "1", "find q", notFound},
		{"delete q", "put", "delete q", "0", "", ""},
		{"delete q", "put", "delete q; queue q; publish - q a", "1", "find q", notFound},
		{"exchange new direct", "put", "exchange new direct", "ok", "", ""},
		{"exchange new direct", "put", "exchange new topic", "PRECONDITION_FAILED - *", "", ""},
		{"delete-exchange x", "put", "delete-exchange x; exchange x topic", "ok", "target-exchange x", notFound},
		{"bind x q new", "put", "delete q; queue q", "ok", "publish x new a", "a accepted"},
		{"bind x q new", "put", "delete q", notFound, "", ""},
		{"unbind x q k", "put", "delete-exchange x; exchange x direct; bind x q k", "ok", "bindings x q k", "0 bindings"},
	} {
		run(t, func(f *fixture, c *conn) {
			f.admin.must("queue q; exchange x direct auto-delete; bind x q k; queue other; bind x other k")
			if strings.HasPrefix(row.command, "unbind") {
				f.admin.must("delete other")
			}
			release := f.delayNext(row.during)
			c.do(row.command)
			f.admin.must(row.change)
			release(nil)
			if f.expect(row.command+" during "+row.change, c.take(), row.want); row.check != "" {
				c.do(row.check, row.state)
			}
		})
	}
}

func TestChangeIsRepeatedAfterThisNodeWasPaused(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.failNext("define", failure(core.Fenced))
		f.failNext("put", failure(core.Fenced))
		c.script("queue q", "created q", "bind amq.direct q k", "ok", "publish amq.direct k a", "a accepted")
	})
}

func TestChangesWithoutResponseAreConfirmedByTheNextOperation(t *testing.T) {
	for _, change := range []string{"queue new", "exchange new direct"} {
		run(t, func(f *fixture, c *conn) {
			f.admin.must("queue q")
			f.api.confirmed = f.node.Cluster().Confirmed()
			c.must("queue q")
			f.called("confirm")
			c.ch.SetNoWait(true)
			c.must(change)
			f.called("put", "no-wait:true")
			c.must(change + "; find q")
			f.called("confirm")
			c.ch.SetNoWait(false)
			c.must("find q")
			f.called("confirm", "")
			f.node.SetCurrent(false) // without a majority, it would wait forever
			c.must("find q")
			f.called("confirm")
		})
	}
}

func TestArgumentsAreComparedByNameTypeAndValue(t *testing.T) {
	values := map[string]wire.Value{"a": {Type: wire.TypeString, Raw: []byte("x")}}
	for want, table := range map[string]wire.Table{"true": argumentsOf("a=x"), "false for the value": argumentsOf("a=y"),
		"false for the name": argumentsOf("a=x b=x"), "false for the type": wire.Table(nil).PutArray("a", wire.Array("x"))} {
		equal(t, want, hasOnly(table, values), want == "true")
	}
}

// Concurrent clients can create two bindings that differ only in the order of their arguments.
func TestUnbindPrefersTheBindingWithTheSameOrderOfArguments(t *testing.T) {
	for _, orders := range [][2]string{{"a=1 b=2", "b=2 a=1"}, {"b=2 a=1", "a=1 b=2"}} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q")
			release := f.delayNext("put")
			c.do("bind amq.direct q k a=1 b=2")
			f.admin.must("bind amq.direct q k b=2 a=1")
			release(nil)
			c.expect("ok")
			c.script("bindings amq.direct q k", "2 bindings", "unbind amq.direct q k "+orders[0], "ok")
			for i, order := range orders {
				f.equal(order+" is bound", f.b.view.Bound("/", topology.BindingKey("/", "amq.direct", true, "q", "k", argumentsOf(order))), i == 1)
			}
			c.script("unbind amq.direct q k "+orders[0], "ok", "bindings amq.direct q k", "0 bindings")
		})
	}
}

func TestBindFollowsAQueueThatIsRecreatedAgainAndAgain(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		release := f.delayNext("put")
		c.do("bind amq.direct q k")
		for range 6 {
			c.expect()
			f.admin.must("delete q; queue q")
			previous := release
			release = f.delayNext("put")
			previous(nil)
		}
		release(nil)
		c.expect("ok")
		f.equal("bound", len(f.b.view.QueueBindings(f.queue("q"))), 1)
	})
}

func TestDeletionIfUnusedFailsIfAConsumerSubscribesMeanwhile(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; bind amq.direct q k")
		release := f.delayNext("put")
		c.do("delete q if-unused")
		f.admin.must("consume q credit=0")
		release(nil)
		c.expect("PRECONDITION_FAILED - * in use")
		c.script("describe q", "q: 0 ready, 1 consumers", "bindings amq.direct q k", "1 bindings")
	})
}
