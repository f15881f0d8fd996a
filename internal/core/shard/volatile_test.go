package shard

import (
	"bytes"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

const untilIdleCheckpoint = 6 * core.Second

// volatileQueue returns the definition of a queue that ends with the process of node 1.
func (c *testCluster) volatileQueue() core.Definition {
	return core.Definition{Name: "q", Policy: core.Single(core.FlushLazy), At: []core.NodeID{1},
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1},
		Owner: core.Owner{Node: 1, Incarnation: c.nodes[0].cfg.Self.Incarnation, Conn: 1}}
}

func (n *testNode) hasWritten(body string) bool {
	for _, w := range n.writes {
		for _, e := range w.Entries {
			if bytes.Contains(e.Data, []byte(body)) {
				return true
			}
		}
	}
	return false
}

func TestVolatileQueueWritesOnlyItsBacklog(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, id := c.nodes[0], c.create(c.volatileQueue())
		bodies := []string{"first acknowledged", "only delivered", "last acknowledged", "still ready"}
		for _, body := range bodies {
			c.write(n, id, []byte(body)...)
		}
		consumer := c.subscribe(n, id, 4)
		c.check("acknowledgment", c.acknowledge(n, id, 1), "ok")
		c.check("acknowledgment", c.acknowledge(n, id, 3), "ok")
		c.check("the disk has nothing of the queue", n.copies[id].storage.Empty, true)
		c.run(untilIdleCheckpoint)
		for i, body := range bodies {
			c.check(body+" is written", n.hasWritten(body), i%2 == 1)
		}
		c.check("bytes in memory", n.copies[id].Log.Tail().Bytes(), 0)
		c.call(n, &request.Credit{Args: &core.Credit{Stream: id, Consumer: core.ConsumerID(id), Messages: 1}})
		c.check("deliveries", consumer.received, []core.Offset{0, 1, 2, 3, 4})
	})
}

func TestQueueWhoseMessagesCanOutliveItsProcessWritesThemAtOnce(t *testing.T) {
	for name, change := range map[string]func(*core.Definition){
		"no owner":     func(d *core.Definition) { d.Owner = core.Owner{} },
		"flushed":      func(d *core.Definition) { d.Policy = core.Single(core.FlushEach) },
		"mirrored":     func(d *core.Definition) { d.Policy = core.InSync(2, 1, core.FlushLazy) },
		"dead letters": func(d *core.Definition) { d.Queue.ForwardTo = []byte("{}") },
		"other node":   func(d *core.Definition) { d.At = []core.NodeID{2} },
	} {
		c := newTestCluster(t, 3)
		d := c.volatileQueue()
		change(&d)
		n := c.nodes[d.At[0]-1]
		c.write(n, c.create(d), []byte("message")...)
		c.check(name, n.hasWritten("message"), true)
	}
}

func TestQueueThatIsNoLongerVolatileWritesItsEarlierMessages(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, id := c.nodes[0], c.create(c.volatileQueue())
		c.write(n, id, []byte("message")...)
		settings := &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, ForwardTo: []byte("{}")}
		c.check("alteration", c.call(n, &request.Put{Changes: []core.Change{{Stream: "q", Alter: &core.Alteration{Queue: settings}}}}), "ok")
		c.check("written", n.hasWritten("message"), true)
	})
}

func TestVolatileQueueKeepsItsMessagesInMemoryWhileTheDiskIsFull(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, id := c.nodes[0], c.create(c.volatileQueue())
		c.write(n, id, []byte("message")...)
		n.refuse = func(w core.Write) error {
			if w.Stream == id && len(w.Entries) > 0 {
				return &core.Error{Kind: core.Full}
			}
			return nil
		}
		c.run(untilIdleCheckpoint)
		c.check("blocked", n.copies[id].storage.Blocked(), true)
		c.check("first offset in memory", n.copies[id].TailStart(), 0)
		n.refuse = nil
		c.run(core.Second)
		c.check("written", n.hasWritten("message"), true)
		c.check("bytes in memory", n.copies[id].Log.Tail().Bytes(), 0)
		c.check("deliveries", c.subscribe(n, id, 2).received, []core.Offset{0, 1})
	})
}

func TestVolatileQueueWaitsForTheDiskWhenItsTailIsLarge(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[0], c.create(c.volatileQueue())
	n.disk.TailBytes = 1
	c.check("deferred", n.copies[id].storage.Defer(&core.Write{}), false)
}
