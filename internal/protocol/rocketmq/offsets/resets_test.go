package offsets_test

import (
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// resetFixture is a queue with 20 messages, in which the group cg has committed offset 10.
type resetFixture struct {
	*Server
	t     *testing.T
	admin *Client
}

func newResetFixture(t *testing.T) resetFixture {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	f := resetFixture{s, t, s.Dial(t)}
	for range 20 {
		WantCode(t, f.admin.Produce("t", 0, "", "message"), wire.Success)
	}
	f.commit(f.admin, 10)
	return f
}

func (f resetFixture) commit(r *Client, offset int) {
	f.t.Helper()
	WantCode(f.t, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": "t", "queueId": 0, "commitOffset": offset}, ""), wire.Success)
}

func (f resetFixture) reset(offset int) {
	f.t.Helper()
	WantCode(f.t, f.admin.Ask(wire.ResetOffsets, Fields{"group": "cg", "topic": "t", "queueId": 0, "offset": offset, "isForce": true}, ""), wire.Success)
}

// pull reads from an offset, and commits it.
func (f resetFixture) pull(r *Client, offset int) wire.Command {
	response, _ := r.Pull("t", 0, offset, Fields{"consumerGroup": "cg", "commitOffset": offset, "sysFlag": wire.PullCommit | wire.PullSubscription})
	return response
}

// expect checks the offset that queries return, and the last one in the stream, which compaction and backups keep.
func (f resetFixture) expect(when string, want int64) {
	f.t.Helper()
	f.Sleep(time.Second)
	response := f.admin.Ask(wire.QueryConsumerOffset, Fields{"consumerGroup": "cg", "topic": "t", "queueId": 0}, "")
	if got := response.Int("offset", -1); got != want {
		f.t.Errorf("%s: the offset is %d, want %d", when, got, want)
	}
	answers := make(chan core.ReadAnswer, 1)
	f.Node.Core.Log().Read(core.Read{Parts: []core.ReadPart{{Stream: f.Offsets.Stream().ID(), BytesMax: 1 << 20}}, BytesMax: 1 << 20},
		func(as []core.ReadAnswer) { answers <- as[0] })
	f.Sleep(0)
	var last byte
	for _, batch := range (<-answers).Batches {
		if err := record.Each(batch, record.UnpackedMax, func(_ core.Offset, r *core.Record) bool { last = r.Value[7]; return true }); err != nil {
			f.t.Fatal(err)
		}
	}
	if int64(last) != want {
		f.t.Errorf("%s: the last record has offset %d, want %d", when, last, want)
	}
}

func TestResetHoldsUntilAConsumerPullsFromIt(t *testing.T) {
	f := newResetFixture(t)
	consumer := f.Dial(t)
	WantCode(t, f.pull(consumer, 15), wire.Success)
	f.reset(5)
	f.expect("after a pull's commit that was still in its connection", 5)

	f.commit(consumer, 20)
	moved := f.pull(consumer, 16)
	if next := moved.Int("nextBeginOffset", -1); moved.Code != wire.PullOffsetMoved || next != 5 {
		t.Errorf("a pull from the old position got code %d and offset %d, want PULL_OFFSET_MOVED to 5", moved.Code, next)
	}
	f.commit(consumer, 20)
	f.expect("after commits that were sent before the consumer knew", 5)

	restarted := f.Beside(t, Options{}).Dial(t)
	f.commit(restarted, 20)
	f.expect("after such a commit on a restarted node", 5)

	WantCode(t, f.pull(consumer, 5), wire.Success)
	f.commit(consumer, 8)
	f.expect("after the consumer has moved", 8)
	f.commit(restarted, 7)
	f.expect("after a commit on the other node", 7)
}

func TestConsumerThatIgnoresAResetCanContinue(t *testing.T) {
	f := newResetFixture(t)
	consumer := f.Dial(t)
	f.reset(5)
	WantCode(t, f.pull(consumer, 15), wire.PullOffsetMoved)
	WantCode(t, f.pull(consumer, 15), wire.Success)
	f.expect("after its second pull", 15)
}

func TestPopOffsetMovesBackwardOnlyByAReset(t *testing.T) {
	f := newResetFixture(t)
	store, q := f.Offsets, f.Store.Queue("t", "broker-1", 0)
	before := store.Generation("cg", q)
	store.CommitPopped("cg", q, 18, before)
	store.CommitPopped("cg", q, 12, before)
	f.expect("after a commit from an outdated ledger", 18)

	f.reset(5)
	store.CommitPopped("cg", q, 19, before)
	f.expect("after a commit that preceded the reset", 5)
	store.CommitPopped("cg", q, 6, store.Generation("cg", q))
	f.expect("after a new commit", 6)
}

func TestRestatedOffsetDoesNotReplaceANewerCommit(t *testing.T) {
	f := newResetFixture(t)
	f.expect("at first", 10)
	late := f.Offsets.Restated("cg", f.BrokerQueue("t"))
	f.commit(f.admin, 11)
	f.Offsets.Append([]core.Record{late})
	f.expect("after the late record", 11)
}

func TestSecondResetOfOneQueueMovesForwardWithoutForce(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	r.Fill("t", 1, 20)
	queue := Fields{"consumerGroup": "cg", "topic": "t", "queueId": 0, "commitOffset": 20}
	WantCode(t, r.Ask(wire.UpdateConsumerOffset, queue, ""), wire.Success)
	for _, offset := range []int{5, 15} { // the requests of mqadmin resetOffsetByTime
		queue["commitOffset"] = offset
		WantCode(t, r.Ask(wire.UpdateConsumerOffset, queue, ""), wire.Success)
		WantCode(t, r.Ask(wire.ResetOffsets, Fields{"group": "cg", "topic": "t", "queueId": 0, "offset": offset}, ""), wire.Success)
		answer := r.Ask(wire.QueryConsumerOffset, queue, "")
		Equal(t, "offset", answer.Int("offset", -1), int64(offset))
	}
}
