package model

import "slices"

// barrier waits for some of the groups up to a number.
type barrier struct {
	last    uint64
	selects func(*group) bool
	left    int
	then    func()
}

// Barrier calls done once everything that the connection has published and settled has a result. Any queue that is
// down can delay it, so use it only before closing the connection.
func (ch *Channel) Barrier(done func()) {
	ch.awaitGroups(func(*group) bool { return true }, done)
}

// QueueBarrier calls done once the connection's messages and settlements for one queue have a result.
func (ch *Channel) QueueBarrier(q *Queue, done func()) {
	ch.awaitGroups(func(g *group) bool {
		if g.consumer != nil {
			return g.consumer.Queue.Stream.ID == q.Stream.ID
		}
		return g.queue.Stream.ID == q.Stream.ID
	}, done)
}

// CommitBarrier calls done once the channel's settlements have a result, and so have its messages that get an Outcome.
func (ch *Channel) CommitBarrier(done func()) {
	ch.awaitGroups(func(g *group) bool {
		if g.consumer != nil {
			return g.consumer.channel == ch
		}
		return slices.ContainsFunc(g.waiters, func(w waiter) bool { return w.publisher.channel == ch })
	}, done)
}

func (ch *Channel) awaitGroups(selects func(*group) bool, done func()) {
	ch.client.Flush()
	b := ch.client.batch.addBarrier(selects)
	if b == nil {
		done()
		return
	}
	resume := ch.Suspend()
	b.then = func() { resume(done) }
}

// addBarrier returns a barrier for the selected groups in flight, or nil if there are none. The caller sets its then.
func (b *batch) addBarrier(selects func(*group) bool) *barrier {
	selected := 0
	for i, unseen := 0, b.inFlight; unseen > 0; i++ {
		if g := b.groups[i]; g.inFlight {
			unseen--
			if selects(g) {
				selected++
			}
		}
	}
	if selected == 0 {
		return nil
	}
	added := &barrier{last: b.lastNumber, selects: selects, left: selected}
	b.barriers = append(b.barriers, added)
	return added
}
