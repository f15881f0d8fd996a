package monitoring_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/monitor"
	. "trine/tests/support/rocketmqtest"
)

func TestBrokersWithoutWritePermissionAreAnOutage(t *testing.T) {
	s := Serve(t, Options{})
	r := s.Dial(t)
	r.Produce("orders", 0, "", "m")
	expect := func(want string) {
		t.Helper()
		Await(t, "the outage "+want, func() bool {
			all := s.Survey().(monitor.OutageReporter).Outages()
			return len(all) == 0 && want == "" || len(all) == 1 && all[0].Text == want
		})
	}
	expect("")
	r.Ask(wire.WipeWritePerm, Fields{"brokerName": "broker-1"}, "")
	expect("no RocketMQ broker is writable: the write permission of broker-1 was wiped")

	created := make(chan error, 1)
	s.Node.View.SetGroup("other", func(c *topology.GroupConf) { c.Mode, c.Nodes = topology.ModeSingle, []core.NodeID{1} },
		func(err error) { created <- err })
	if err := <-created; err != nil {
		t.Fatal(err)
	}
	expect(`no RocketMQ broker is writable for topic "orders": the write permission of broker-1 was wiped`)
	r.Ask(wire.AddWritePerm, Fields{"brokerName": "broker-1"}, "")
	expect("")
}
