package rocketmq_test

import (
	"strings"
	"sync"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/limits"
	"trine/tests/support/rocketmqtest"
)

func TestDelayedMessageWithUnknownOutcomeCountsTowardMaxBytes(t *testing.T) {
	broker := fronttest.New(fronttest.RealTime())
	gate, err := auth.New(broker.Cluster(), auth.Options{HashCost: auth.MinHashCost, NoGuest: true})
	if err != nil {
		t.Fatal(err)
	}
	limiter := limits.New(broker, gate, nil)
	server := rocketmqtest.ServeOn(t, broker, rocketmqtest.Options{Limits: limiter})
	server.MakeTopic(t, "orders", 1)
	server.Change(core.Change{Key: "limits/topics/orders", Value: []byte(`{"max-bytes":1000}`)})
	var measuring sync.WaitGroup
	measuring.Go(func() { limiter.Run(t.Context()) })
	t.Cleanup(measuring.Wait)
	rocketmqtest.Await(t, "the limit to apply", limiter.Active)

	broker.Fail(func(verb, name string) error {
		if verb == "append" && strings.Contains(name, topology.ScheduleTopic) {
			return core.Fail("append", core.Unknown, "timed out")
		}
		return nil
	})
	response := server.Dial(t).Produce("orders", 0, "DELAY\x0118\x02", strings.Repeat("x", 2000))
	rocketmqtest.WantCode(t, response, wire.ServiceNotAvailable)
	queue := server.BrokerQueue("orders").Stream.Load().ID
	rocketmqtest.Await(t, "the limit to be reached", func() bool { return limiter.CheckWrite(queue) != nil })
}
