package rocketmq

import (
	"fmt"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// withOffset returns a simulated broker on which the group cg has committed the offset 1 of the queue of a topic.
func withOffset(t *testing.T) (*served, *raw, *topology.Queue) {
	s := simulate(t, Options{})
	s.makeTopic(t, "topic", 1)
	r := s.raw(t)
	r.commitOffset(1)
	return s, r, s.queueAt("topic", topology.HomeGroup(1), 0)
}

func TestOffsetKeyNamesGroupTopicBrokerAndQueue(t *testing.T) {
	for shared, want := range map[bool]string{false: "g\x00t\x00b\x001", true: "g\x00t\x00b\x007"} {
		equal(t, "key", string(offsetKey(nil, []byte("g"), &topology.Queue{Topic: "t", Group: "b", ID: 1, Number: 7, Shared: shared})), want)
	}
}

func TestOffsetIsConfirmedOnlyOnceItIsReplicated(t *testing.T) {
	s, r, _ := withOffset(t)
	s.change(core.Change{Stream: offsetsName, Alter: &core.Alteration{Policy: new(core.InSync(3, 2, core.FlushEach))}})
	wantCode(t, r.ask(wire.UpdateConsumerOffset, fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0, "commitOffset": 2}, ""), wire.SystemError)
}

func TestOffsetsFollowTheRecordsOfTheirStream(t *testing.T) {
	s, _, q := withOffset(t)
	o, stream := &s.offsets, s.offsets.stream.Load()
	read := func(base core.Offset, records ...core.Record) *core.ReadAnswer {
		var b record.Builder
		b.Reset(core.SessionOf(1), 0, 0)
		b.AddAll(records, nil)
		batch := b.Finish()
		record.SetBase(batch, base, 1)
		return &core.ReadAnswer{Batches: [][]byte{batch}, Committed: 99}
	}
	commit := func(group string, at core.Offset, history core.Revision) core.Record {
		return offsetRecordIn(core.Truncation{Revision: history}, []byte(group), q, at)
	}
	state := func(next core.Offset, groups string, histories int) {
		t.Helper()
		got := ""
		for _, group := range o.groups() {
			at, _ := o.get(group, q)
			got += fmt.Sprint(group, at, o.topicsOf(group))
		}
		equal(t, "position, offsets and histories", []any{o.next, got, len(o.histories)}, []any{next, groups, histories})
	}
	o.take(stream, read(0, commit("old", 1, 0), commit("a", 2, 7), commit("b", 3, 7)), false)
	state(3, "a2 [topic]b3 [topic]cg1 [topic]", 2)
	o.take(stream, read(3, commit("a", 4, 0), core.Record{Key: commit("b", 0, 0).Key}, commit("", 1, 0),
		core.Record{Key: []byte("no separator"), Value: make([]byte, 8)}), false)
	state(7, "a4 [topic]cg1 [topic]", 0)
	o.take(nil, read(7, commit("a", 5, 0)), false) // of a stream that was replaced
	o.take(stream, &core.ReadAnswer{Batches: [][]byte{{1}, read(7, commit("a", 5, 0)).Batches[0]}}, false)
	state(7, "a4 [topic]cg1 [topic]", 0)
	o.take(stream, &core.ReadAnswer{Start: 10, Committed: 20}, true)
	state(10, "a4 [topic]cg1 [topic]", 0)
	o.take(stream, &core.ReadAnswer{Committed: 20}, false)
	state(20, "a4 [topic]cg1 [topic]", 0)
}

func TestOffsetsAreDiscardedOnlyWithTheirOwnStream(t *testing.T) {
	for _, c := range []struct{ same, gone, kept bool }{{true, false, true}, {false, true, true}, {true, true, false}, {false, false, false}} {
		s, _, _ := withOffset(t)
		stream, want := *s.broker.Streams().Lookup(offsetsName), s.offsets.stream.Load().ID()
		if !c.same {
			stream.ID++
		}
		if !c.kept {
			want = map[bool]core.StreamID{false: stream.ID}[c.gone]
		}
		s.offsets.streamChanged(&stream, c.gone)
		equal(t, fmt.Sprint(c), []any{len(s.offsets.groups()) > 0, s.offsets.stream.Load().ID()}, []any{c.kept, want})
	}
}

