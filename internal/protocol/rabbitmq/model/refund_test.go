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

func TestBufferedMessagesOfAnIdleConsumerKeepTheWindowButNotTheReservation(t *testing.T) {
	for _, finish := range []func(*Consumer, *core.Lend){(*Consumer).Delivered, (*Consumer).Skipped} {
		run(t, func(f *fixture, c *conn) {
			const size = 100
			c.must("queue q; consume q")
			c.cs.opts.OnMessage = func(*core.Lend) {}
			l := core.Lend{Consumer: c.cs.ID, Record: core.Record{Value: make([]byte, size)}}
			(*holder)(c.cs.channel.client).Lent([]core.Lend{l, l, l})
			f.calls("")
			withdrawal, refund := fmt.Sprint("Bytes:", -WindowBytes), fmt.Sprint("Bytes:", size+WindowBytes)
			for _, want := range [][]string{{withdrawal, refund}, {withdrawal, refund}, {refund}} {
				c.call(func() { finish(c.cs, &l) })
				f.advance(100)
				f.called("credit", want...)
			}
		})
	}
}
