package rocketmq

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	shared "trine/internal/front/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// transactional returns a simulated broker with the topic t, and a producer of the group pg.
func transactional(t *testing.T) (*served, *raw) {
	s := simulate(t, Options{})
	s.makeTopic(t, "t", 2)
	r := s.raw(t)
	r.beat(producerBeat, true)
	return s, r
}

// prepare sends a half message for the second queue, and returns the fields that commit it.
func (r *raw) prepare(id, props string) fields {
	r.t.Helper()
	c := r.put("t", 1, halfProps+"UNIQ_KEY\x01"+id+"\x02"+props, id)
	_, physical, err := wire.ParseMessageID(c.Get("msgId"))
	equal(r.t, "error of the message ID", err, nil)
	return fields{"producerGroup": "pg", "tranStateTableOffset": c.Int("queueOffset", -1), "commitLogOffset": physical, "commitOrRollback": wire.SysCommit}
}

func (r *raw) decide(half, changes fields, want int) {
	r.t.Helper()
	half = maps.Clone(half)
	maps.Copy(half, changes)
	wantCode(r.t, r.ask(wire.EndTransaction, half, ""), want)
}

var rollback = fields{"commitOrRollback": wire.SysRollback}

func (s *served) wantOpen(t *testing.T, want string) {
	t.Helper()
	s.sleep(2 * simulatedTick)
	report, _ := surveyed{f: s.Front}.Transactions(t.Context())
	var got []string
	for _, one := range report.Transactions {
		got = append(got, one.ID)
		equal(t, "group, topic and queue", []any{one.Group, one.Partitions[0].Topic, one.Partitions[0].Partition}, []any{"pg", "t", 1})
	}
	equal(t, "open transactions", strings.Join(got, " "), want)
}

func (s *served) brokerQueue(topic string) *topology.Queue {
	return s.queueAt(topic, topology.HomeGroup(1), 0)
}

func TestTransactionEndsOnlyWithAValidVerdictThatIsStored(t *testing.T) {
	s, r := transactional(t)
	r.fill("t", 1, 1)
	half := r.prepare("u", wire.PropCheckTimes+"\x012\x02")
	physical := half["commitLogOffset"].(int64)
	r.decide(half, fields{"commitOrRollback": 0}, wire.Success)
	for _, wrong := range []fields{{"commitLogOffset": wire.PhysicalOf(999, 0)}, {"producerGroup": "other"}, {"tranStateTableOffset": 1},
		{"commitLogOffset": wire.PhysicalOf(s.brokerQueue("t").Number, 0), "producerGroup": ""},
		{"commitLogOffset": physical + 1, "tranStateTableOffset": 1}} {
		r.decide(half, wrong, wire.SystemError)
	}
	s.failOn("append", "rocket/t/")
	r.decide(half, nil, wire.SystemError)
	s.failOn("append", topology.OpTopic)
	r.decide(half, rollback, wire.SystemError)
	s.broker.Fail(nil)
	s.wantOpen(t, "u")

	r.decide(half, nil, wire.Success)
	s.wantOpen(t, "")
	_, ms := r.get("t", 1, 0, nil)
	equal(t, "messages", len(ms), 1)
	equal(t, "flags and half message", []int64{int64(ms[0].SysFlag & wire.SysRollback), ms[0].Prepared}, []int64{wire.SysCommit, physical})
	for _, name := range []string{wire.PropRealTopic, wire.PropRealQueue, wire.PropCheckTimes} {
		equal(t, name, string(wire.Prop(ms[0].Props, name)), "")
	}

	late := r.prepare("late", wire.PropDeliverMs+"\x01"+fmt.Sprint(s.broker.Now().Wall+100)+"\x02")
	s.sleep(100 * time.Millisecond)
	r.decide(late, nil, wire.Success)
	_, ms = r.get("t", 1, 1, nil)
	equal(t, "messages, and whether the timer was used", []any{len(ms), s.brokerQueue(topology.TimerTopic) != nil}, []any{1, false})
}

func TestFirstCheckFollowsTheMessagesOwnImmunityTime(t *testing.T) {
	s, r := transactional(t)
	long, start := strings.Repeat("x", halfIDMax), s.broker.Now().Wall
	for _, m := range [][2]string{{long, "2"}, {long + "x", "0"}, {"c", "-1"}} {
		r.prepare(m[0], wire.PropCheckImmunity+"\x01"+m[1]+"\x02")
	}
	s.wantOpen(t, long+" broker-1/1 c")
	for _, want := range []core.Stamp{2000, 6000, 6000} {
		equal(t, "request and its time", []any{r.next().Code, s.broker.Now().Wall - start}, []any{wire.CheckTransaction, want})
	}
}

