package model

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

func TestDeletionWaitsForDeadLettersInOlderClusterVersions(t *testing.T) {
	for name, remove := range map[string]func(*conn){
		"explicit":          func(c *conn) { c.send("delete q") },
		"closed connection": func(c *conn) { c.event(func() { c.Client.Close(nil) }) },
	} {
		for _, targetResponds := range []bool{true, false} {
			run(t, func(f *fixture, c *conn) {
				what := fmt.Sprintf("%s, target responds: %t", name, targetResponds)
				f.onLoop(func() { f.node.SetVersion(core.RemnantVersion - 1) })
				c.must("queue dead; bind amq.fanout dead -; queue q exclusive x-dead-letter-exchange=amq.fanout; publish - q a")
				respond := f.delayNext("append")
				c.must("consume q credit=1; reject 0; detach")
				remove(c)
				f.settle()
				f.advance(100)
				f.equal(what+": exists at first", f.queue("q") != nil, true)
				if targetResponds {
					respond(nil)
					f.advance(20)
					f.stored("dead", "a")
				} else {
					defer respond(nil)
					f.advance(2000)
				}
				f.equal(what+": exists afterward", f.queue("q") != nil, false)
			})
		}
	}
}
