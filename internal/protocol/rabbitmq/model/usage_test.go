package model

import (
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

func TestLimitsOmitTheClientsOfASuspendedNode(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.addUser(auth.Account{Name: "ann", Limits: map[string]int{auth.ConnectionsMax: 3, auth.ChannelsMax: 3}})
		f.put(core.Change{Key: topology.CountKey(2), Value: []byte(`{"users":{"ann":2},"channels":{"ann":2}}`), Owner: ownerOn(2)})
		f.node.Suspend(2)
		f.settle()
		f.connect(AMQP091, "ann")

		f.put(core.Change{Key: core.SuspensionKey(2)})
		_, err := c.OpenChannel(2, nil)
		f.equal("channel after the node has returned", err, "NOT_ALLOWED - * user limit of (3)")
	}, withUsers)
}

func TestChannelsArePublishedAtOnceOnlyNearTheLimit(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		published := func() string { return string(f.document(topology.CountKey(1)).Value) }
		f.addUser(auth.Account{Name: "ann", Limits: map[string]int{auth.ChannelsMax: 1000}})
		f.calls("")
		for n := range uint16(99) {
			c.openChannel(2 + n)
		}
		f.advance(int(usageDelay / time.Millisecond))
		f.equal("writes", len(f.calls("put")), 1)
		f.equal("counts after the delay", published(), `{"channels":{"ann":100}}`)

		c.openChannel(101)
		f.put(core.Change{Key: topology.CountKey(2), Value: []byte(`{"channels":{"ann":896}}`)})
		f.equal("counts after another node has approached the limit", published(), `{"channels":{"ann":101}}`)
	}, withUsers)
}
