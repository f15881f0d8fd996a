package rocketmq

import (
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rocketmq/wire"
)

// resetFixture is a queue with 20 messages, in which the group cg has committed offset 10.
type resetFixture struct {
	*served
	t     *testing.T
	admin *raw
}

func newResetFixture(t *testing.T) resetFixture {
	s := simulate(t, Options{})
	s.makeTopic(t, "t", 1)
	f := resetFixture{s, t, s.raw(t)}
	for range 20 {
		wantCode(t, f.admin.put("t", 0, "", "message"), wire.Success)
	}
	f.commit(f.admin, 10)
	return f
}

func (f resetFixture) commit(r *raw, offset int) {
	f.t.Helper()
	wantCode(f.t, r.ask(wire.UpdateConsumerOffset, fields{"consumerGroup": "cg", "topic": "t", "queueId": 0, "commitOffset": offset}, ""), wire.Success)
}

func (f resetFixture) reset(offset int) {
	f.t.Helper()
	wantCode(f.t, f.admin.ask(wire.ResetOffsets, fields{"group": "cg", "topic": "t", "queueId": 0, "offset": offset, "isForce": true}, ""), wire.Success)
}

// pull reads from an offset, and commits it.
func (f resetFixture) pull(r *raw, offset int) wire.Command {
	response, _ := r.get("t", 0, offset, fields{"consumerGroup": "cg", "commitOffset": offset, "sysFlag": wire.PullCommit | wire.PullSubscription})
	return response
}

// expect checks the offset that queries return, and the last one in the stream, which compaction and backups keep.
func (f resetFixture) expect(when string, want int64) {
	f.t.Helper()
	f.sleep(time.Second)
	response := f.admin.ask(wire.QueryConsumerOffset, fields{"consumerGroup": "cg", "topic": "t", "queueId": 0}, "")
	if got := response.Int("offset", -1); got != want {
		f.t.Errorf("%s: the offset is %d, want %d", when, got, want)
	}
	answers := make(chan core.ReadAnswer, 1)
	f.core.Log().Read(core.Read{Parts: []core.ReadPart{{Stream: f.offsets.stream.Load().ID(), BytesMax: 1 << 20}}, BytesMax: 1 << 20},
		func(as []core.ReadAnswer) { answers <- as[0] })
	f.sleep(0)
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
	consumer := f.raw(t)
	wantCode(t, f.pull(consumer, 15), wire.Success)
	f.reset(5)
	f.expect("after a pull's commit that was still in its connection", 5)

	f.commit(consumer, 20)
	moved := f.pull(consumer, 16)
	if next := moved.Int("nextBeginOffset", -1); moved.Code != wire.PullOffsetMoved || next != 5 {
		t.Errorf("a pull from the old position got code %d and offset %d, want PULL_OFFSET_MOVED to 5", moved.Code, next)
	}
	f.commit(consumer, 20)
	f.expect("after commits that were sent before the consumer knew", 5)

	restarted := f.beside(t, Options{}).raw(t)
	f.commit(restarted, 20)
	f.expect("after such a commit on a restarted node", 5)

	wantCode(t, f.pull(consumer, 5), wire.Success)
	f.commit(consumer, 8)
	f.expect("after the consumer has moved", 8)
	f.commit(restarted, 7)
	f.expect("after a commit on the other node", 7)
}

func TestConsumerThatIgnoresAResetCanContinue(t *testing.T) {
	f := newResetFixture(t)
	consumer := f.raw(t)
	f.reset(5)
	wantCode(t, f.pull(consumer, 15), wire.PullOffsetMoved)
	wantCode(t, f.pull(consumer, 15), wire.Success)
	f.expect("after its second pull", 15)
}

func TestPopOffsetMovesBackwardOnlyByAReset(t *testing.T) {
	f := newResetFixture(t)
	host, q := popHost{f.Front}, f.queueAt("t", "broker-1", 0)
	before := host.Generation("cg", q)
	host.Commit("cg", q, 18, before)
	host.Commit("cg", q, 12, before)
	f.expect("after a commit from an outdated ledger", 18)

	f.reset(5)
	host.Commit("cg", q, 19, before)
	f.expect("after a commit that preceded the reset", 5)
	host.Commit("cg", q, 6, host.Generation("cg", q))
	f.expect("after a new commit", 6)
}

func TestRestatedOffsetDoesNotReplaceANewerCommit(t *testing.T) {
	f := newResetFixture(t)
	f.expect("at first", 10)
	f.offsets.mu.Lock()
	late, order := f.offsets.restated(string(offsetKey(nil, []byte("cg"), f.queueAt("t", "broker-1", 0))))
	f.offsets.mu.Unlock()
	f.commit(f.admin, 11)
	f.offsets.append(core.Append{Records: []core.Record{f.offsets.ordered(late, order)}})
	f.expect("after the late record", 11)
}
