package transaction_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/transaction"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

const neverChecked = wire.PropCheckImmunity + "\x01100000\x02"

func TestTransactionsAreNotCheckedBeforeTheirOpsAreRead(t *testing.T) {
	s, r := Transactional(t)
	s.FailOn("read", topology.OpTopic)
	r.Decide(r.Prepare("committed", ""), nil, wire.Success)
	r.Prepare("open", "")
	s.Sleep(7 * time.Second)
	Equal(t, "a check was sent", r.Pipe().Readable(), false)
	s.Broker.Fail(nil)
	check := r.Next()
	Equal(t, "checked transaction", check.Str("msgId"), "open")
}

func TestSuccessorSkipsWhatHasEndedBehindAnOpenTransaction(t *testing.T) {
	const ended = 100
	s, r := Transactional(t)
	r.Prepare("orphan", neverChecked)
	for range ended {
		r.Decide(r.Prepare("ended", "padding\x01"+strings.Repeat("x", 8<<10)+"\x02"), Rollback, wire.Success)
	}
	r.Prepare("recent", neverChecked)
	s.Sleep(2 * time.Duration(transaction.CheckpointInterval))
	recordsRead := func() int {
		s.Transactions.RemoveCheckers()
		s.Transactions.Tick(s.Broker.Now())
		s.Broker.Idle()
		read := s.Transactions.State().Unsaved
		wantOpen(t, s, "orphan recent")
		return read
	}
	if read := recordsRead(); read == 0 || read > ended/10 {
		t.Errorf("the successor read %d records for 2 open transactions", read)
	}

	half, op := s.BrokerQueue(topology.HalfTopic).Name, s.BrokerQueue(topology.OpTopic).Name
	s.Broker.Truncate(half, ended+2)
	s.Broker.Truncate(op, ended)
	s.Broker.Idle()
	if read := recordsRead(); read > ended/10 {
		t.Errorf("the successor read %d records after an unclean shutdown that lost none", read)
	}

	nodes := slices.Clone(s.Broker.Cluster().Nodes())
	nodes[0].Disk++
	s.Broker.SetNodes(nodes)
	Equal(t, "records read with another cluster's snapshot", recordsRead(), 2*ended+2)
}

func TestSuccessorsFindExactlyTheOpenTransactions(t *testing.T) {
	s, r := Transactional(t)
	random, open := rand.New(rand.NewPCG(1, 2)), map[string]Fields{}
	for step := range 600 {
		ids := slices.Sorted(maps.Keys(open))
		switch n := random.IntN(20); {
		case n < 7 || len(ids) < 2:
			id := strconv.Itoa(1000 + step)
			open[id] = r.Prepare(id, neverChecked)
		case n < 14:
			id := ids[random.IntN(len(ids))]
			r.Decide(open[id], Rollback, wire.Success)
			delete(open, id)
		case n < 16:
			s.Sim.Advance(time.Second)
		case n < 17: // the reader of ops falls behind
			s.FailOn("read", topology.OpTopic)
		case n < 18: // or gets ahead
			s.FailOn("read", topology.HalfTopic+"/")
			for range 2 {
				half := r.Prepare("early op", neverChecked)
				op := transaction.NewOp(core.Offset(half["tranStateTableOffset"].(int64)), 0, 0, wire.Host{})
				s.Store.Put(topology.OpTopic, topology.HomeGroup(1), 0, op, func(error) {})
			}
			s.Sim.Advance(time.Second)
			s.Broker.Fail(nil)
		default:
			s.Broker.Fail(nil)
			s = s.TakeOver(t)
			wantOpen(t, s, strings.Join(ids, " "))
		}
	}
	half, _ := s.Offsets.Committed(offsets.TransactionReader, s.BrokerQueue(topology.HalfTopic))
	Equal(t, "the position has advanced", half > 0, true)
	Equal(t, "a snapshot is stored", s.Offsets.Snapshot(s.BrokerQueue(topology.HalfTopic)) != nil, true)
}

func TestSnapshotIsDiscardedIfItsOpsAreLost(t *testing.T) {
	s, r := Transactional(t)
	r.Prepare("orphan", neverChecked)
	r.Decide(r.Prepare("ended", neverChecked), Rollback, wire.Success)
	r.Decide(r.Prepare("reopened", neverChecked), Rollback, wire.Success)
	s.Sleep(2 * time.Duration(transaction.CheckpointInterval))
	s.Broker.Truncate(s.BrokerQueue(topology.OpTopic).Name, 1)
	wantOpen(t, s.TakeOver(t), "orphan reopened")
}

func TestOpenTransactionIsFoundAfterTheHalfTopicWasTruncated(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	const props = "TRAN_MSG\x01true\x02PGROUP\x01pg\x02UNIQ_KEY\x01u\x02"
	_, physical, _ := wire.ParseMessageID(func() []byte { a := r.Produce("t", 0, props, "ended"); return a.Get("msgId") }())
	WantCode(t, r.Ask(wire.EndTransaction, Fields{"producerGroup": "pg", "commitLogOffset": physical,
		"commitOrRollback": wire.SysRollback}, ""), wire.Success)
	half := s.Store.Queue(topology.HalfTopic, "broker-1", 0)
	s.Await(t, "the stored position", func() bool { at, _ := s.Offsets.Committed(offsets.TransactionReader, half); return at == 1 })
	s.Broker.Truncate(s.Store.Queue(topology.OpTopic, "broker-1", 0).Name, 0)
	s.Broker.Truncate(half.Name, 0)
	WantCode(t, r.Produce("t", 0, props, "open"), wire.Success)
	s.Await(t, "the open transaction", func() bool {
		h := s.Transactions.State()
		return h.HalfHistory.Epoch > 0 && h.Open == 1
	})
}
