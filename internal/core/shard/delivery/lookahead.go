package delivery

import (
	"trine/internal/core/queue"
	"trine/internal/core/shard/local"
)

// lookahead returns how a queue must reserve its messages. A leader that is about to end gives up its window while it
// can still commit that, so that the next one marks no backlog as redelivered.
func (d *Dispatcher) lookahead(r *Replica) queue.Lookahead {
	switch {
	case d.cfg.Stopping(), r.Log.Status().Retiring, d.Meta.LosesQuorum(r.Def):
		return queue.LookaheadMinimal
	}
	return queue.LookaheadWindow
}

// NodesChanged lets the queues adapt their reservations after a node has joined, left or begun to stop. It needs a
// control step.
func (d *Dispatcher) NodesChanged() {
	d.cfg.Replicas.Walk(local.Task{Name: "reservations"}, func(r *Replica) {
		if r.term == nil {
			return
		}
		messages, _ := r.Queue.Live()
		if (messages > 0 || len(r.term.attempts) > 0) && r.Queue.Lookahead() != d.lookahead(r) {
			r.Mark()
		}
	}, nil)
}
