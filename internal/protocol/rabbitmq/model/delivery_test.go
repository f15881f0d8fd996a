package model

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

func TestMessageWithoutAcknowledgmentStaysInItsQueueUntilItIsWritten(t *testing.T) {
	write := func(c *conn) { c.out.Take(nil, nil) }
	drain := func(c *conn) { c.call(func() { write(c); c.Drained(c.Now()) }) }
	detach := func(c *conn) { c.call(func() { c.cs.Detach(nil) }) }
	forceClose := func(c *conn) { c.call(func() { c.Close(nil) }) }
	disconnect := func(c *conn) { c.disconnect() }
	for name, row := range map[string]struct {
		steps []func(*conn)
		want  string
	}{
		"written":                  {[]func(*conn){drain, disconnect}, "q: 0 ready, 0 consumers"},
		"written while closing":    {[]func(*conn){forceClose, write, disconnect}, "q: 0 ready, 0 consumers"},
		"written after a cancel":   {[]func(*conn){detach, drain, disconnect}, "q: 0 ready, 0 consumers"},
		"pending after a cancel":   {[]func(*conn){detach}, "q: 0 ready, 0 consumers"},
		"unwritten":                {[]func(*conn){disconnect}, "q: 2 ready, 0 consumers"},
		"unwritten after a cancel": {[]func(*conn){detach, disconnect}, "q: 2 ready, 0 consumers"},
		"unwritten after a close":  {[]func(*conn){forceClose, disconnect}, "q: 2 ready, 0 consumers"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture, c *conn) {
				c.must("queue q")
				o := ConsumerOptions{NoAck: true, Attach: core.Attach{Messages: -1}}
				o.OnMessage = func(l *core.Lend) {
					c.out.B = append(c.out.B, l.Record.Value...)
					c.cs.Delivered(l)
					c.cs.AcceptWhenWritten(l.Offset)
				}
				c.call(func() { c.cs = c.ch.Consume(f.queue("q"), o, func(error) {}) })
				f.admin.must("publish - q a")
				write(c)
				f.admin.must("publish - q b; publish - q c")
				for _, step := range row.steps {
					step(c)
				}
				f.admin.do("inspect q", row.want)
			})
		})
	}
}

func TestDetachedConsumerIsRemovedFromTheRefunds(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; consume q")
		c.call(func() { c.deliveries.scheduleRefund(c, c.cs, 1) })
		listed := c.deliveries.refunds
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
