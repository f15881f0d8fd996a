package model

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

func TestDetachedConsumerIsRemovedFromTheRefunds(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; consume q")
		c.call(func() { c.scheduleRefund(c.cs, 1) })
		listed := c.refunds.consumers
		c.must("detach")
		f.calls("")
		f.advance(100)
		f.called("credit")
		f.equal("listed and referenced", []bool{c.cs.refund.listed, listed[0] != nil}, "[false false]")
	})
}

func TestCreditForALargeMessageReturnsOnlyAfterItIsSent(t *testing.T) {
	for _, aside := range []bool{false, true} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q; consume q")
			c.cs.opts.Attach.Aside = aside
			f.calls("")
			c.call(func() { c.cs.Delivered(&core.Lend{Record: core.Record{Value: make([]byte, WindowBytes)}}) })
			f.advance(100)
			f.called("credit")
			c.event(func() { c.Drained(c.Now()) })
			f.settle()
			f.called("credit", fmt.Sprint("Bytes:", WindowBytes))
		})
	}
}

func TestBufferedMessagesOfAnIdleConsumerStayCharged(t *testing.T) {
	for _, finish := range []func(*Consumer, *core.Lend){(*Consumer).Delivered, (*Consumer).Skipped} {
		run(t, func(f *fixture, c *conn) {
			const size = 100
			c.must("queue q; consume q")
			c.cs.opts.OnMessage = func(*core.Lend) {}
			l := core.Lend{Consumer: c.cs.ID, Record: core.Record{Value: make([]byte, size)}}
			(*holder)(c.cs.channel.client).Lent([]core.Lend{l, l, l})
			f.calls("")
			for _, want := range []string{fmt.Sprint("Bytes:", size), fmt.Sprint("Bytes:", size), idleRefund(size)} {
				c.call(func() { finish(c.cs, &l); c.Drained(c.Now()) })
				f.advance(100)
				f.called("credit", want)
			}
		})
	}
}

func TestRefundsBecomeLargerButStayWithinTheEarnedAllowance(t *testing.T) {
	const limit = 8 << 20
	var r refundState
	for ; r.total < 64<<20; r.total += r.threshold() {
		if allowance := core.Allowance(limit, limit, int(r.total)); r.threshold() > int64(allowance) {
			t.Fatalf("after %d bytes, the threshold is %d, but the allowance only %d", r.total, r.threshold(), allowance)
		}
	}
	if r.threshold() != refundBytesMax {
		t.Errorf("the final threshold is %d, want %d", r.threshold(), refundBytesMax)
	}
}

func idleRefund(delivered int) string {
	return fmt.Sprintf("Bytes:%d Surplus:%d", delivered+WindowBytes, WindowBytes)
}
