package model

import (
	"fmt"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
)

const deleteRetryMs = int(deleteRetryDelay / time.Millisecond)

func TestDeletionOfAnExclusiveQueueIsRetriedOnlyAfterAFailure(t *testing.T) {
	for _, row := range []struct {
		result error
		logged string
		puts   int
	}{{nil, "", 1}, {failure(core.NotExist), "", 1}, {failure(core.Unavailable), "failed to delete exclusive queue; will retry", 2}} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q exclusive")
			f.calls("")
			f.failNext("put", row.result)
			c.disconnect()
			f.advance(3 * deleteRetryMs)
			f.equal(fmt.Sprint("log after ", row.result), f.log.Messages(), row.logged)
			f.equal(fmt.Sprint("attempts after ", row.result), len(f.calls("put")), row.puts)
		})
	}
}

func TestRetriedDeletionLeavesASuccessorQueueAlone(t *testing.T) {
	for commands, want := range map[string]string{"queue q exclusive; delete q": notFound, "queue q exclusive; publish - q a": "q: 1 ready*"} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q exclusive")
			f.failNext("put", failure(core.Unavailable))
			c.disconnect()
			successor := f.connect(AMQP091, "ann")
			successor.must(commands)
			f.calls("")
			f.advance(deleteRetryMs)
			f.called("put")
			successor.do("inspect q", want)
		})
	}
}

func TestRepeatedCloseDeletesAnExclusiveQueueOnce(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q exclusive")
		f.calls("")
		release := f.delayNext("put")
		c.call(func() { c.Close(nil); c.Close(nil) })
		release(nil)
		f.called("put", "*")
	})
}

func TestDeleteIfEmptyKeepsAnyMixOfReadyAndDelayedMessages(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.put(policyChange(`"trine-kind":"quorum","delayed-retry-type":"all","delayed-retry-min":1000`))
		c.must("queue q durable; publish - q a; consume q credit=1; return 0; detach")
		for ready := range 3 {
			c.script("inspect q", fmt.Sprint("q: ", ready, " ready*"), "delete q if-empty", "PRECONDITION_FAILED - * not empty")
			c.must("publish - q b")
		}
	})
}

func TestQueueHasItsSettingsWithoutALaterAlteration(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue s x-queue-type=stream x-max-age=2s x-max-length-bytes=5000; queue q x-queue-type=quorum")
		f.called("put")
		keep := f.queue("s").Stream.Keep
		f.equal("retention", []int64{keep.MsMax, keep.BytesMax}, "[2000 5000]")
		f.equal("tracks returns", f.queue("q").Stream.Queue.TrackReturns, true)
	})
}

func TestNewQueueIsNotAlteredByMetadataThatMayBeOutdated(t *testing.T) {
	for syncError, want := range map[error]int{nil: 1, failure(core.Unavailable): 0} {
		run(t, func(f *fixture, c *conn) {
			release := f.delayNext("define")
			c.do("queue q")
			f.put(policyChange(`"max-length":7`))
			f.failNext("sync", syncError)
			release(nil)
			c.expect("created q")
			f.equal(fmt.Sprint("alterations after ", syncError), len(f.calls("put")), want)
		})
	}
}

func TestInspectionAppliesAPendingTTLOnlyToAnEmptyQueue(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		check := func(state string, inspections int, ttl int64) {
			t.Helper()
			f.calls("")
			c.must("inspect q")
			f.equal("inspections and TTL "+state, []any{len(f.calls("inspect")), f.queue("q").Stream.Queue.TTLMs}, []any{inspections, ttl})
		}
		c.must("queue q")
		check("without a policy", 1, -1)
		c.must("publish - q a")
		f.put(policyChange(`"message-ttl":100`))
		check("with a message", 1, -1)
		c.must("purge q")
		check("after the purge", 2, 100)
	})
}

func TestOnlyAnUnreplicatedQueueIsDownWithItsLeader(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		f.define("q", topology.Label{Node: 2}, core.Owner{})
		f.changeNode(2, func(n *core.NodeInfo) { n.Alive = false })
		for policy, want := range map[core.Policy]bool{core.Single(core.FlushLazy): true, core.Primary(2, core.FlushLazy): false,
			core.Majority(1): false, core.Majority(3): false} {
			f.changeStream("q", func(s *core.Stream) { s.Policy = policy })
			f.equal(fmt.Sprintf("down with %+v", policy), f.b.Down(f.queue("q")), want)
		}
	})
}

func TestStreamChangeCancelsConsumersOnlyIfTheirQueueIsDown(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.define("q", topology.Label{Node: 2}, core.Owner{})
		c.must("exchange x x-recent-history; consume q")
		f.setLeader("q", 2)
		store := *f.b.view.Store(topology.History, "/", "x").Stream
		f.onLoop(func() { f.b.streamChanged(&store, false) })
		c.expect()
		f.changeNode(2, func(n *core.NodeInfo) { n.Alive = false })
		f.setLeader("q", 2)
		c.expect("canceled: " + nodeDown)
	})
}

func TestQuorumOptionsApplyOnlyToQuorumQueues(t *testing.T) {
	for _, options := range []QuorumOptions{{}, {NackIsNotFailure: true}, {CancelOnTimeout: true}} {
		run(t, func(f *fixture, c *conn) {
			for kind, want := range map[string]QuorumOptions{"classic": {}, "stream": {}, "quorum": options} {
				c.must("queue " + kind + " x-queue-type=" + kind)
				f.equal("options of "+kind, f.b.QuorumOptions(f.queue(kind)), want)
			}
		}, func(_ *fixture, o *Options) { o.Quorum = options })
	}
}
