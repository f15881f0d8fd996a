package model

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"trine/internal/core"
)

func TestCloseWaitsForTheUpdateOfConsumerTimeouts(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; consume q")
		release := make(chan struct{})
		c.cs.opts.OnTimeoutChange = func() { <-release }
		f.put(policyChange(`"consumer-timeout":1000`))
		var returned atomic.Bool
		go func() {
			f.b.Close()
			returned.Store(true)
		}()
		synctest.Wait()
		f.equal("Close returned during the update", returned.Load(), false)
		close(release)
		synctest.Wait()
		f.equal("Close returned after the update", returned.Load(), true)
		f.put(policyChange(`"consumer-timeout":2000`))
		f.equal("timeout after Close", c.cs.Timeout, core.Second)
	})
}
