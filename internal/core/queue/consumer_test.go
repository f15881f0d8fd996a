package queue

import (
	"math"
	"strings"
	"testing"

	"trine/internal/core"
)

var singleActive = withDefaults(core.QueueSettings{SingleActive: true})

func TestExclusiveConsumersLockTheQueue(t *testing.T) {
	normal, exclusive, aside := core.Attach{}, core.Attach{Exclusive: true}, core.Attach{Aside: true}
	for name, c := range map[string]struct {
		first, second core.Attach
		consumer      int // of the second attachment
		held          string
		want          core.Kind
	}{
		"two normal consumers":             {normal, normal, 2, "", core.OK},
		"exclusive after normal":           {normal, exclusive, 2, "", core.Locked},
		"normal after exclusive":           {exclusive, normal, 2, "", core.Locked},
		"normal with messages":             {exclusive, normal, 2, "0", core.Locked},
		"exclusive after a get":            {aside, exclusive, 2, "", core.OK},
		"get after exclusive":              {exclusive, aside, 2, "", core.OK},
		"get that only settles":            {exclusive, aside, 2, "0", core.OK},
		"a get is never exclusive":         {normal, core.Attach{Aside: true, Exclusive: true}, 2, "", core.OK},
		"exclusive consumer attaches anew": {exclusive, exclusive, 1, "", core.OK},
		"only consumer becomes exclusive":  {normal, exclusive, 1, "", core.OK},
	} {
		d := newDriver(t, plain, 0)
		d.attach(1, c.first)
		equal(t, name, d.Attach(consumerOn(c.consumer), 1, &c.second, offsets(c.held)), c.want)
		equal(t, name+": attached", d.Has(consumerOn(c.consumer)), c.want == core.OK)
		d.advance(0)
	}
}

func TestConsumersOfTheHighestPriorityTakeTurns(t *testing.T) {
	d := newDriver(t, plain, 0)
	for n, priority := range []int32{0, 5, -1, 5, 0} {
		d.attach(n+1, core.Attach{Messages: 2, Priority: priority})
	}
	d.add(11)
	d.deliversTo(2, 4, 2, 4, 1, 5, 1, 5, 3, 3)
	equal(t, "groups without a consumer that has credit", len(d.lead.groups), 1)
	equal(t, "unacknowledged messages", text(d.Unacked(1, 20)), "1-9")
}

func TestByteCreditIsLimitedToTheWindow(t *testing.T) {
	const size = bytesCredit / 4
	for _, c := range []struct{ window, fit int }{{0, 4}, {2 * size, 4}, {8 * size, 8}} {
		d := newDriver(t, plain, 0)
		d.addSized(30, 30*size)
		d.attach(1, core.Attach{Messages: -1, Bytes: int64(c.window)})
		if c.window == 0 {
			d.want(0, c.fit)
		} else {
			d.want(0, c.window/size)
		}
		d.credit(1, core.Credit{Bytes: 1})
		d.want(0, 1) // one message always fits
		d.credit(1, core.Credit{Bytes: size - 1})
		d.want(0, 0)
		d.credit(1, core.Credit{Bytes: 100 * size})
		d.want(0, c.fit)
	}
}

func TestInspectListsConsumersWithTheirCredit(t *testing.T) {
	d := newDriver(t, plain, 1)
	d.attach(1, core.Attach{Messages: 3, Priority: 7, Tag: "a"})
	d.attach(2, core.Attach{Messages: -1, Renew: true, Settled: true, Paused: true})
	d.attach(3, core.Attach{Aside: true})
	d.consume(4, 1)
	d.consume(5, 5)
	d.advance(0)
	for n, messages := range map[int]int32{2: -5, 4: -5, 5: math.MaxInt32, 6: 1} {
		d.credit(n, core.Credit{Messages: messages})
	}
	equal(t, "consumers", d.Inspect().Consumers, []core.ConsumerInfo{
		{Consumer: consumerOn(1), Node: 1, Tag: "a", Active: true, Credit: 2, Lent: 1, Priority: 7},
		{Consumer: consumerOn(2), Node: 2, Credit: -1, Settled: true},
		{Consumer: consumerOn(4), Node: 4, Active: true},
		{Consumer: consumerOn(5), Node: 5, Active: true, Credit: math.MaxInt32}})
}

