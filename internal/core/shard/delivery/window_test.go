package delivery_test

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/shard/readmem"
	"trine/internal/core/shard/shardtest"
)

var largeBody = strings.Repeat("x", 1<<20)

// newLimited returns a queue with a consumer on node 2. With a limit of 1, one large message fits.
func newLimited(t *testing.T, limit int) (f *fixture, memory *shardtest.Memory) {
	f = newFixture(t, mirror, core.QueueSettings{})
	memory, f.d.ReadMemory = f.LimitMemory(limit)
	f.attach(2, core.AttachAsk{})
	return f, memory
}

func (f *fixture) credit(c core.Credit) {
	c.Stream, c.Consumer = f.r.ID, 1
	f.d.Credit(&core.CreditAsk{Credit: c, Incarnation: 2})
}

func TestLargeDeliveryWaitsUntilTheCreditForEarlierOnesReturns(t *testing.T) {
	f, memory := newLimited(t, 1)
	f.base.Add(largeBody)
	f.base.Add(largeBody)
	for range 2 {
		equal(t, "sent", f.sent(), "[2:1+0]")
		f.Advance(readmem.PollInterval)
		equal(t, "sent before the credit", f.sent(), "[]")
		f.credit(core.Credit{Bytes: 1 << 20})
	}
	equal(t, "reserved", memory.Total(), 0)
}

func TestSmallDeliveriesNeedNoMemory(t *testing.T) {
	f, _ := newLimited(t, 0)
	f.base.Add("a", largeBody[:readmem.ShortBytes-1], "b")
	equal(t, "sent", f.sent(), "[2:2+0]")
	f.credit(core.Credit{Bytes: 1})
	equal(t, "sent after the credit", f.sent(), "[2:1+0]")
}

func TestLargeMessageIsLoadedOnlyWithAReservation(t *testing.T) {
	f, memory := newLimited(t, 0)
	f.sent()
	e := f.base.Add(largeBody)
	f.base.DropTail()
	loads := func() []core.Load {
		f.d.Dispatch(f.r)
		return f.Take().Loads
	}
	probe := loads()[0]
	equal(t, "limit of the first load", probe.FirstMax, readmem.SmallBytes)
	f.Loop.Loaded(probe.ID, nil, shardtest.Oversize(e))
	equal(t, "loads without memory", len(loads()), 0)
	f.Marked()
	memory.Limit = 1
	f.Advance(readmem.PollInterval)
	equal(t, "woken", f.Marked(), true)
	load := loads()[0]
	equal(t, "limit of the second load", load.FirstMax, 0)
	equal(t, "reserved", memory.Total(), 1<<20)
	f.Loop.Loaded(load.ID, []core.Entry{e}, nil)
	equal(t, "sent", f.sent(), "[2:1+0]")
	f.attach(2, core.AttachAsk{})
	equal(t, "loads for a redelivery, because the batch was not kept", len(loads()), 1)
}

func TestMemoryOfAConsumerIsReleasedHoweverItEnds(t *testing.T) {
	for name, end := range map[string]func(*fixture){
		"detached": func(f *fixture) {
			f.d.Detach(&core.DetachAsk{Stream: f.r.ID, Consumer: core.Consumer{Incarnation: 2, ID: 1}})
		},
		"registered again": func(f *fixture) { f.attach(2, core.AttachAsk{}) },
		"stopped":          func(f *fixture) { f.credit(core.Credit{Stop: true}); f.sent() },
		"unreachable":      func(f *fixture) { f.d.Release(2, (*queue.Queue).DetachNode); equal(t, "sent", f.sent(), "[]") },
		"leader changed":   func(f *fixture) { f.r.StepDown() },
		"suspended":        func(f *fixture) { f.d.Suspend(f.r) },
	} {
		f, memory := newLimited(t, 1)
		f.base.Add(largeBody)
		f.base.Add(largeBody)
		equal(t, "sent", f.sent(), "[2:1+0]")
		end(f)
		f.Advance(readmem.PollInterval)
		equal(t, name, memory.Total(), 0)
		equal(t, name+": assigned", memory.Assigned, 0)
	}
}

func TestConsumerThatTakesABatchDoesNotWaitForItself(t *testing.T) {
	f, memory := newLimited(t, 1)
	f.attach(2, core.AttachAsk{Attach: core.Attach{Aside: true}})
	f.credit(core.Credit{Messages: 3, Drain: true})
	for _, size := range []int{1 << 17, 1 << 18, 1 << 20} {
		f.base.Add(largeBody[:size])
	}
	equal(t, "sent", f.sent(), "[2:3+0]")
	equal(t, "reserved", memory.Total(), 0)
}
