package model

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/wire"
)

func TestRouteIsCachedOnlyIfTheKeyAloneDecidesIt(t *testing.T) {
	long := strings.Repeat("k", wire.ShortMax)
	for _, row := range []struct {
		command string
		cached  bool
	}{
		{"amq.topic k a", true},
		{"amq.topic k a h=1 other-protocol", true},
		{"amq.topic k a CC=other, only-key", true},
		{"- q a x-mqtt-topic=q other-protocol", true}, // the default exchange ignores the header
		{"amq.topic k a CC=other,", false},
		{"amq.topic " + long + " a x-mqtt-topic=" + long + "/end", false},
		{"amq.topic " + long + " a x-mqtt-topic=" + long + "/end other-protocol", false},
		{"amq.headers k a color=red", false},
		{"amq.direct unbound a", false},
	} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q; bind amq.topic q #; bind amq.headers q - color=red; publish " + row.command)
			cache := &c.ch.routes
			f.equal("cached, and kept as the last route: "+row.command, []bool{len(cache.queues) > 0, cache.lastQueues != nil},
				[]bool{row.cached, row.cached})
		})
	}
}

func TestEarlierMessageWithTheSameKeyDoesNotChangeARoute(t *testing.T) {
	long := strings.Repeat("k", wire.ShortMax)
	for _, protocol := range []string{"", "other-protocol"} {
		for _, row := range [][3]string{ // the target, and the headers that select each of the two queues
			{"amq.headers k", "color=red", "color=green"},
			{"amq.topic " + long, "x-mqtt-topic=" + long + "/red", "x-mqtt-topic=" + long + "/green"},
			{"amq.direct k", "CC=red,", "CC=green,"},
		} {
			run(t, func(f *fixture, c *conn) {
				for _, color := range []string{"red", "green"} {
					c.must(fmt.Sprintf("queue %s; bind amq.headers %[1]s - color=%[1]s; bind amq.topic %[1]s *.%[1]s; bind amq.direct %[1]s %[1]s", color))
				}
				c.must("queue all; bind amq.headers all -; bind amq.topic all #; bind amq.direct all k")
				for i, header := range []string{"", row[1], row[2], "", row[1]} {
					c.must(fmt.Sprintln("publish", row[0], i, header, protocol))
				}
				f.stored("red", "1 4")
				f.stored("green", "2")
				f.stored("all", "0 1 2 3 4")
			})
		}
	}
}

// Records of the stream protocol and of Kafka can have no headers at all.
func TestRecordWithoutHeadersIsRouted(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; bind amq.topic q #")
		for _, target := range []string{"- q", "amq.topic k", "amq.topic " + strings.Repeat("k", wire.ShortMax)} {
			m := c.message(parseCommand("publish " + target + " a other-protocol"))
			m.Record.Headers = nil
			c.call(func() { c.p.Publish(m) }, "a accepted")
		}
		f.stored("q", "a a a")
	})
}

func TestRouteCacheIsEmptiedOnlyAboveItsSizeLimit(t *testing.T) {
	var cache routeCache
	for i, step := range []struct{ queues, wantKeys int }{{routeCacheSizeMax - 1, 1}, {1, 2}, {1, 1}} {
		cache.key = fmt.Append(nil, i)
		cache.add(make([]*Queue, step.queues))
		equal(t, fmt.Sprint("keys after route ", i), len(cache.queues), step.wantKeys)
	}
}

func TestKnownExchangeIsLookedUpOnce(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; bind amq.fanout q -; publish amq.fanout - a; publish amq.fanout - b")
		f.equal("messages counted since the last lookup", c.ch.exchange.in, 2)
	})
}