func TestCreditReturnsOnlyToAWindow(t *testing.T) {
	for name, end := range map[string]func(*driver){
		"acknowledged": func(d *driver) { d.answer(1, core.Accept, "0") },
		"missing":      func(d *driver) { d.Missing(0) },
	} {
		for _, c := range []struct {
			attach core.Attach
			want   int32
		}{{core.Attach{Messages: 2}, 0}, {core.Attach{Messages: 2, Renew: true}, 1}, {core.Attach{Messages: -1, Renew: true}, -1}} {
			d := newDriver(t, plain, 2)
			d.attach(1, c.attach)
			d.want(0, 2)
			end(d)
			d.advance(0)
			equal(t, name, d.Inspect().Consumers[0].Credit, c.want)
		}
	}
}

func TestAttachingAgainResetsAConsumer(t *testing.T) {
	d := newDriver(t, plain, 3)
	d.consume(1, 2)
	d.delivers(0, "0-1")
	d.Coming(1)
	d.credit(1, core.Credit{Messages: 5, Stop: true, Drain: true})
	d.delivers(0, "none")
	equal(t, "unused after the only consumer has stopped", d.seen.Unused, true)
	d.attach(1, core.Attach{Messages: 3, Renew: true}, between(1, 1))
	d.delivers(0, "0 2")
	equal(t, "drained consumers", d.seen.Drained, "[]")
}

func TestConsumerKeepsOnlyMessagesThatMayHaveBeenDelivered(t *testing.T) {
	d := newDriver(t, plain, 2)
	d.apply(&d.Redeliver(2)[0])
	d.failOver(nil)
	d.Again(3, 3)
	d.add(3)
	d.attach(1, core.Attach{}, between(1, 9))
	d.attach(2, core.Attach{}, between(1, 1))
	equal(t, "unacknowledged messages", text(d.Unacked(0, 9)), "1 3")
	d.has(0, "ready 3, unacked 2")
	d.End(core.NotExist)
	d.consume(3, -1)
	var again []bool
	for _, l := range d.delivers(0, "0-4") {
		again = append(again, l.Again)
	}
	equal(t, "redelivered", again, "[true true false true false]")
	equal(t, "ended", d.seen.Ended, []Ended{{consumerOn(1), 1, core.NotExist}, {consumerOn(2), 2, core.NotExist}})
}

func TestDrainIsAnsweredOnceAndEndsTheCredit(t *testing.T) {
	d := newDriver(t, plain, 1)
	d.consume(1, 0)
	d.credit(1, core.Credit{Messages: 3, Drain: true})
	d.credit(1, core.Credit{Drain: true})
	d.delivers(0, "0")
	equal(t, "drained", d.seen.Drained, []Drained{{consumerOn(1), 1, 0}})
	equal(t, "drained consumers that stay in memory", d.lead.drains[:1], "[<nil>]")
	d.add(1)
	d.delivers(0, "none")
}

func TestDrainWaitsOnlyForMessagesThatTheConsumerCanReceive(t *testing.T) {
	d := newDriver(t, plain, 0)
	d.publish(core.Record{Expires: 1010}, core.Record{Expires: 1010})
	d.consume(1, 0)
	d.consume(2, 0)
	d.advance(0)
	d.pass(10)
	d.credit(1, core.Credit{Messages: 1, Drain: true})
	d.credit(2, core.Credit{Drain: true})
	d.LimitWork(1)
	equal(t, "drained while messages expire", d.turn().Drained, []Drained{{consumerOn(2), 2, 1}})
	equal(t, "drained afterwards", d.turn().Drained, []Drained{{consumerOn(1), 1, 0}})

	d.publish(core.Record{NotBefore: 1020})
	d.advance(0)
	d.pass(10)
	d.credit(1, core.Credit{Messages: 1, Drain: true})
	d.LimitWork(0)
	equal(t, "drained while a delay ends", d.turn().Drained, "[]")
	d.delivers(0, "2")

	d.Coming(0)
	d.credit(1, core.Credit{Messages: 1, Drain: true})
	d.Coming(1)
	d.advance(0)
	d.add(1)
	d.credit(1, core.Credit{Messages: 1})
	d.delivers(0, "3")
	equal(t, "drained although later messages are coming", d.seen.Drained, []Drained{{consumerOn(1), 1, 0}})
}

