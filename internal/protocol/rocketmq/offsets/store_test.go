package offsets_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// withOffset returns a simulated broker on which the group cg has committed the offset 1 of the queue of a topic.
func withOffset(t *testing.T) (*Server, *Client, *topology.Queue) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	r.CommitOffset(1)
	return s, r, s.Store.Queue("topic", topology.HomeGroup(1), 0)
}

func TestOffsetKeyNamesGroupTopicBrokerAndQueue(t *testing.T) {
	for shared, want := range map[bool]string{false: "g\x00t\x00b\x001", true: "g\x00t\x00b\x007"} {
		Equal(t, "key", string(offsets.AppendKey(nil, []byte("g"), &topology.Queue{Topic: "t", Group: "b", ID: 1, Number: 7, Shared: shared})), want)
	}
}

func TestOffsetIsConfirmedOnlyOnceItIsReplicated(t *testing.T) {
	s, r, _ := withOffset(t)
	s.Change(core.Change{Stream: offsets.StreamName, Alter: &core.Alteration{Policy: new(core.InSync(3, 2, core.FlushEach))}})
	WantCode(t, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0, "commitOffset": 2}, ""), wire.SystemError)
}

func TestOffsetsFollowTheRecordsOfTheirStream(t *testing.T) {
	s, _, q := withOffset(t)
	o, stream := s.Offsets, s.Offsets.Stream()
	read := func(base core.Offset, records ...core.Record) *core.ReadAnswer {
		var b record.Builder
		b.Reset(core.SessionOf(1), 0, 0)
		b.AddAll(records, nil)
		batch := b.Finish()
		record.SetBase(batch, base, 1)
		return &core.ReadAnswer{Batches: [][]byte{batch}, Committed: 99}
	}
	commit := func(group string, at core.Offset, history core.Revision) core.Record {
		return offsets.RecordIn(core.Truncation{Revision: history}, []byte(group), q, at)
	}
	state := func(next core.Offset, groups string, histories int) {
		t.Helper()
		got := ""
		for _, group := range slices.Sorted(maps.Keys(o.Consumed())) {
			at, _ := o.Committed(group, q)
			got += fmt.Sprint(group, at, o.Consumed()[group])
		}
		Equal(t, "position, offsets and histories", []any{o.Next(), got, o.Histories()}, []any{next, groups, histories})
	}
	o.ApplyRead(stream, read(0, commit("old", 1, 0), commit("a", 2, 7), commit("b", 3, 7)), false)
	state(3, "a2 [topic]b3 [topic]cg1 [topic]", 2)
	o.ApplyRead(stream, read(3, commit("a", 4, 0), core.Record{Key: commit("b", 0, 0).Key}, commit("", 1, 0),
		core.Record{Key: []byte("no separator"), Value: make([]byte, 8)}), false)
	state(7, "a4 [topic]cg1 [topic]", 0)
	o.ApplyRead(nil, read(7, commit("a", 5, 0)), false) // of a stream that was replaced
	o.ApplyRead(stream, &core.ReadAnswer{Batches: [][]byte{{1}, read(7, commit("a", 5, 0)).Batches[0]}}, false)
	state(7, "a4 [topic]cg1 [topic]", 0)
	o.ApplyRead(stream, &core.ReadAnswer{Start: 10, Committed: 20}, true)
	state(10, "a4 [topic]cg1 [topic]", 0)
	o.ApplyRead(stream, &core.ReadAnswer{Committed: 20}, false)
	state(20, "a4 [topic]cg1 [topic]", 0)
}

func TestOffsetsAreDiscardedOnlyWithTheirOwnStream(t *testing.T) {
	for _, c := range []struct{ same, gone, kept bool }{{true, false, true}, {false, true, true}, {true, true, false}, {false, false, false}} {
		s, _, _ := withOffset(t)
		stream, want := *s.Broker.Streams().Lookup(offsets.StreamName), s.Offsets.Stream().ID()
		if !c.same {
			stream.ID++
		}
		if !c.kept {
			want = map[bool]core.StreamID{false: stream.ID}[c.gone]
		}
		s.Offsets.StreamChanged(&stream, c.gone)
		Equal(t, fmt.Sprint(c), []any{len(s.Offsets.Consumed()) > 0, s.Offsets.Stream().ID()}, []any{c.kept, want})
	}
}

