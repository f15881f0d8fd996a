package transaction_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	shared "trine/internal/front/interop"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/transaction"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func wantOpen(t *testing.T, s *Server, want string) {
	t.Helper()
	s.Sleep(2 * SimulatedTick)
	report, _ := s.Transactions.Transactions(t.Context())
	var got []string
	for _, one := range report.Transactions {
		got = append(got, one.ID)
		Equal(t, "group, topic and queue", []any{one.Group, one.Partitions[0].Topic, one.Partitions[0].Partition}, []any{"pg", "t", 1})
	}
	Equal(t, "open transactions", strings.Join(got, " "), want)
}

func TestTransactionEndsOnlyWithAValidVerdictThatIsStored(t *testing.T) {
	s, r := Transactional(t)
	r.Fill("t", 1, 1)
	half := r.Prepare("u", wire.PropCheckTimes+"\x012\x02")
	physical := half["commitLogOffset"].(int64)
	r.Decide(half, Fields{"commitOrRollback": 0}, wire.Success)
	for _, wrong := range []Fields{{"commitLogOffset": wire.PhysicalOf(999, 0)}, {"producerGroup": "other"}, {"tranStateTableOffset": 1},
		{"commitLogOffset": wire.PhysicalOf(s.BrokerQueue("t").Number, 0), "producerGroup": ""},
		{"commitLogOffset": physical + 1, "tranStateTableOffset": 1}} {
		r.Decide(half, wrong, wire.SystemError)
	}
	s.FailOn("append", "rocket/t/")
	r.Decide(half, nil, wire.SystemError)
	s.FailOn("append", topology.OpTopic)
	r.Decide(half, Rollback, wire.SystemError)
	s.Broker.Fail(nil)
	wantOpen(t, s, "u")

	r.Decide(half, nil, wire.Success)
	wantOpen(t, s, "")
	_, ms := r.Pull("t", 1, 0, nil)
	Equal(t, "messages", len(ms), 1)
	Equal(t, "flags and half message", []int64{int64(ms[0].SysFlag & wire.SysRollback), ms[0].Prepared}, []int64{wire.SysCommit, physical})
	for _, name := range []string{wire.PropRealTopic, wire.PropRealQueue, wire.PropCheckTimes} {
		Equal(t, name, string(wire.Prop(ms[0].Props, name)), "")
	}

	late := r.Prepare("late", wire.PropDeliverMs+"\x01"+fmt.Sprint(s.Broker.Now().Wall+100)+"\x02")
	s.Sleep(100 * time.Millisecond)
	r.Decide(late, nil, wire.Success)
	_, ms = r.Pull("t", 1, 1, nil)
	Equal(t, "messages, and whether the timer was used", []any{len(ms), s.BrokerQueue(topology.TimerTopic) != nil}, []any{1, false})
}

func TestFirstCheckFollowsTheMessagesOwnImmunityTime(t *testing.T) {
	s, r := Transactional(t)
	long, start := strings.Repeat("x", transaction.MessageIDMax), s.Broker.Now().Wall
	for _, m := range [][2]string{{long, "2"}, {long + "x", "0"}, {"c", "-1"}} {
		r.Prepare(m[0], wire.PropCheckImmunity+"\x01"+m[1]+"\x02")
	}
	wantOpen(t, s, long+" broker-1/1 c")
	for _, want := range []core.Stamp{2000, 6000, 6000} {
		Equal(t, "request and its time", []any{r.Next().Code, s.Broker.Now().Wall - start}, []any{wire.CheckTransaction, want})
	}
}

func TestSuccessorResumesFromTheOldestOpenTransaction(t *testing.T) {
	s, r := Transactional(t)
	saved := func(wantHalf, wantOp core.Offset) {
		t.Helper()
		s.Sleep(time.Duration(transaction.CheckpointInterval) + 2*SimulatedTick)
		half, _ := s.Offsets.Committed(offsets.TransactionReader, s.BrokerQueue(topology.HalfTopic))
		op, _ := s.Offsets.Committed(offsets.TransactionReader, s.BrokerQueue(topology.OpTopic))
		Equal(t, "saved offsets of halves and ops", []core.Offset{half, op}, []core.Offset{wantHalf, wantOp})
	}
	first, second := r.Prepare("a", ""), r.Prepare("b", "")
	r.Decide(second, Rollback, wire.Success)
	saved(0, 0)
	r.Decide(first, Rollback, wire.Success)
	saved(2, 2)
	r.Decide(first, Rollback, wire.Success)
	saved(2, 3)

	s.FailOn("read", topology.HalfTopic+"/") // the op is read before its half message
	r.Prepare("c", "")
	r.Prepare("d", "")
	for _, op := range []*message.Message{transaction.NewOp(2, 0, 0, wire.Host{}), {Body: []byte("invalid")}} {
		s.Store.Put(topology.OpTopic, topology.HomeGroup(1), 0, op, func(error) {})
	}
	wantOpen(t, s, "")
	s.Broker.Fail(nil)
	s.Sleep(200 * time.Millisecond)
	wantOpen(t, s, "d")
	saved(3, 5)
	Equal(t, "ops without a half message", s.Transactions.State().EarlyOps, 0)

	s.Sim.Fronts = nil
	for _, failing := range []string{"nothing", offsets.StreamName} {
		s.FailOn("find", failing)
		next := s.Beside(t, Options{})
		if failing == offsets.StreamName {
			wantOpen(t, next, "")
			s.Broker.Fail(nil)
			s.Sleep(200 * time.Millisecond)
		}
		wantOpen(t, next, "d")
		Equal(t, "first op that was read", int(next.Transactions.State().RestoredOp), 5)
	}
}