// reports expects notifications such as "1 true, 2 false" about the active consumer.
func (d *driver) reports(want string) {
	d.t.Helper()
	d.advance(0)
	equal(d.t, "activations", strings.Join(d.activations, ", "), want)
	d.activations = nil
}

func TestWatchingConsumersAreToldOfEachChangeOnce(t *testing.T) {
	d, watch := newDriver(t, plain, 0), core.Attach{WatchActive: true}
	d.Hold(true)
	d.attach(1, watch)
	d.attach(2, watch)
	d.attach(3, core.Attach{})
	d.attach(4, core.Attach{WatchActive: true, Aside: true})
	d.reports("1 true, 2 true")
	d.Set(singleActive)
	d.reports("") // the choice is made after the hold
	d.Hold(false)
	d.reports("2 false")
	d.attach(2, watch)
	d.reports("2 false")
	d.Set(plain)
	d.reports("2 true")
}

func TestHigherPriorityTakesOverOnceTheActiveConsumerHasSettled(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*driver)
		want []core.NodeID
	}{
		"some are acknowledged":    {func(d *driver) { d.answer(1, core.Accept, "0") }, nil},
		"all are acknowledged":     {func(d *driver) { d.answer(1, core.Accept, "0-1") }, []core.NodeID{2}},
		"all are missing":          {func(d *driver) { d.Missing(0); d.Missing(1) }, []core.NodeID{2}},
		"the other leaves":         {func(d *driver) { d.Detach(consumerOn(2)) }, []core.NodeID{1}},
		"the other is paused":      {func(d *driver) { d.credit(2, core.Credit{Pause: true}) }, []core.NodeID{1}},
		"a get needs no takeover":  {func(d *driver) { d.attach(3, core.Attach{Messages: 1, Aside: true}) }, []core.NodeID{3}},
		"all consumers are active": {func(d *driver) { d.Set(plain) }, []core.NodeID{2}},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, singleActive, 2)
			d.consume(1, -1)
			d.deliversTo(1, 1)
			d.attach(2, core.Attach{Messages: -1, Priority: 1})
			d.add(1)
			d.deliversTo()
			c.then(d)
			d.deliversTo(c.want...)
		})
	}
}

func TestResumedConsumerDoesNotReplaceOneOfEqualPriority(t *testing.T) {
	d := newDriver(t, singleActive, 1)
	d.attach(1, core.Attach{Messages: -1, Paused: true})
	d.attach(2, core.Attach{Messages: -1, Settled: true})
	d.deliversTo(2)
	d.credit(1, core.Credit{Resume: true})
	d.add(1)
	d.deliversTo(2)
}

func TestRankIsAssignedOnceAndKeptOnlyDuringAHold(t *testing.T) {
	d := newDriver(t, plain, 0)
	rank := func(n int, previous int64) int64 {
		d.consume(n, 0)
		return d.Rank(consumerOn(n), 3, previous, false)
	}
	equal(t, "rank without a single active consumer", rank(1, 9), 0)
	d.Set(singleActive)
	equal(t, "ranks", []int64{rank(1, 0), rank(2, 9), rank(1, 0)}, []int64{3<<32 | 1, 3<<32 | 2, 3<<32 | 1})
	d.Hold(true)
	equal(t, "ranks during a hold", []int64{rank(3, 9), rank(4, 0), rank(3, 8)}, []int64{9, 3<<32 | 3, 9})
}

