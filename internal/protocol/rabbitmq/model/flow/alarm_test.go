package flow

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth/authtest"
	"trine/internal/util/memory"
)

func (f *fixture) reportBacklog(q *topology.Queue, full bool) {
	f.changeNodes(func(n []core.NodeInfo) {
		n[0].Health.LargeStates, n[0].Health.StateFull = []core.StreamID{q.Stream.ID}, full
	})
}

func (f *fixture) endShortages() {
	f.changeNodes(func(n []core.NodeInfo) { n[0].Cramped, n[0].Health = false, core.Health{} })
}

func TestShortageRefusesConfirmedMessagesAndParksOthers(t *testing.T) {
	for name, row := range map[string]struct {
		begin  func(*fixture, *topology.Queue)
		err    error
		reason string
	}{
		"disk": {func(f *fixture, _ *topology.Queue) { f.changeNodes(func(n []core.NodeInfo) { n[0].Cramped = true }) },
			ErrDiskFull, "low on disk"},
		"backlog": {func(f *fixture, q *topology.Queue) { f.reportBacklog(q, true) }, ErrBacklogFull, "low on memory"},
	} {
		run(t, func(f *fixture) {
			q := f.queue("q", 1)
			row.begin(f, q)
			authtest.Equal(t, name+": error", f.publish("a", confirmed, q), row.err)
			f.publish("b", unconfirmed, q)
			f.publish("c", unconfirmed, q)
			authtest.Equal(t, name+": error of another queue", f.publish("d", confirmed, f.queue("other", 2)), nil)
			f.advance(core.Minute)
			authtest.Equal(t, name+": held and blocked", f.held && f.Blocked(), true)
			f.endShortages()
			authtest.Equal(t, name+": held afterward", f.held, false)
			authtest.Equal(t, name+": reports", f.reports, []string{row.reason, ""})
			authtest.Equal(t, name+": messages", f.submitted, []string{"d", "b", "c"})
			authtest.Equal(t, name+": next tick", f.NextTick(), 0)
		})
	}
}

func TestConsumerIsNotReadBeyondTheLimitOfParkedMessages(t *testing.T) {
	for name, row := range map[string]struct{ budget, size int }{
		"of the queue": {memory.BudgetMax, parkedBytesMax / 2},
		"of the node":  {8 << 20, 512 << 10},
	} {
		run(t, func(f *fixture) {
			f.node.account.SetBudget(int64(row.budget))
			f.consumes = true
			q := f.queue("q", 1)
			f.reportBacklog(q, true)
			f.publish(body(row.size), unconfirmed, q)
			authtest.Equal(t, "held below the limit "+name, f.held, false)
			f.publish(body(row.size), unconfirmed, q)
			authtest.Equal(t, "held at the limit "+name, f.held, true)
			f.reportBacklog(q, false)
			f.advance(backlogResumeDelay)
			authtest.Equal(t, "held afterward", f.held, false)
			authtest.Equal(t, "messages", len(f.submitted), 2)
		})
	}
}

func TestFurtherMessagesDoNotPostponeTheCheckOfAnAlarm(t *testing.T) {
	run(t, func(f *fixture) {
		q := f.queue("q", 1)
		f.reportBacklog(q, true)
		due := f.now + diskCheckInterval
		f.publish("a", confirmed, q)
		f.advance(diskCheckInterval / 2)
		f.publish("b", confirmed, q)
		authtest.Equal(t, "next check", f.NextTick(), due)
	})
}

func TestAlarmAndProtocolHoldTheSocketIndependently(t *testing.T) {
	run(t, func(f *fixture) {
		q := f.queue("q", 1)
		f.reportBacklog(q, false)
		f.publish("a", confirmed, q)
		f.HoldInput(false)
		authtest.Equal(t, "held by the alarm", f.held, true)
		f.HoldInput(true)
		f.endShortages()
		authtest.Equal(t, "held by the protocol", f.held, true)
		f.HoldInput(false)
		authtest.Equal(t, "held by neither", f.held, false)
	})
}

func TestAllDisksAreFullOnlyIfEveryLiveDataNodeIs(t *testing.T) {
	free, full := core.NodeInfo{Alive: true}, core.NodeInfo{Alive: true, Cramped: true}
	witness, down := core.NodeInfo{Alive: true, Witness: true}, core.NodeInfo{Cramped: true}
	for _, row := range []struct {
		name  string
		nodes []core.NodeInfo
		want  bool
	}{
		{"one full node", []core.NodeInfo{full}, true},
		{"two full nodes", []core.NodeInfo{full, full}, true},
		{"one node with space", []core.NodeInfo{full, free}, false},
		{"space only on a witness and a failed node", []core.NodeInfo{full, witness, {}}, true},
		{"no live data node", []core.NodeInfo{down, witness}, false},
	} {
		run(t, func(f *fixture) {
			f.broker.SetNodes(row.nodes)
			authtest.Equal(t, row.name, f.node.DisksFull(f.now), row.want)
		})
	}
}

func TestDiskSnapshotIsReusedForOneInterval(t *testing.T) {
	for age, reused := range map[core.Time]bool{-1: false, 0: true, diskCheckInterval: true, diskCheckInterval + 1: false} {
		run(t, func(f *fixture) {
			f.node.DisksFull(f.now)
			f.broker.SetNodes([]core.NodeInfo{{Alive: true, Cramped: true}})
			authtest.Equal(t, fmt.Sprint("full at age ", age), f.node.DisksFull(f.now+age), !reused)
		})
	}
}

func TestTransactionThatWaitsTooLongClosesItsConnection(t *testing.T) {
	run(t, func(f *fixture) {
		const size = 1 << 20
		account := f.node.account
		regular, _ := account.TryReserve(memory.Transactions, account.Limit(memory.Transactions)-size/2)
		defer regular.Release()
		overdraft, _ := account.TryReserve(memory.Transactions, size)
		defer overdraft.Release()
		authtest.Equal(t, "error", f.ReserveTransaction(size), nil)
		f.advance(transactionWaitMax - 1)
		authtest.Equal(t, "waiting before the deadline", f.held && f.aborted == nil, true)
		f.advance(1)
		authtest.Equal(t, "code", f.aborted.Code, wire.ResourceError)
		authtest.Equal(t, "waiting reservations", account.Waiting(memory.Transactions), 0)
	})
}

func TestGrowthIsChargedOnlyUpToTheMessagesOfAConnection(t *testing.T) {
	const length = 1_000_000
	for name, c := range map[string]struct {
		published, growth int64
		allowed           bool
	}{
		"fast worker":          {5000, 0, true},
		"fast publisher":       {5000, 5000, false},
		"worker beside it":     {10, 5000, true},
		"many slow publishers": {10, length / 10, false},
	} {
		var g backlogGrowth
		info := core.QueueInfo{Ready: length, Consumers: make([]core.ConsumerInfo, 1)}
		g.apply(&backlogSample{info: info})
		g.published, info.Ready = c.published, length+c.growth
		g.apply(&backlogSample{info: info, published: c.published})
		authtest.Equal(t, name, g.allowsPublishing(), c.allowed)
	}
}
