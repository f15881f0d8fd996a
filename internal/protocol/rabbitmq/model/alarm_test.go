package model

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/topology"
)

// fillDisks makes only the given nodes low on disk space, and waits until the connections can have noticed.
func (f *fixture) fillDisks(full ...core.NodeID) {
	for id := core.NodeID(1); id <= 3; id++ {
		f.changeNode(id, func(n *core.NodeInfo) { n.Cramped = slices.Contains(full, id) })
	}
	f.advance(201)
}

func TestFullDiskBlocksThePublishersOfItsQueues(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; queue quorum x-queue-type=quorum")
		f.define("remote", topology.Label{Node: 2}, core.Owner{})
		outOfSpace := func() []bool {
			return []bool{f.b.OutOfSpace(f.queue("q")), f.b.OutOfSpace(f.queue("remote")), f.b.DisksFull()}
		}
		f.equal("out of space", outOfSpace(), "[false false false]")
		f.changeNode(1, func(n *core.NodeInfo) { n.Cramped = true })
		f.advance(100)
		f.equal("out of space by the last snapshot", outOfSpace(), "[false false false]")
		f.advance(1)
		f.equal("out of space", outOfSpace(), "[true false false]")
		moved := f.queue("remote")
		f.put(core.Change{Stream: moved.Stream.Name, Alter: &core.Alteration{At: []core.NodeID{1}}})
		f.equal("out of space after a move", f.b.OutOfSpace(moved), true)
		f.put(core.Change{Stream: moved.Stream.Name, Alter: &core.Alteration{At: []core.NodeID{2}}})
		f.changeStream("quorum", func(s *core.Stream) {
			s.Members = []core.Member{{Node: 1}, {Node: 2, InSync: true}, {Node: 3, InSync: true}, {Node: 9}}
		})
		f.equal("out of space with one full and one unknown replica", f.b.OutOfSpace(f.queue("quorum")), false)
		c.script("publish - remote a", "a accepted", "publish - quorum a", "a accepted")
		c.do("publish - q b", "blocked:low on disk", "b unavailable q")
		f.equal("next check", c.tickAt, c.Now().Mono+100*core.Millisecond)
		c.do("publish - q c unconfirmed; publish - q d unconfirmed")
		f.advance(1000)
		f.equal("parked, held, state", []any{c.Flow.Parked(), c.held, f.b.Connections()[0].State}, "[true true blocked]")
		f.stored("q", "")
		f.fillDisks(3)
		c.expect("blocked:")
		f.equal("parked, held, next tick", []any{c.Flow.Parked(), c.held, c.tickAt}, "[false false 0]")
		f.stored("q", "c d")

		f.fillDisks(1)
		c.do("publish - q e unconfirmed", "blocked:low on disk")
		f.admin.must("delete q; queue q")
		f.advance(100)
		f.equal("parked for a deleted queue, held", []bool{c.Flow.Parked(), c.held}, "[false false]")
		c.do("publish - q f unconfirmed")
		f.admin.must("delete q")
		f.advance(100)
		f.equal("parked for a deleted queue", c.Flow.Parked(), false)
	})
}

func TestPublishersAreBlockedWhileAllDisksAreFull(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q x-queue-type=quorum")
		f.put(core.Change{Stream: f.queue("q").Stream.Name, Alter: &core.Alteration{At: []core.NodeID{1, 2, 3}}})
		idle, stream := f.connect(AMQP091, "ann"), f.connect(Stream, "ann")
		f.changeNode(2, func(n *core.NodeInfo) { n.Witness = true })
		f.changeNode(3, func(n *core.NodeInfo) { n.Alive = false })
		f.fillDisks(1)
		c.do("publish - q a unconfirmed", "blocked:low on disk")
		stream.call(func() {
			stream.ch.NewPublisher(PublisherOptions{Queue: f.queue("q")}).Append(core.Append{}, 0, 0, func(core.Appended, error) {})
		}, "blocked:low on disk")
		f.advance(1000)
		c.expect()
		idle.expect()
		stream.BeginClose()
		f.fillDisks()
		c.expect("blocked:")
		stream.expect()
		f.changeNode(1, func(n *core.NodeInfo) { n.Alive = false })
		f.fillDisks()
		f.equal("full without a live node", f.b.DisksFull(), false)
	})
}

