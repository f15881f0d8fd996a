package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// queueWithDeadLetter creates the queue "q" on node 1. The front end is forwarding its only message.
func (c *testCluster) queueWithDeadLetter(autoDelete bool) core.StreamID {
	id := c.create(core.Definition{Name: "q", Policy: mirror2, At: []core.NodeID{1, 2},
		Queue: &core.QueueSettings{TTLMs: 100, DeliveryLimit: -1, ForwardTo: []byte("x"), AutoDelete: autoDelete}})
	c.run(core.Second / 5)
	return id
}

func TestDeletionWaitsForDeadLettersInProgress(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n := c.nodes[0]
		for i, outcome := range slices.Repeat([]string{"stored", "target is down", "no response"}, 2) {
			id := c.queueWithDeadLetter(false)
			deletion := c.call(c.nodes[i/3], Ask{Put: []core.Change{{Stream: "q", IfID: id}}})
			c.run(core.Second / 5)
			c.check("exists during the attempt", n.meta.Stream(id) != nil, true)
			switch outcome {
			case "stored":
				c.call(n, Ask{ForwardDone: &ForwardDone{Stream: id}})
			case "target is down":
				c.call(n, Ask{ForwardDone: &ForwardDone{Stream: id, Err: &core.ForwardError{Blocked: []core.StreamID{7}}}})
			default:
				c.run(deadLetterWaitMax)
			}
			c.run(core.Second / 5)
			c.check(outcome, deletion, "ok")
		}
		conditional := []core.Change{{Stream: "q", IfID: c.queueWithDeadLetter(false)}, {Key: "k", Value: []byte{1}, Expect: core.NoRevision}}
		c.check("with a conditional change", c.call(n, Ask{Put: conditional}), "ok")
	})
}

func TestAutoDeleteQueueIsNotReportedWhileItForwardsItsLastDeadLetters(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, id := c.nodes[0], c.queueWithDeadLetter(true)
		c.subscribe(n, id, 0)
		c.call(n, Ask{Detach: &core.DetachAsk{Stream: id, Consumer: core.Consumer{ID: core.ConsumerID(id)}}})
		inspection := c.inspect(n, id)
		c.run(core.Second / 5)
		c.check("exists during the attempt", n.meta.Stream(id) != nil, true)
		c.call(n, Ask{ForwardDone: &ForwardDone{Stream: id}})
		c.run(core.Second)
		c.check("inspection", inspection, core.NotExist)
	})
}
