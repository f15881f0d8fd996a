package shard

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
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
		c.check("purge", c.call(n, &request.Purge{Args: &core.PurgeAsk{Stream: id}}), core.NotExist)
		c.check("publication", c.produce(n, id), core.NotExist)
		c.check("subscription", c.call(n, &request.Attach{Holder: &testConsumer{}, Args: &core.Attach{Stream: id, Consumer: 1}}), core.NotExist)
	}
	c.call(leader, &request.Forwarded{Args: &ForwardDone{Stream: id}})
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
					c.call(c.nodes[0], &request.Forwarded{Args: &ForwardDone{Stream: id, Err: errTargetDown}})
				}
				deletion := c.call(n, &request.Put{Changes: []core.Change{{Stream: "q", IfID: id, KeepDeadLetters: true}, {Key: "k", Expect: core.NoRevision}}})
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
		c.call(n, &request.Forwarded{Args: &ForwardDone{Stream: id, Err: errTargetDown}})
		c.call(n, &request.Detach{Args: &core.DetachAsk{Stream: id, Consumer: core.Consumer{ID: core.ConsumerID(id)}}})
		c.checkRemnant(id)
	})
}

func TestDeletionLeavesNoRemnantUnlessRequested(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, id := c.nodes[0], c.queueWithDeadLetter(false)
		c.check("deletion", c.call(n, &request.Put{Changes: []core.Change{{Stream: "q", IfID: id}}}), "ok")
		c.check("stream exists", n.meta.Stream(id) != nil, false)
	})
}

func TestAutoDeleteQueueIsNotReportedWhileItForwardsItsLastDeadLetters(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, id := c.nodes[0], c.queueWithDeadLetter(true)
		c.subscribe(n, id, 0)
		c.call(n, &request.Detach{Args: &core.DetachAsk{Stream: id, Consumer: core.Consumer{ID: core.ConsumerID(id)}}})
		inspection := c.inspect(n, id)
		c.run(core.Second / 5)
		c.check("exists during the attempt", n.meta.Stream(id) != nil, true)
		c.call(n, &request.Forwarded{Args: &ForwardDone{Stream: id}})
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

func deleteIfUnused(id core.StreamID, more ...core.Change) request.Request {
	return &request.Put{Changes: append([]core.Change{{Stream: "q", IfID: id, KeepDeadLetters: true, IfUnused: true}}, more...)}
}

// blockMetadata keeps changes of the metadata from being committed. It replaces drop.
func (c *testCluster) blockMetadata() { c.dropReplication(core.CatalogStream, 1, 2, 3) }

func TestQueueWithAConsumerIsNotDeletedIfUnused(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		for _, define := range []func() core.StreamID{
			func() core.StreamID { return c.defineQueue("q", mirror2, 1, 2) },
			func() core.StreamID { return c.queueWithDeadLetter(false) },
		} {
			for _, n := range c.nodes {
				id := define()
				c.subscribe(c.nodes[1], id, 0)
				c.check("deletion with a consumer", c.call(n, deleteIfUnused(id)), core.Locked)
				c.call(c.nodes[1], &request.Detach{Args: &core.DetachAsk{Stream: id, Consumer: core.Consumer{ID: core.ConsumerID(id)}}})
				deletion := c.call(n, deleteIfUnused(id))
				c.run(remnantWaitMax + core.Second/5)
				c.check("deletion without a consumer", deletion, "ok")
				c.check("name is free", n.meta.Catalog.ByName("q") == nil, true)
				c.check("second deletion", c.call(n, deleteIfUnused(id)), core.NotExist)
			}
		}
	})
}

func TestConsumerWaitsForTheResultOfADeletionIfUnused(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		for _, n := range c.nodes {
			id := c.defineQueue("q", mirror2, 1, 2)
			race := func(more ...core.Change) (deletion, subscription *result) {
				c.blockMetadata()
				deletion = c.call(c.nodes[2], deleteIfUnused(id, more...))
				subscription = c.call(n, &request.Attach{Holder: &testConsumer{}, Args: &core.Attach{Stream: id, Consumer: core.ConsumerID(id), Messages: 1}})
				c.run(core.Second / 10)
				c.check("subscription during the deletion", subscription, "waiting")
				c.drop = nil
				c.run(2 * core.Second)
				return deletion, subscription
			}
			deletion, subscription := race(core.Change{Key: "missing", Expect: 1, Check: true})
			c.check("deletion with a false condition", deletion, core.Conflict)
			c.check("subscription after the failed deletion", subscription, "ok")
			c.check("acknowledgment", c.acknowledge(n, id, 0), "ok")
			c.check("ready, unacknowledged and consumers", c.inspect(n, id), "0 0 1")

			c.call(n, &request.Detach{Args: &core.DetachAsk{Stream: id, Consumer: core.Consumer{ID: core.ConsumerID(id)}}})
			deletion, subscription = race()
			c.check("deletion", deletion, "ok")
			c.check("subscription after the deletion", subscription, core.NotExist)
		}
	})
}

func TestSingleMessagesCanBeFetchedDuringADeletionIfUnused(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, id := c.nodes[1], c.defineQueue("q", mirror2, 1, 2)
		c.blockMetadata()
		deletion := c.call(n, deleteIfUnused(id))
		c.check("attached", c.call(n, &request.Attach{Holder: &testConsumer{}, Args: &core.Attach{Stream: id, Consumer: 1, Aside: true}}), "ok")
		c.call(n, &request.Credit{Args: &core.Credit{Stream: id, Consumer: 1, Messages: 1}})
		c.check("ready, unacknowledged and consumers", c.inspect(n, id), "0 1 0")
		c.check("deletion", deletion, "waiting")
	})
}

func TestNewLeaderLearnsItsConsumersBeforeADeletionIfUnused(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		id := c.defineQueue("q", mirror2, 1, 2)
		c.subscribe(c.nodes[2], id, 0)
		c.drop = func(_ core.NodeID, s Send) bool {
			_, claim := s.Msg.(*core.Holds)
			_, answer := s.Msg.(*core.Held)
			request, _ := s.Msg.(*core.Request)
			if request != nil {
				_, answer = request.Body.(*core.AttachAsk)
			}
			return claim || answer
		}
		c.call(c.nodes[0], &request.Move{Name: "q", To: []core.NodeID{2, 1}})
		c.run(core.Second / 2)
		c.check("leader", c.nodes[1].meta.Stream(id).Leader, 2)
		deletion := c.call(c.nodes[1], deleteIfUnused(id))
		c.run(core.Second / 5)
		c.check("deletion", deletion, "waiting")
	})
}

func TestDeletionIfUnusedWaitsForALeaderThatDoesNotKnowItsQueueYet(t *testing.T) {
	c := newTestCluster(t, 3)
	var answer error
	c.nodes[0].delivery.ProposeIfUnusedLocal(&core.Propose{IfUnused: 1 << 40}, func(_ core.Proposed, err error) { answer = err })
	c.check("the request is repeated", core.LeaderUnavailable(answer), true)
}
