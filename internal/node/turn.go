package node

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"trine/internal/core/shard"
)

// carryOut starts the I/O of a turn and runs its callbacks. The caller holds the loop, which keeps the
// actions for each stream in order.
func (l *loop) carryOut(r *runner, t *shard.Turn) {
	l.publish(&t.View)
	l.n.raiseMark(t.Mark)
	if t.View.Version != 0 {
		l.loops.relink(t.View.Version)
	}
	if t.View.Nodes != nil {
		l.n.peers.learn(t.View.Nodes)
	}
	for i := range t.Sends {
		// If the link ended in this turn, the shard learns that in the next one.
		if k := l.loops.links[t.Sends[i].To]; k != nil {
			r.outbox.send(k, &t.Sends[i])
		}
	}
	if !r.helps {
		r.outbox.flush(false)
	}
	l.submit(r, t.Writes)
	if t.SaveClock != nil {
		l.n.clocks.saveLater(t.SaveClock)
	}
	l.n.requestProbes(t)
	if r.mayRead && r.load == nil && len(t.Loads) == 1 && t.Loads[0].Compute == nil && !l.n.disks.waiters.anyStuck() {
		own := t.Loads[0]
		r.load = &own
	} else {
		l.n.loads.submit(t.Loads)
	}
	for i := range t.Posts {
		l.loops.queue(t.Posts[i])
	}
	for _, reset := range t.Resets {
		if k := l.loops.links[reset.Node]; k != nil {
			k.reset(time.Duration(reset.Pause))
		}
	}
	for _, id := range t.Dials {
		l.n.peers.dial(id)
	}
	// Dead letters come before the answers: a client that has been told of a rejection may ask for the
	// message in another queue, and that request must not overtake the message.
	for i := range t.Forwards {
		l.n.forward(t.Forwards[i])
	}
	for i := range t.Answers {
		t.Answers[i].Deliver()
	}
	for i := range t.Lends {
		t.Lends[i].Deliver()
	}
	for i := range t.Questions {
		l.n.question(t.Questions[i])
	}
	for _, note := range t.Log {
		l.n.log.Log(context.Background(), slog.Level(note.Level), note.Text, note.Args...)
	}
	for _, u := range t.Undecodable {
		l.n.Streams().ReportUndecodable(u.Stream, u.Offset, u.Err)
	}
	if t.Forgot {
		l.n.forget()
	}
	if t.Stop != nil {
		l.n.fail(t.Stop)
	}
}

// publish makes a turn's changes of the metadata visible to the front ends.
func (l *loop) publish(c *shard.View) {
	if l != l.loops.control {
		return
	}
	if c.Clock != nil {
		l.n.clocks.cluster.Store(c.Clock)
	}
	v := l.n.view
	rejoined := v.rejoin.collect(l.n.self, v, c)
	if v.publish(c); rejoined {
		v.rejoin.report()
	}
	if c.Freshness != nil {
		v.freshness.publish(l.n.mono(), c.Freshness)
	}
}

// follow keeps the links as the shard will know them after these events.
func (s *loops) follow(es []shard.Event, links []*link) []*link {
	for i := range es {
		switch {
		case es[i].Kind == shard.LinkUp:
			s.links[es[i].Peer.Node] = links[0]
			if links[0].told < s.n.version() {
				links[0].end(errRaised)
			}
			links = links[1:]
		case es[i].Kind == shard.LinkDown:
			if k := links[0]; k != nil && s.links[es[i].Peer.Node] == k {
				delete(s.links, es[i].Peer.Node)
			}
			links = links[1:]
		}
	}
	return links
}

// relink ends the links whose other side was not told the cluster's version when they began: before
// it is sent anything newer, its disk must bear that.
func (s *loops) relink(version int) {
	for _, id := range slices.Sorted(maps.Keys(s.links)) {
		if k := s.links[id]; k.told < version {
			k.end(errRaised)
		}
	}
}
