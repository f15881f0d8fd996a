package delivery_test

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/readmem"
	"trine/internal/core/shard/shardtest"
)

func TestMessagesBeyondTheAllowanceStayReady(t *testing.T) {
	f, memory := newLimited(t, 1<<30)
	memory.Assigned = memory.AssignLimit / 4 * 3
	body := largeBody[:core.AllowanceMin]
	f.base.Add(body, body, body)
	equal(t, "sent", f.sent(), "[2:1+0]")
	f.credit(core.Credit{Bytes: 1 << 20, Surplus: 1 << 20})
	equal(t, "sent after a refill that has crossed the delivery", f.sent(), "[]")
	f.attach(3, core.AttachAsk{})
	equal(t, "sent to another consumer", f.sent(), "[3:1+0]")
	f.credit(core.Credit{Bytes: core.AllowanceMin})
	equal(t, "sent after the credit", f.sent(), "[2:1+0]")
}

func TestConsumerEarnsALargerAllowanceUntilItIsIdle(t *testing.T) {
	f, memory := newLimited(t, 1<<30)
	memory.Assigned = memory.AssignLimit / 4 * 3
	body := largeBody[:core.AllowanceMin]
	f.base.Add(largeBody)
	f.sent()
	f.credit(core.Credit{Bytes: 1 << 20})
	f.base.Add(body, body, body)
	equal(t, "sent to a fast consumer", f.sent(), "[2:3+0]")
	f.credit(core.Credit{Bytes: 1 << 20})
	f.Advance(core.Second)
	f.base.Add(body, body, body)
	equal(t, "sent after a pause", f.sent(), "[2:1+0]")
}

func TestConsumersNodeIsToldWhileADeliveryWaitsForMemory(t *testing.T) {
	f, memory := newLimited(t, 0)
	f.base.Add(largeBody)
	f.sent()
	reports := func() (n int) {
		f.Advance(readmem.StarvedAfter)
		for _, m := range shardtest.Sent[*core.Lends](f.Loop.Out) {
			if m.Starved {
				n++
			}
		}
		f.Take()
		return n
	}
	equal(t, "first reports", reports(), 1)
	equal(t, "further reports", reports(), 1)
	equal(t, "reports to the leader's own node", memory.Starved, 0)
	memory.Limit = 1
	equal(t, "reports with free memory", reports(), 0)
}

func TestOwnNodeIsToldOnlyOfALongWaitForMemory(t *testing.T) {
	f := newFixture(t, mirror, core.QueueSettings{})
	var memory *shardtest.Memory
	memory, f.d.ReadMemory = f.LimitMemory(0)
	f.attach(1, core.AttachAsk{})
	f.base.Add(largeBody)
	f.sent()
	f.Advance(readmem.StarvedAfter / 2)
	equal(t, "reports after a short wait", memory.Starved, 0)
	f.Advance(readmem.StarvedAfter / 2)
	equal(t, "reports after a long wait", memory.Starved, 1)
}

func TestTinyMessagesAreAssignedInPortions(t *testing.T) {
	const messages = 100
	f, memory := newLimited(t, 1<<30)
	f.credit(core.Credit{Messages: messages})
	f.sent()
	memory.Assigned = memory.AssignLimit / 4 * 3
	f.base.Add(slices.Repeat([]string{"x"}, messages)...)
	f.d.Dispatch(f.r)
	equal(t, "assigned at once", f.r.Queue.Inspect().Lent, 32)
	equal(t, "sent without further credit", f.sent(), "[2:100+0]")
}