func TestOffsetQueryWaitsUntilThisNodeHasAllCommits(t *testing.T) {
	s, r, _ := withOffset(t)
	var results []error
	current := func() {
		s.Offsets.Sync(func(err error) { results = append(results, err) })
		s.Sim.Advance(0)
	}
	finished := func(want ...error) {
		t.Helper()
		s.Sleep(100 * time.Millisecond)
		Equal(t, "results", results, want)
		results = nil
	}
	s.Sim.SyncFails.Store(true)
	current()
	s.Sim.SyncFails.Store(false)
	s.FailOn("find", offsets.StreamName)
	current()
	finished(ErrInjected, ErrInjected)

	s.FailOn("read", offsets.StreamName)
	r.CommitOffset(2)
	current()
	s.Offsets.ApplyRead(s.Offsets.Stream(), &core.ReadAnswer{}, false)
	finished()
	s.Broker.Fail(nil)
	finished(nil)
	r.CommitOffset(3)
	finished()

	restore := core.Change{Key: front.PendingOffsetsKey(string(interop.Name), ""), Value: []byte("{}")}
	s.Change(restore)
	current()
	finished()
	s.Sim.SyncFails.Store(true)
	finished(ErrInjected)
	s.Sim.SyncFails.Store(false)
	current()
	s.Change(core.Change{Key: restore.Key})
	finished(nil)

	s.FailOn("read", offsets.StreamName)
	r.CommitOffset(4)
	current()
	s.Change(core.Change{Stream: offsets.StreamName})
	finished(nil)
}

func TestOffsetsAreDeletedByGroupOrByTopic(t *testing.T) {
	for _, c := range [][3]string{{"cg", "", "[] [other topic]"}, {"", "topic\x00", "[other] [other]"}, {"g2", "other\x00", "[other topic] [topic]"},
		{"none", "", "[other topic] [other topic]"}} {
		s, r, _ := withOffset(t)
		s.MakeTopic(t, "other", 1)
		for _, at := range [][2]string{{"cg", "other"}, {"g2", "other"}, {"g2", "topic"}} {
			WantCode(t, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": at[0], "topic": at[1], "queueId": 0, "commitOffset": 1}, ""), wire.Success)
		}
		result := error(ErrInjected)
		s.Offsets.DeleteMatching(c[0], c[1], func(err error) { result = err })
		s.Sim.Advance(0)
		Equal(t, "result and topics", []any{result, fmt.Sprint(s.Offsets.Consumed()["cg"], s.Offsets.Consumed()["g2"])}, []any{nil, c[2]})
	}
}

func TestStandbyDoesNotCreateTheStreamOfOffsets(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 1)
	s.PutCopied(t, core.Change{Key: core.ReadOnlyKey, Value: []byte("{}")})
	s.Offsets.Append(make([]core.Record, 1))
	WantCode(t, s.Dial(t).Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0, "commitOffset": 1}, ""),
		wire.ServiceNotAvailable)
	s.PutCopied(t, core.Change{Key: core.ReadOnlyKey})
	s.Dial(t).CommitOffset(1)
	s.PutCopied(t, core.Change{Key: core.ReadOnlyKey, Value: []byte("{}")})
	s.Dial(t).CommitOffset(2) // the stream's role decides
}

func TestOffsetsOfPullsAreCommittedTogetherAfter100Milliseconds(t *testing.T) {
	s, r, q := withOffset(t)
	r.Fill("topic", 1, 9)
	pull := func(group string, at int) {
		r.Pull("topic", 0, at, Fields{"consumerGroup": group, "sysFlag": wire.PullSubscription | wire.PullCommit, "commitOffset": at})
	}
	stored := func(after time.Duration, at, records core.Offset) {
		t.Helper()
		s.Sim.Advance(after * time.Millisecond)
		got, _ := s.Offsets.Committed("cg", q)
		Equal(t, "offset, records and bytes owed", []any{got, s.Offsets.Next(), r.Pipe().Wire.Owed}, []any{at, records, 0})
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

	conn := r.Pipe().Served
	conn.Locked(func(now core.Now) { // together with an explicit commit
		session := s.Offsets.NewSession(&conn.Conn, nil)
		session.Add(offsets.Record([]byte("cg"), q, 5))
		session.CommitWithPull(now, []byte("cg"), q, 6)
		session.FlushUrgent()
		Equal(t, "bytes owed", r.Pipe().Wire.Owed, len(offsets.AppendKey(nil, []byte("cg"), q))+8+core.EntryOverhead)
	})
	stored(0, 6, 5)
}

func TestLateCommitDoesNotApplyToARecreatedTopic(t *testing.T) {
	s, r, _ := withOffset(t)
	r.Fill("topic", 1, 9)
	r.Pull("topic", 0, 5, Fields{"consumerGroup": "cg", "sysFlag": wire.PullSubscription | wire.PullCommit, "commitOffset": 5})
	WantCode(t, s.Dial(t).Ask(wire.DeleteTopic, Fields{"topic": "topic"}, ""), wire.Success)
	s.Sim.Advance(time.Second)
	s.MakeTopic(t, "topic", 1)
	q := s.Store.Queue("topic", topology.HomeGroup(1), 0)
	_, inherited := s.Offsets.Committed("cg", q)
	Equal(t, "inherited an offset", inherited, false)
	r.CommitOffset(2)
	at, _ := s.Offsets.Committed("cg", q)
	Equal(t, "new offset", at, core.Offset(2))
}
