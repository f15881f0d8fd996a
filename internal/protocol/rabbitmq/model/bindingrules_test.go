package model

import (
	"fmt"
	"testing"
)

func TestEveryOrderOfArgumentsIdentifiesTheSameBinding(t *testing.T) {
	for _, orders := range [][]string{
		{"a=1 b=x", "b=x a=1"},
		{"a=1 b=x c=true", "a=1 c=true b=x", "b=x a=1 c=true", "b=x c=true a=1", "c=true a=1 b=x", "c=true b=x a=1"},
	} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q; bind amq.direct q k a=2 b=x")
			for _, first := range orders {
				for _, second := range orders {
					c.must("bind amq.direct q k " + first + "; bind amq.direct q k " + second)
					c.script("bindings amq.direct q k", "2 bindings", "unbind amq.direct q k "+second, "ok", "bindings amq.direct q k", "1 bindings")
				}
			}
		})
	}
}

func TestDefaultExchangeCannotBeEitherEndOfABinding(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		for _, verb := range []string{"bind", "unbind", "bindings"} {
			for _, ends := range []string{"- q k", "- amq.direct k to-exchange", "amq.direct - k to-exchange"} {
				c.do(verb+" "+ends, onDefault)
			}
		}
	})
}

func TestUnbindChecksTheOwnerOnlyOfADestinationQueue(t *testing.T) {
	run(t, func(f *fixture, owner *conn) {
		other := f.connect(AMQP091, "ann")
		owner.must("queue same exclusive; exchange same fanout; bind amq.direct same k; bind amq.direct same k to-exchange")
		other.script("unbind amq.direct same k", locked, "unbind amq.direct same k to-exchange", "ok", "unbind amq.direct missing k", "ok",
			"bindings amq.direct same k", "1 bindings", "bindings amq.direct same k to-exchange", "0 bindings")
		owner.script("unbind amq.direct same k", "ok", "bindings amq.direct same k", "0 bindings")
	})
}

func TestRouteOfAnIsolatedNodeIsConfirmedOnlyIfNoQueueWasMissed(t *testing.T) {
	for _, row := range [][2]string{
		{"sync", "accepted"}, {"unbind x a k", "accepted"}, {"bind x c other", "accepted"},
		{"bind x c k", "unavailable"}, {"unbind x a k; bind x c k", "unavailable"}, {"unbind x a k; unbind x b k", "unavailable"},
	} {
		run(t, func(f *fixture, c *conn) {
			c.must("exchange x direct; queue a x-queue-type=quorum; queue b x-queue-type=quorum; queue c; bind x a k; bind x b k")
			f.node.SetCurrent(false)
			release := f.delayNext("sync")
			c.do("publish x k m")
			f.node.SetCurrent(true)
			f.admin.must(row[0])
			release(nil)
			f.expect(fmt.Sprint("outcome after ", row[0]), c.take(), "m "+row[1])
		})
	}
}