func TestOpenTransactionsAreReloadedWhenTheirLogsChange(t *testing.T) {
	s, r := Transactional(t)
	r.Decide(r.Prepare("a", ""), Rollback, wire.Success)
	wantOpen(t, s, "")
	r.Prepare("b", "")
	r.Decide(r.Prepare("c", ""), Rollback, wire.Success)
	r.Prepare("lost", "")
	wantOpen(t, s, "b lost")
	half, op := s.BrokerQueue(topology.HalfTopic), s.BrokerQueue(topology.OpTopic)
	s.Broker.Truncate(op.Name, 1)
	wantOpen(t, s, "b c lost")

	s.FailOn("find", topology.HalfTopic+"/")
	s.Broker.Truncate(half.Name, 3)
	wantOpen(t, s, "")
	s.Broker.Fail(nil)
	s.Sleep(200 * time.Millisecond)
	wantOpen(t, s, "b c")
	before := s.Transactions.State().Checker
	wantOpen(t, s, "b c")
	Equal(t, "reloaded without a change", s.Transactions.State().Checker != before, false)

	s.PutCopied(t, core.Change{Key: shared.InactiveKey, Value: []byte("{}")})
	wantOpen(t, s, "")
	s.Broker.Log().Trim(core.Trim{Stream: half.Stream.Load().ID, Before: 2}, func(core.Offset, error) {})
	s.PutCopied(t, core.Change{Key: shared.InactiveKey})
	wantOpen(t, s, "c")

	r.Prepare("d", "")
	r.Prepare("e", "")
	if next := s.Transactions.StateOf(before).NextHalf; next > 4 {
		t.Errorf("the replaced state was followed up to offset %d", next)
	}
}

func TestLostTransactionDoesNotEndTheOneThatReusesItsOffset(t *testing.T) {
	s, r := Transactional(t)
	r.Prepare("open", "") // keeps the position in the op topic
	lost := r.Prepare("lost", "")
	r.Decide(lost, Rollback, wire.Success)
	wantOpen(t, s, "open")
	half := s.BrokerQueue(topology.HalfTopic)
	s.Broker.Truncate(half.Name, 1)
	wantOpen(t, s, "open")
	reused := r.Prepare("new", "")
	wantOpen(t, s, "open new")

	s.Broker.Truncate(half.Name, 2) // this time, the half message is read before the op
	wantOpen(t, s, "open new")
	r.Decide(lost, Fields{"transactionId": "lost", "msgId": "lost"}, wire.SystemError)
	wantOpen(t, s, "open new")
	r.Decide(reused, Fields{"transactionId": "new"}, wire.Success)
	wantOpen(t, s, "open")
}

func TestOnlyAbandonedTransactionsCanBeResumed(t *testing.T) {
	s, r := Transactional(t)
	r.Prepare("a", "")
	wantOpen(t, s, "a")
	s.Transactions.AbandonFirst()
	wantOpen(t, s, "")
	id := func(topic string, offset int64) string {
		return string(wire.AppendMessageID(nil, &wire.Host{}, wire.PhysicalOf(s.BrokerQueue(topic).Number, offset)))
	}
	for msgID, want := range map[string]int{"invalid": wire.SystemError, id(topology.HalfTopic, 0): wire.SystemError,
		id(topology.CheckMaxTopic, 1): wire.QueryNotFound, id(topology.CheckMaxTopic, 0): wire.Success} {
		WantCode(t, r.Ask(wire.ResumeCheck, Fields{"msgId": msgID}, ""), want)
	}
	wantOpen(t, s, "a")
	Equal(t, "open requests", r.Pipe().Served.Open, 0)

	s.Sim.SyncFails.Store(true) // only a valid ID is looked up again
	WantCode(t, r.Ask(wire.ResumeCheck, Fields{"msgId": "invalid"}, ""), wire.SystemError)
	WantCode(t, r.Ask(wire.ResumeCheck, Fields{"msgId": id(topology.HalfTopic, 0)}, ""), wire.ServiceNotAvailable)
}