func TestOrderOfActiveConsumersSurvivesAFailover(t *testing.T) {
	type report struct {
		core.Attach
		wasActive bool
		held      string
	}
	active := report{wasActive: true}
	for name, c := range map[string]struct {
		reports map[int]report // by rank
		want    []int          // each consumer leaves once it is active
	}{
		"by rank":                {nil, []int{1, 2, 3}},
		"active one stays":       {map[int]report{3: active}, []int{3, 1, 2}},
		"two were active":        {map[int]report{2: active, 3: active}, []int{2, 1, 3}},
		"active one is paused":   {map[int]report{2: {core.Attach{Paused: true}, true, "0"}}, []int{1, 3}},
		"active one has stopped": {map[int]report{2: {core.Attach{Aside: true}, true, "0"}}, []int{1, 3}},
		"higher priority":        {map[int]report{2: active, 3: {Attach: core.Attach{Priority: 1}}}, []int{3, 1, 2}},
		"oldest message decides": {map[int]report{1: active, 2: {held: "1"}, 3: {held: "0"}}, []int{3, 2, 1}},
		"oldest message first":   {map[int]report{2: {held: "0"}, 3: {held: "1"}}, []int{2, 3, 1}},
	} {
		d := newDriver(t, singleActive, 2)
		d.apply(&d.Redeliver(2)[0])
		d.failOver(nil)
		d.Hold(true)
		for _, n := range []int{3, 1, 2} {
			d.attach(n, c.reports[n].Attach, offsets(c.reports[n].held)...)
			d.Rank(consumerOn(n), 2, int64(n), c.reports[n].wasActive)
		}
		d.Hold(false)
		var got []int
		for range 3 {
			d.advance(0)
			for _, info := range d.Inspect().Consumers {
				if info.Active {
					got = append(got, int(info.Node))
					d.Detach(info.Consumer)
				}
			}
		}
		equal(t, name, got, c.want)
	}
}

func TestEachDisconnectedConsumerHasItsOwnTimeout(t *testing.T) {
	d := newDriver(t, withDefaults(core.QueueSettings{QueueOptions: core.QueueOptions{DisconnectedMs: 100}}), 3)
	for n := 1; n <= 4; n++ {
		d.consume(n, 5)
	}
	d.deliversTo(1, 2, 3)
	d.DetachNode(1)
	d.DetachNode(2)
	d.DetachNode(4) // has no messages
	equal(t, "consumers", len(d.Inspect().Consumers), 3)
	equal(t, "attached", []bool{d.Has(consumerOn(1)), d.Has(consumerOn(3)), d.Has(consumerOn(4))}, "[false true false]")
	d.advance(0)
	d.DetachNode(3)
	d.add(1)
	d.has(30, "ready 1, unacked 3")
	d.wakesIn(70)
	d.has(70, "ready 3, unacked 1")
	d.wakesIn(30)
	d.has(30, "ready 4")
	d.wakesIn(never)

	d.change(func(s *core.QueueSettings) { s.DisconnectedMs = 0 })
	d.consume(1, 1)
	d.advance(0)
	d.DetachNode(1)
	equal(t, "messages without a timeout", d.counts(), "ready 4")
}

const suspensionMs = int64(core.SuspensionLimit / core.Millisecond)

// isUnusedAfter expects the queue to report that its last consumer has left after exactly so many milliseconds, and once.
func (d *driver) isUnusedAfter(ms int64) {
	d.t.Helper()
	if d.advance(0); ms > 0 {
		equal(d.t, "unused immediately", d.seen.Unused, false)
		d.wakesIn(ms)
		d.advance(ms - 1)
		equal(d.t, "unused early", d.seen.Unused, false)
		d.advance(1)
	}
	equal(d.t, "unused", d.seen.Unused, true)
	d.advance(0)
	equal(d.t, "unused again", d.seen.Unused, false)
	d.wakesIn(never)
}

func TestAutoDeleteQueueWaitsForUnreachableConsumers(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*driver)
		ms   int64
	}{
		"node stays away":      {func(*driver) {}, suspensionMs - 1000},
		"process has ended":    {func(d *driver) { d.ProcessEnded(1) }, 0},
		"another one ended":    {func(d *driver) { d.ProcessEnded(2) }, suspensionMs - 1000},
		"client has left":      {func(d *driver) { d.Detach(consumerOn(1)) }, 0},
		"returns and stops":    {func(d *driver) { d.consume(1, 0); d.credit(1, core.Credit{Stop: true}) }, 0},
		"returns and is lost":  {func(d *driver) { d.consume(1, 0); d.DetachNode(1) }, suspensionMs},
		"returns and ends":     {func(d *driver) { d.consume(1, 0); d.ProcessEnded(1) }, 0},
		"a get is not awaited": {func(d *driver) { d.attach(2, core.Attach{Aside: true}); d.DetachNode(2) }, suspensionMs - 1000},
		"a second one is lost": {func(d *driver) {
			d.consume(2, 0)
			d.DetachNode(2)
			d.advance(0)
			d.wakesIn(suspensionMs - 1000)
			d.pass(suspensionMs - 1000)
		}, 1000},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, withDefaults(core.QueueSettings{AutoDelete: true}), 0)
			d.consume(1, 0)
			d.DetachNode(1)
			d.advance(0)
			d.advance(1000)
			c.then(d)
			d.isUnusedAfter(c.ms)
		})
	}
	d := newDriver(t, plain, 0)
	d.consume(1, 0)
	d.DetachNode(1)
	d.isUnusedAfter(0)
}