func TestOffsetQueryWaitsUntilThisNodeHasAllCommits(t *testing.T) {
	s, r, _ := withOffset(t)
	var results []error
	current := func() {
		s.offsets.current(func(err error) { results = append(results, err) })
		s.sim.advance(0)
	}
	finished := func(want ...error) {
		t.Helper()
		s.sleep(100 * time.Millisecond)
		equal(t, "results", results, want)
		results = nil
	}
	s.sim.syncFails.Store(true)
	current()
	s.sim.syncFails.Store(false)
	s.failOn("find", offsetsName)
	current()
	finished(errInjected, errInjected)

	s.failOn("read", offsetsName)
	r.commitOffset(2)
	current()
	s.offsets.take(s.offsets.stream.Load(), &core.ReadAnswer{}, false)
	finished()
	s.broker.Fail(nil)
	finished(nil)
	r.commitOffset(3)
	finished()

	restore := core.Change{Key: front.PendingOffsetsKey(string(interop.Name), ""), Value: []byte("{}")}
	s.change(restore)
	current()
	finished()
	s.sim.syncFails.Store(true)
	finished(errInjected)
	s.sim.syncFails.Store(false)
	current()
	s.change(core.Change{Key: restore.Key})
	finished(nil)

	s.failOn("read", offsetsName)
	r.commitOffset(4)
	current()
	s.change(core.Change{Stream: offsetsName})
	finished(nil)
}

func TestOffsetsAreDeletedByGroupOrByTopic(t *testing.T) {
	for _, c := range [][3]string{{"cg", "", "[] [other topic]"}, {"", "topic\x00", "[other] [other]"}, {"g2", "other\x00", "[other topic] [topic]"},
		{"none", "", "[other topic] [other topic]"}} {
		s, r, _ := withOffset(t)
		s.makeTopic(t, "other", 1)
		for _, at := range [][2]string{{"cg", "other"}, {"g2", "other"}, {"g2", "topic"}} {
			wantCode(t, r.ask(wire.UpdateConsumerOffset, fields{"consumerGroup": at[0], "topic": at[1], "queueId": 0, "commitOffset": 1}, ""), wire.Success)
		}
		result := error(errInjected)
		s.offsets.forget(c[0], c[1], func(err error) { result = err })
		s.sim.advance(0)
		equal(t, "result and topics", []any{result, fmt.Sprint(s.offsets.topicsOf("cg"), s.offsets.topicsOf("g2"))}, []any{nil, c[2]})
	}
}

func TestStandbyDoesNotCreateTheStreamOfOffsets(t *testing.T) {
	s := simulate(t, Options{})
	s.makeTopic(t, "topic", 1)
	s.putCopied(t, core.Change{Key: core.ReadOnlyKey, Value: []byte("{}")})
	s.offsets.append(core.Append{Records: make([]core.Record, 1)})
	wantCode(t, s.raw(t).ask(wire.UpdateConsumerOffset, fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0, "commitOffset": 1}, ""),
		wire.ServiceNotAvailable)
	s.putCopied(t, core.Change{Key: core.ReadOnlyKey})
	s.raw(t).commitOffset(1)
	s.putCopied(t, core.Change{Key: core.ReadOnlyKey, Value: []byte("{}")})
	s.raw(t).commitOffset(2) // the stream's role decides
}

func TestOffsetsOfPullsAreCommittedTogetherAfter100Milliseconds(t *testing.T) {
	s, r, q := withOffset(t)
	r.fill("topic", 1, 9)
	pull := func(group string, at int) {
		r.get("topic", 0, at, fields{"consumerGroup": group, "sysFlag": wire.PullSubscription | wire.PullCommit, "commitOffset": at})
	}
	stored := func(after time.Duration, at int64, records core.Offset) {
		t.Helper()
		s.sim.advance(after * time.Millisecond)
		got, _ := s.offsets.get("cg", q)
		equal(t, "offset, records and bytes owed", []any{got, s.offsets.next, r.pipe().wire.owed}, []any{at, records, 0})
	}
	pull("cg", 2)
	stored(50, 1, 1)
	pull("other", 2)
	pull("cg", 3)
	stored(49, 1, 1)
	stored(1, 3, 3)
	pull("cg", 4)
	stored(99, 3, 3)
	stored(1, 4, 4)

	conn := r.pipe().conn
	conn.Locked(func(now core.Now) { // in one turn with an explicit commit
		conn.updates.add(offsetRecord([]byte("cg"), q, 5), nil)
		conn.carried(now, []byte("cg"), q, 6)
		conn.EndTurn(now)
		equal(t, "bytes owed", r.pipe().wire.owed, len(offsetKey(nil, []byte("cg"), q))+8+core.EntryOverhead)
	})
	stored(0, 6, 5)
}

func TestLateCommitDoesNotApplyToARecreatedTopic(t *testing.T) {
	s, r, _ := withOffset(t)
	r.fill("topic", 1, 9)
	r.get("topic", 0, 5, fields{"consumerGroup": "cg", "sysFlag": wire.PullSubscription | wire.PullCommit, "commitOffset": 5})
	wantCode(t, s.raw(t).ask(wire.DeleteTopic, fields{"topic": "topic"}, ""), wire.Success)
	s.sim.advance(time.Second)
	s.makeTopic(t, "topic", 1)
	q := s.queueAt("topic", topology.HomeGroup(1), 0)
	_, inherited := s.offsets.get("cg", q)
	equal(t, "inherited an offset", inherited, false)
	r.commitOffset(2)
	at, _ := s.offsets.get("cg", q)
	equal(t, "new offset", at, int64(2))
}
