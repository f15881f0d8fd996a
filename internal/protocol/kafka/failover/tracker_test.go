package failover

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/kafkatest"
)

// clients counts the notifications.
type clients struct{ interrupts, disconnects int }

func (c *clients) InterruptFetches() { c.interrupts++ }

func (c *clients) DisconnectProducers() int {
	c.disconnects++
	return 0
}

func TestClientsAreNotifiedOnceAndOnlyOfAFailure(t *testing.T) {
	for name, c := range map[string]struct {
		former core.NodeInfo
		want   clients
	}{
		"transfer":             {core.NodeInfo{Alive: true}, clients{}},
		"planned stop":         {core.NodeInfo{Leaving: true}, clients{}},
		"frozen node":          {core.NodeInfo{}, clients{1, 1}},
		"connections are gone": {core.NodeInfo{Gone: true}, clients{1, 0}},
	} {
		node := kafkatest.NewNode(t)
		c.former.Node = 2
		node.Broker.SetNodes(append(node.Cluster().Nodes(), c.former))
		var now core.Time
		var timers []func()
		tracker, got := NewTracker(&env.Node{Core: node.Core, Now: func() core.Now { return core.Now{Mono: now} },
			Later: func(_ core.Time, do func()) { timers = append(timers, do) }}), clients{}
		tracker.SetClients(&got)
		tracker.LeaderChanged(2)
		tracker.LeaderChanged(2) // of another partition
		for ; len(timers) > 0; timers = timers[1:] {
			now += watchInterval
			timers[0]()
		}
		if got != c.want || tracker.Recent(now) {
			t.Errorf("%s: got %+v, want %+v; the window is open: %t", name, got, c.want, tracker.Recent(now))
		}
	}
}