func TestLastingMemoryShortageIsReported(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		pace := func(p socket.Pace, ms int, state string, want ...string) {
			t.Helper()
			c.event(func() { c.Flow.SetPace(c.Now(), p) })
			f.advance(ms)
			c.expect(want...)
			f.equal("state and throttled", []any{f.b.Connections()[0].State, c.Flow.Throttled()}, []any{state, p != socket.Flowing})
		}
		pace(socket.Short, 999, "flow")
		c.event(func() { f.equal("next tick", c.Tick(c.Now()), c.Now().Mono+core.Millisecond) })
		pace(socket.Paused, 2000, "flow")
		pace(socket.Short, 1000, "blocked", "blocked:low on memory")
		pace(socket.Short, 0, "blocked")
		f.equal("next tick", c.tickAt, 0)
		pace(socket.Flowing, 0, "running", "blocked:")
	})
	equal(t, "Earlier", []core.Time{Earlier(0, 0), Earlier(0, 2), Earlier(2, 0), Earlier(2, 3), Earlier(3, 2)}, []core.Time{0, 2, 2, 2, 2})
}

func TestClientIsStrandedIfItNeedsOtherNodes(t *testing.T) {
	const later = 5000
	for _, row := range []struct {
		commands, delayed string
		ms                int
		want              string // if node 2 is unreachable, if this node is isolated, and if the quorum is lost
	}{
		{"publish - local a; consume local", "", 0, "[false false false]"},
		{"publish - remote a; publish - local a", "", later - 1, "[true true true]"},
		{"publish - remote a", "", later, "[false true false]"},
		{"publish - quorum a", "", 0, "[false true true]"},
		{"queue mine exclusive; publish - remote a", "", 0, "[false true false]"},
		{"publish - remote a", "append", later, "[true true true]"},
		{"publish - local a", "append", later, "[false false false]"},
		{"consume remote", "", later, "[true true true]"},
		{"sync", "sync", 499, "[false false false]"},
		{"sync", "sync", 500, "[false true true]"},
		{"inspect remote", "inspect", 500, "[true true true]"},
		{"inspect remote", "", 500, "[false false false]"},
		{"inspect remote; sync", "sync", 500, "[false true true]"},
	} {
		run(t, func(f *fixture, c *conn) {
			f.admin.must("queue local; queue quorum x-queue-type=quorum")
			f.define("remote", topology.Label{Node: 2}, core.Owner{})
			if row.delayed != "" {
				defer f.delayNext(row.delayed)(nil)
			}
			c.must(row.commands)
			f.advance(row.ms)
			var got []bool
			for _, r := range []front.Reach{{}, {Isolated: true}, {Isolated: true, QuorumLost: true}} {
				r.Unreachable = []core.NodeID{2}
				got = append(got, c.Stranded(c.Now(), &r))
			}
			f.equal(row.commands, got, row.want)
			c.BeginClose()
			f.equal("stranded while closing", c.Stranded(c.Now(), &front.Reach{Isolated: true, Unreachable: []core.NodeID{2}}), false)
		})
	}
}

func TestClientThatReturnsAfterARedirectIsRefusedForASecond(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		const redirected = "CONNECTION_FORCED - node 1 cannot reach a majority*"
		f.advance(1)
		f.changeNode(1, func(n *core.NodeInfo) { n.Doubted = true })
		reach := &front.Reach{Self: 1, Since: c.Now().Mono, Isolated: true}
		c.call(func() { c.Redirect(c.Now(), reach) }, redirected)
		c = f.connect(AMQP091, "ann")
		c.call(func() { c.Redirect(c.Now(), reach) }, redirected)
		f.connect(AMQP091, "bob")
		for range 2 {
			c = f.dial(AMQP091)
			c.Auth.LoginTrusted("PLAIN", "ann")
			c.do("open /", redirected)
			f.advance(500)
		}
		f.connect(AMQP091, "ann")
	})
}

func TestDiskAlarmIsRecheckedAfterOneInterval(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		f.fillDisks(1)
		due := c.Now().Mono + 100*core.Millisecond
		c.send("publish - q a")
		f.equal("requested tick", c.tickAt, due)
		c.expect("blocked:low on disk", "a unavailable q")
		f.advance(50)
		c.event(func() { f.equal("next check after an unrelated tick", c.Tick(c.Now()), due) })

		c.event(func() { c.Flow.HoldInput(true) }) // as a protocol does for its own reasons
		f.fillDisks()
		c.expect("blocked:")
		f.equal("reading is still paused, because the alarm has not paused it", c.held, true)
	})
}
