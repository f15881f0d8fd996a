package model

import "testing"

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
