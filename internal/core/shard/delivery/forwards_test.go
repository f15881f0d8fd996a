package delivery_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/delivery"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/shardtest"
)

// expiringQueues returns queues of one shard, with two expired messages of the given size each. The function runs them,
// and returns how many messages each has begun to forward.
func expiringQueues(t *testing.T, sizes ...int) (*fixture, []*shardtest.Replica, func() []int) {
	f := newFixture(t, mirror, core.QueueSettings{TTLMs: 1000, ForwardTo: []byte("x")})
	var queues []*shardtest.Replica
	for _, size := range sizes {
		q := f.Leader(core.Definition{Policy: mirror, Queue: f.r.Def.Queue}, 1, 2)
		r := f.table.Add(q.ID, &delivery.Replica{Replica: q.Base()})
		f.d.Start(r)
		q.Add(string(make([]byte, size)))
		q.Add(string(make([]byte, size)))
		queues = append(queues, q)
	}
	f.Advance(2 * core.Second)
	return f, queues, func() []int {
		started := make([]int, len(queues))
		f.RenewLease()
		for range 20 {
			f.Advance(100 * core.Microsecond)
			for i, q := range queues {
				if q.Ready {
					f.d.Dispatch(f.table.Get(q.ID))
					q.Commit()
					started[i] += len(f.Take().Forwards)
				}
			}
		}
		return started
	}
}

func TestQueuesTakeTurnsAtForwardingLargeMessages(t *testing.T) {
	f, queues, run := expiringQueues(t, 2<<20, 2<<20, 2<<20, 10)
	equal(t, "at first", run(), []int{1, 1, 0, 1})
	f.d.Forwarded(&request.ForwardDone{Stream: queues[0].ID})
	equal(t, "after a result", run(), []int{0, 0, 1, 0})
	f.table.Get(queues[1].ID).StepDown()
	queues[1].Ready = false
	equal(t, "after a leadership has ended", run(), []int{1, 0, 0, 1})
}

func TestQueuesThatCannotReadDoNotStopOthersFromForwarding(t *testing.T) {
	f, queues, run := expiringQueues(t, 2<<20, 2<<20, 2<<20)
	queues[0].DropTail()
	queues[1].DropTail()
	equal(t, "while the reads are recent", run(), []int{0, 0, 0})
	f.Advance(5 * core.Second)
	equal(t, "later", run(), []int{0, 0, 1})
}

func TestQueueThatCannotReadDoesNotKeepTheLoopBusy(t *testing.T) {
	f, queues, run := expiringQueues(t, 2<<20, 600<<10, 1<<20)
	queues[2].DropTail() // its first message is larger than the rest of the window
	equal(t, "started", run(), []int{1, 2, 0})
	f.Advance(5 * core.Second)
	run()
	f.Marked()
	f.Advance(core.Millisecond)
	equal(t, "another turn", f.Marked(), false)
}

func TestReplacedQueueIgnoresAFailureFromAnEarlierEpoch(t *testing.T) {
	settings := core.QueueSettings{TTLMs: 1000, ForwardTo: []byte("x")}
	settings.Replaced = true
	f := newFixture(t, mirror, settings)
	f.base.Add("a")
	f.expect("fresh")
	f.Advance(2 * core.Second)
	f.expect("expired")
	equal(t, "attempts", len(f.Take().Forwards), 1)

	failure := core.Fail("forward", core.Unavailable, "not rejoined")
	f.d.Forwarded(&request.ForwardDone{Stream: f.r.ID, Epoch: f.r.Def.Epoch - 1, Err: failure})
	equal(t, "attempting after an earlier attempt has failed", f.r.Queue.Attempting(0), true)
	f.d.Forwarded(&request.ForwardDone{Stream: f.r.ID, Epoch: f.r.Def.Epoch, Err: failure})
	equal(t, "attempting after the current one has failed", f.r.Queue.Attempting(0), false)
}