func TestExpiringQueueWaitsForUnreachableConsumers(t *testing.T) {
	for _, idleMs := range []int64{100, suspensionMs + 100} {
		d := newDriver(t, withDefaults(core.QueueSettings{IdleMs: idleMs}), 0)
		d.consume(1, 0)
		d.advance(0)
		d.DetachNode(1)
		d.advance(500)
		d.wakesIn(min(idleMs, suspensionMs))
		d.advance(max(idleMs, suspensionMs) - 1)
		equal(t, "idle early", d.seen.Idle, false)
		d.wakesIn(1)
		d.advance(1)
		equal(t, "idle", d.seen.Idle, true)
	}
}

func TestIdleTimeCountsFromBeforeTheSettingWasAdded(t *testing.T) {
	d := newDriver(t, plain, 0)
	d.consume(1, 0)
	d.advance(0)
	d.advance(500)
	d.Detach(consumerOn(1))
	d.advance(500)
	d.Rest()
	d.change(func(s *core.QueueSettings) { s.IdleMs = 100 })
	d.advance(30)
	d.wakesIn(70)
}

func TestAutoDeleteQueueWaitsForConsumersThatEndedWithItsLeader(t *testing.T) {
	for name, c := range map[string]struct{ before, used, leaderDied, after, returns, deleted bool }{
		"no consumer returns":      {true, true, true, true, false, true},
		"a consumer returns":       {true, true, true, true, true, false},
		"never had a consumer":     {true, false, true, true, false, false},
		"leadership transfer":      {true, true, false, true, false, false},
		"was not auto-delete":      {false, true, true, true, false, false},
		"is no longer auto-delete": {true, true, true, false, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, withDefaults(core.QueueSettings{AutoDelete: c.before}), 0)
			d.attach(1, core.Attach{Aside: !c.used})
			d.advance(0)
			d.attach(2, core.Attach{Aside: !c.used})
			equal(t, "proposal for a second consumer", d.turn().Propose, "[]")
			d.change(func(s *core.QueueSettings) { s.AutoDelete = c.after })
			d.failOver(&Succession{LeaderDied: c.leaderDied})
			if d.Rest(); c.returns {
				d.consume(1, 0)
			}
			if c.deleted {
				d.isUnusedAfter(60_000)
			}
			d.advance(60_000)
			equal(t, "unused", d.seen.Unused, false)
		})
	}
}

func TestOrphanedAutoDeleteQueueIsDeletedAfterALeadershipTransfer(t *testing.T) {
	for name, c := range map[string]struct{ returns, deleted bool }{
		"no consumer returns": {deleted: true},
		"a consumer returns":  {returns: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, withDefaults(core.QueueSettings{AutoDelete: true}), 0)
			d.consume(1, 0)
			d.advance(0)
			d.failOver(&Succession{LeaderDied: true})
			if d.advance(10_000); c.returns {
				d.consume(1, 0)
				d.advance(0)
			}
			d.failOver(&Succession{})
			if c.deleted {
				d.isUnusedAfter(60_000)
			}
			d.advance(60_000)
			equal(t, "unused", d.seen.Unused, false)
		})
	}
}

func TestRequestAfterARequeueReceivesNothingAboveTheLimit(t *testing.T) {
	d := newDriver(t, withDefaults(core.QueueSettings{LengthMax: 2, DropHead: true}), 1)
	d.attach(1, core.Attach{Aside: true, Messages: 1})
	d.delivers(0, "0")
	d.add(2)
	d.advance(0)
	d.answer(1, core.Return, "0")
	d.credit(1, core.Credit{Messages: 1, Drain: true})
	d.delivers(0, "1")
}
