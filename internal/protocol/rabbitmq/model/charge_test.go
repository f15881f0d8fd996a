package model

import (
	"fmt"
	"testing"

	"trine/internal/util/memory"
)

func TestBodyOfAFanoutIsChargedOnceUntilItsLastResult(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		const size = copyBytesMax / 2
		var releases []func(error)
		for i := range 4 {
			c.must(fmt.Sprintf("queue q%d; bind amq.fanout q%[1]d -", i))
			releases = append(releases, f.delayNext("append"))
		}
		c.do(fmt.Sprint("publish amq.fanout - x unconfirmed size=", size))
		for _, release := range releases[1:] {
			f.equal("bodies of the connection", c.owed/size, 1)
			release(nil)
		}
		c.gone = true
		c.call(func() { c.Closed(c.Now(), nil) })
		account := f.b.Budget().Account()
		f.equal("bodies in the account after the close", account.Used(memory.Requests)/size, 1)
		releases[0](nil)
		f.equal("bytes in the account at the end", account.Used(memory.Requests), 0)
	})
}
