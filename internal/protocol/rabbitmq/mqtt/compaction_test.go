package mqtt

import (
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
)

func (n *laggingNode) SetLocalRules(id core.StreamID, rules core.LocalRules) {
	n.rules.Store(id, rules)
}

func TestDeletingLargeRetainedMessagesRequestsACompaction(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		rulesOf := func(stream string) any {
			pass(time.Duration(2 * garbageCheckInterval))
			rules, _ := n.rules.Load(n.Streams().Lookup(stream).ID)
			return rules
		}
		store, large := topology.RetainedName("/"), strings.Repeat("x", garbageBytesMin/2+4096)
		c := n.open("camera").publish("kept", true, "small").publish("a", true, large).publish("b", true, large)
		n.expect("rules without garbage", rulesOf(store), core.LocalRules{})
		c.publish("a", true, "")
		n.expect("rules with little garbage", rulesOf(store), core.LocalRules{})
		c.publish("b", true, "")
		n.expect("rules with much garbage", rulesOf(store), compactNow)
		c.publish("a", true, large)
		n.expect("rules after the store has grown again", rulesOf(store), core.LocalRules{})
		n.expect("rules of the session registry", rulesOf(registryStreams[0]), compactHourly)
	})
}