func TestSuccessorResumesFromTheOldestOpenTransaction(t *testing.T) {
	s, r := transactional(t)
	saved := func(wantHalf, wantOp int64) {
		t.Helper()
		s.sleep(time.Duration(saveInterval) + 2*simulatedTick)
		half, _ := s.offsets.get(halfGroup, s.brokerQueue(topology.HalfTopic))
		op, _ := s.offsets.get(halfGroup, s.brokerQueue(topology.OpTopic))
		equal(t, "saved offsets of halves and ops", []int64{half, op}, []int64{wantHalf, wantOp})
	}
	first, second := r.prepare("a", ""), r.prepare("b", "")
	r.decide(second, rollback, wire.Success)
	saved(0, 0)
	r.decide(first, rollback, wire.Success)
	saved(2, 2)
	r.decide(first, rollback, wire.Success)
	saved(2, 3)

	s.failOn("read", topology.HalfTopic+"/") // the op is read before its half message
	r.prepare("c", "")
	r.prepare("d", "")
	for _, op := range []*content{opFor(2, 0, 0, wire.Host{}), {body: []byte("invalid")}} {
		s.deliver(topology.OpTopic, topology.HomeGroup(1), 0, op, func(error) {})
	}
	s.wantOpen(t, "")
	s.broker.Fail(nil)
	s.sleep(200 * time.Millisecond)
	s.wantOpen(t, "d")
	saved(3, 5)
	equal(t, "ops without a half message", len(s.trans.at[topology.HomeGroup(1)].done), 0)

	s.sim.fronts = nil
	for _, failing := range []string{"nothing", offsetsName} {
		s.failOn("find", failing)
		next := s.beside(t, Options{})
		if failing == offsetsName {
			next.wantOpen(t, "")
			s.broker.Fail(nil)
			s.sleep(200 * time.Millisecond)
		}
		next.wantOpen(t, "d")
		equal(t, "first op that was read", int(next.trans.at[topology.HomeGroup(1)].firstOp), 5)
	}
}

func TestOpenTransactionsAreReloadedWhenTheirLogsChange(t *testing.T) {
	s, r := transactional(t)
	r.decide(r.prepare("a", ""), rollback, wire.Success)
	s.wantOpen(t, "")
	r.prepare("b", "")
	r.decide(r.prepare("c", ""), rollback, wire.Success)
	r.prepare("lost", "")
	s.wantOpen(t, "b lost")
	half, op := s.brokerQueue(topology.HalfTopic), s.brokerQueue(topology.OpTopic)
	s.broker.Truncate(op.Name, 1)
	s.wantOpen(t, "b c lost")

	s.failOn("find", topology.HalfTopic+"/")
	s.broker.Truncate(half.Name, 3)
	s.wantOpen(t, "")
	s.broker.Fail(nil)
	s.sleep(200 * time.Millisecond)
	s.wantOpen(t, "b c")
	before := s.trans.at[half.Group]
	s.wantOpen(t, "b c")
	equal(t, "reloaded without a change", s.trans.at[half.Group] != before, false)

	s.putCopied(t, core.Change{Key: shared.InactiveKey, Value: []byte("{}")})
	s.wantOpen(t, "")
	s.broker.Log().Trim(core.Trim{Stream: half.Stream.Load().ID, Before: 2}, func(core.Offset, error) {})
	s.putCopied(t, core.Change{Key: shared.InactiveKey})
	s.wantOpen(t, "c")

	r.prepare("d", "")
	r.prepare("e", "")
	if before.nextHalf > 4 {
		t.Errorf("the replaced state was followed up to offset %d", before.nextHalf)
	}
}

func TestLostTransactionDoesNotEndTheOneThatReusesItsOffset(t *testing.T) {
	s, r := transactional(t)
	r.prepare("open", "") // keeps the position in the op topic
	lost := r.prepare("lost", "")
	r.decide(lost, rollback, wire.Success)
	s.wantOpen(t, "open")
	half := s.brokerQueue(topology.HalfTopic)
	s.broker.Truncate(half.Name, 1)
	s.wantOpen(t, "open")
	reused := r.prepare("new", "")
	s.wantOpen(t, "open new")

	s.broker.Truncate(half.Name, 2) // this time, the half message is read before the op
	s.wantOpen(t, "open new")
	r.decide(lost, fields{"transactionId": "lost", "msgId": "lost"}, wire.SystemError)
	s.wantOpen(t, "open new")
	r.decide(reused, fields{"transactionId": "new"}, wire.Success)
	s.wantOpen(t, "open")
}

func TestOnlyAbandonedTransactionsCanBeResumed(t *testing.T) {
	s, r := transactional(t)
	r.prepare("a", "")
	s.wantOpen(t, "a")
	s.trans.abandon(s.trans.at[topology.HomeGroup(1)], 0, "test", func(error) {})
	s.wantOpen(t, "")
	id := func(topic string, offset int64) string {
		return string(wire.AppendMessageID(nil, &wire.Host{}, wire.PhysicalOf(s.brokerQueue(topic).Number, offset)))
	}
	for msgID, want := range map[string]int{"invalid": wire.SystemError, id(topology.HalfTopic, 0): wire.SystemError,
		id(topology.CheckMaxTopic, 1): wire.QueryNotFound, id(topology.CheckMaxTopic, 0): wire.Success} {
		wantCode(t, r.ask(wire.ResumeCheck, fields{"msgId": msgID}, ""), want)
	}
	s.wantOpen(t, "a")
	equal(t, "open requests", r.pipe().conn.Open, 0)

	s.sim.syncFails.Store(true) // only a valid ID is looked up again
	wantCode(t, r.ask(wire.ResumeCheck, fields{"msgId": "invalid"}, ""), wire.SystemError)
	wantCode(t, r.ask(wire.ResumeCheck, fields{"msgId": id(topology.HalfTopic, 0)}, ""), wire.ServiceNotAvailable)
}
