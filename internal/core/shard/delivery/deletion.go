package delivery

import (
	"trine/internal/core"
	"trine/internal/core/shard/rpc"
)

const (
	deleteOp = "delete queue"
	// deleteTimeout is as long as that of any other change of the metadata.
	deleteTimeout = 30 * core.Second
)

// ProposeIfUnused submits a command that removes a queue, unless that has a consumer. It calls done when this node has
// applied the command. The command names the queue's ID, so repeating it has no effect. It needs a control step.
func (d *Dispatcher) ProposeIfUnused(m *core.Propose, done func([]byte, error)) {
	call := &rpc.LeaderCall{Op: deleteOp, Stream: m.IfUnused, Body: m, Until: d.Loop.Now.Mono + deleteTimeout}
	call.Done = rpc.Decode(func(p core.Proposed, err error) {
		switch {
		case core.KindOf(err) == core.NotExist: // the metadata refuses the command like any other for a deleted queue
			d.Proposer.Propose(m.Command, done)
		case err != nil:
			done(nil, err)
		default:
			d.Meta.WhenApplied(p.Index, func() { done(p.Result, nil) })
		}
	}, core.Proposed{})
	call.Local = func() bool {
		r := d.cfg.Replicas.Get(m.IfUnused)
		if r == nil || !r.Leads {
			return false
		}
		d.ProposeIfUnusedLocal(m, func(p core.Proposed, err error) {
			d.RPC.Finish(call, &core.Response{Body: &p, Err: core.AsError(deleteOp, err)})
		})
		return true
	}
	d.RPC.CallLeader(call)
}

// ProposeIfUnusedLocal is ProposeIfUnused for a queue that this node leads. Until the result is known, new consumers
// have to repeat their registration. All other requests are served, because the metadata may refuse the command.
func (d *Dispatcher) ProposeIfUnusedLocal(m *core.Propose, done func(core.Proposed, error)) {
	switch r, err := d.leader(deleteOp, m.IfUnused); {
	case d.Meta.Stream(m.IfUnused) == nil: // this node may not have learned of the queue yet
		done(core.Proposed{}, core.Fail(deleteOp, core.Unavailable, "the queue is unknown to the receiving node"))
	case err != nil:
		done(core.Proposed{}, err)
	case len(r.Queue.Inspect().Consumers) > 0:
		done(core.Proposed{}, r.Fail(deleteOp, core.Locked, "the queue has consumers"))
	case len(r.term.awaited) > 0:
		done(core.Proposed{}, r.Fail(deleteOp, core.Unavailable, "the new leader is waiting for the existing consumers"))
	case !d.Lease.Valid(r.Now()) || !d.Lease.Authoritative(r.Replica):
		done(core.Proposed{}, r.Fail(deleteOp, core.Unavailable, "the queue's leader has no contact with a majority"))
	default:
		r.conditionalDeletions++
		d.Proposer.Propose(m.Command, func(result []byte, err error) {
			r.conditionalDeletions--
			done(core.Proposed{Index: d.Meta.Replica.Applied, Result: result}, err)
		})
	}
}

// deleteUnused deletes a queue whose last consumer has left. Meanwhile, the queue accepts no requests.
func (d *Dispatcher) deleteUnused(r *Replica) {
	if r.Deleting {
		return
	}
	r.Deleting = true
	epoch, t, def, deadLetters := r.Epoch, r.term, r.Def, r.Queue.DeadLettering(r.Next)
	d.Loop.Exclusively(func() {
		change := core.Change{Stream: def.Name, IfID: def.ID}
		if deadLetters && d.MayLeaveRemnant(def) {
			change = def.ToRemnant(d.Loop.Now.Wall)
		}
		d.cfg.Put([]core.Change{change}, func(_ core.Revision, err error) {
			if r.Def.Name != def.Name && r.term != nil { // a remnant decides again when it can be deleted
				r.Deleting = false
				r.Mark()
				return
			}
			r.Deleting = err != nil && r.Leads && r.Epoch == epoch
			if r.Deleting {
				d.Loop.After(core.Second, func() {
					r.Deleting = false
					switch {
					case r.term != t || !r.Writable():
					case r.Def.IsRemnant():
						r.Mark()
					default:
						d.deleteUnused(r)
					}
				})
			}
		})
	})
}

// MayLeaveRemnant reports whether the deletion of a stream can keep its dead letters in a core.Remnant. A read-only
// cluster can delete temporary queues, but cannot rename them.
func (d *Dispatcher) MayLeaveRemnant(def *core.Stream) bool {
	if def.Queue == nil || len(def.Queue.ForwardTo) == 0 || def.IsRemnant() {
		return false
	}
	return !d.Meta.Catalog.ReadOnly()
}

// closeRemnant drops the consumers of a deleted queue. Their own nodes notify them.
func (r *Replica) closeRemnant(deletedAt core.Stamp) {
	r.Queue.MarkDeleted(deletedAt)
	for who := range r.term.windows {
		r.term.closeWindow(who)
	}
	clear(r.term.attempts)
}
