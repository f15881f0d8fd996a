package shard

import (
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

var errTargetDown = &core.ForwardError{Blocked: []core.StreamID{7}}

// checkRemnant checks that "q" is deleted for clients, and that its stream remains until its dead letter is stored.
func (c *testCluster) checkRemnant(id core.StreamID) {
	c.t.Helper()
	leader := c.nodes[0]
	c.run(remnantWaitMax + core.Second)
	c.check("name is free", leader.meta.Catalog.ByName("q") == nil, true)
	c.check("stream exists", leader.meta.Stream(id) != nil, true)
	for _, n := range c.nodes[:2] {
		c.check("inspection", c.inspect(n, id), core.NotExist)
		c.check("purge", c.call(n, Ask{Purge: &core.PurgeAsk{Stream: id}}), core.NotExist)
		c.check("publication", c.produce(n, id), core.NotExist)
		c.check("subscription", c.call(n, Ask{Holder: &testConsumer{}, Attach: &core.Attach{Stream: id, Consumer: 1}}), core.NotExist)
	}
	c.call(leader, Ask{ForwardDone: &ForwardDone{Stream: id}})
	c.run(core.Second / 5)
	c.check("stream exists after the dead letter was stored", leader.meta.Stream(id) != nil, false)
}

func TestDeletedQueueForwardsItsDeadLetters(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		for _, n := range c.nodes[:2] {
			for _, targetDown := range []bool{false, true} {
				id := c.queueWithDeadLetter(false)
				consumer := c.subscribe(n, id, 0)
				if targetDown {
					c.call(c.nodes[0], Ask{ForwardDone: &ForwardDone{Stream: id, Err: errTargetDown}})
				}
				deletion := c.call(n, Ask{Put: []core.Change{{Stream: "q", IfID: id, KeepDeadLetters: true}, {Key: "k", Expect: core.NoRevision}}})
				c.check("deletion at first", deletion, "waiting")
				c.run(remnantWaitMax + core.Second/5)
				c.check("deletion", deletion, "ok")
				c.check("consumer", core.KindOf(consumer.err), core.NotExist)
				c.checkRemnant(id)
			}
		}
	})
}

func TestAutoDeleteQueueForwardsItsDeadLettersToATargetThatWasDown(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, id := c.nodes[0], c.queueWithDeadLetter(true)
		c.subscribe(n, id, 0)
		c.call(n, Ask{ForwardDone: &ForwardDone{Stream: id, Err: errTargetDown}})
		c.call(n, Ask{Detach: &core.DetachAsk{Stream: id, Consumer: core.Consumer{ID: core.ConsumerID(id)}}})
		c.checkRemnant(id)
	})
}

func TestDeletionLeavesNoRemnantUnlessRequested(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, id := c.nodes[0], c.queueWithDeadLetter(false)
		c.check("deletion", c.call(n, Ask{Put: []core.Change{{Stream: "q", IfID: id}}}), "ok")
		c.check("stream exists", n.meta.Stream(id) != nil, false)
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

func TestOnlyAQueueThatCannotElectALeaderIsDeletedWithItsDeadLetters(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	c.kill(c.nodes[2])
	members := func(nodes ...core.NodeID) (all []core.Member) {
		for _, node := range nodes {
			all = append(all, core.Member{Node: node, InSync: true})
		}
		return all
	}
	for name, test := range map[string]struct {
		policy  core.Policy
		members []core.Member
		want    bool
	}{
		"only replica":     {core.Single(core.FlushEach), members(3), false},
		"mirror":           {mirror2, members(3, 2), true},
		"majority":         {raft3, members(3, 1, 2), true},
		"without majority": {core.Majority(2), members(3, 2), false},
	} {
		def := &core.Stream{Definition: core.Definition{Policy: test.policy}, Members: test.members, Leader: 3}
		c.check(name, n.mayHaveLeader(def), test.want)
	}
}
