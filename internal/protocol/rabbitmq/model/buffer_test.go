package model

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/util/memory"
)

func TestStalledBufferIsRequeuedInOrderWhenMemoryIsLow(t *testing.T) {
	for _, resumeEarly := range []bool{false, true} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q; consume q")
			ch := c.cs.channel
			c.call(func() { c.cs.Detach(nil) })
			var buffered []core.Lend
			expect := func(want string) {
				t.Helper()
				got := ""
				for _, l := range buffered {
					got += string(l.Record.Value[:1])
					f.equal("failed deliveries", l.Returned, 0)
				}
				f.equal("buffered messages", got, want)
			}
			o := ConsumerOptions{Attach: core.Attach{Messages: 3, Renew: true}}
			o.OnMessage = func(l *core.Lend) { buffered = append(buffered, *l) }
			o.RequeueBuffered = func() {
				for i := range buffered {
					c.cs.Requeue(&buffered[i])
				}
				buffered = nil
			}
			c.call(func() { c.cs = ch.Consume(f.queue("q"), o, func(error) {}) })
			publish := func(bodies string) {
				for _, body := range bodies {
					f.admin.do(fmt.Sprintf("publish - q %c unconfirmed size=%d", body, memory.Small))
				}
			}
			publish("ab")
			f.advance(2000)
			expect("ab")

			withdraw, settle := f.delayNext("credit"), f.delayNext("settle")
			f.b.Budget().Account().SetBudget(8 * memory.Small)
			f.advance(500)
			expect("")
			publish("cde") // the queue still has credit for one message
			c.call(func() { c.cs.AddCredit(1, false) })
			if resumeEarly {
				c.call(ch.ResumeConsumers)
			}
			expect("")
			settle(nil)
			withdraw(nil)
			if !resumeEarly {
				f.advance(2000)
				expect("")
				c.call(ch.ResumeConsumers)
			}
			f.advance(100)
			expect("abcd")
		})
	}
}
