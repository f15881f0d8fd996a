package health

import (
	"slices"
	"strings"
	"testing"

	"trine/internal/admin/metrics"
	"trine/internal/core"
)

func TestInternalStreamsWithReducedReplicationAreAtRisk(t *testing.T) {
	cluster, alone := three("alive", "alive", "alive"), three("alive")
	alone[0].Doubted = false
	for _, name := range []string{"kafka/__consumer_offsets/3", "kafka/__transaction_state/0", "kafka/__share_group_state/0",
		"rocket/offsets", "rocket/pop", "rocket/lite.state/chat", "rocket/rmq_sys_wheel_timer/broker-a/0",
		"amqp/mqtt/sessions/7", "amqp/mqtt/retained/%2F/messages", "audit/changes"} {
		for what, c := range map[string]struct {
			nodes  []core.NodeInfo
			stream *core.Stream
			atRisk bool
		}{
			"one replica":    {cluster, on(name, core.Majority(1), false, 1), true},
			"two replicas":   {cluster, on(name, core.Majority(2), false, 1, 2), true},
			"no failover":    {cluster, on(name, core.Primary(3, core.FlushEach), false, 1, 2, 3), true},
			"three replicas": {cluster, on(name, core.Majority(3), false, 1, 2, 3), false},
			"one node":       {alone, on(name, core.Majority(1), false, 1), false},
		} {
			streams := []*core.Stream{c.stream}
			h := looked(c.nodes, streams, answering(c.nodes))
			var m metrics.Health
			countPromises(&m, c.nodes, streams, answering(c.nodes))
			for sign, got := range map[string]bool{
				"degraded": h.Verdict == Degraded,
				"reason":   slices.ContainsFunc(h.Reasons, func(r Reason) bool { return r.Kind == "at_risk" }),
				"listed":   len(h.Look) > 0,
				"remedy":   len(h.Next) == 1 && strings.Contains(h.Next[0], "trine stream alter "+name),
				"metric":   m.AtRisk == 1,
			} {
				if got != c.atRisk {
					t.Errorf("%s with %s: %s = %v, want %v", name, what, sign, got, c.atRisk)
				}
			}
		}
	}
}

func TestInternalTopicsThatFollowASettingAreListedWithoutDegrading(t *testing.T) {
	nodes, single := three("alive", "alive", "alive"), core.Single(core.FlushLazy)
	relay := on("amqp/q/%2F/amq.mqtt.relay.1", single, true, 1)
	relay.Owner.Node = 1
	streams := []*core.Stream{relay, on("rocket/%RETRY%billing/broker-a/0", single, false, 1), on("rocket/popular/broker-a/0", single, false, 1)}
	h := looked(nodes, streams, answering(nodes))
	want := []string{"popular", "%RETRY%billing"}
	if h.Verdict != OK || len(h.Look) != 1 || h.Look[0].State != stateSingle || !slices.Equal(h.Look[0].Names, want) {
		t.Errorf("got %s with %+v, want ok with one line for %q", h.Verdict, h.Look, want)
	}
}
