package delivery

import "trine/internal/core"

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
	if def.Queue == nil || len(def.Queue.ForwardTo) == 0 || def.IsRemnant() || d.Meta.Version < core.RemnantVersion {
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
