package delivery

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/rpc"
)

// leader returns a queue whose ready leader is on this node.
func (d *Dispatcher) leader(op string, id core.StreamID) (*Replica, *core.Error) {
	r := d.cfg.Replicas.Get(id)
	switch {
	case r == nil || !r.Leads:
		return nil, d.Meta.NotLeader(op, id)
	case r.Queue == nil:
		return nil, r.Fail(op, core.Invalid, "not a queue")
	case r.Def.IsRemnant() && op != adoptOp:
		return nil, r.Fail(op, core.NotExist, "the queue was deleted")
	case !r.Ready:
		return nil, r.Fail(op, core.Unavailable, "the new leader is not ready yet")
	case r.Deleting:
		return nil, r.Fail(op, core.Unavailable, "the queue is being deleted")
	}
	return r, nil
}

// active is like leader, but the queue must not be suspended.
func (d *Dispatcher) active(op string, id core.StreamID) (*Replica, *core.Error) {
	r, err := d.leader(op, id)
	if err == nil {
		err = r.CheckRole(op, core.RoleOwn, 0)
		if err == nil && r.term.suspended {
			err = r.RoleChanging(op)
		}
	}
	return r, err
}

// Attach registers a consumer of a node.
func (d *Dispatcher) Attach(m *core.AttachAsk, node core.NodeID) (core.Attached, *core.Error) {
	r, err := d.active("consume", m.Stream)
	if err != nil {
		return core.Attached{}, err
	}
	t, who := r.term, core.Consumer{Incarnation: m.Incarnation, ID: m.Consumer}
	if m.New && len(t.awaited) > 0 && r.Epoch > 1 && !r.Queue.Has(who) { // it could take the queue from an exclusive consumer
		return core.Attached{}, r.Fail("consume", core.Unavailable, "the new leader is waiting for the existing consumers")
	}
	if r.conditionalDeletions > 0 && !m.Aside {
		return core.Attached{}, r.Fail("consume", core.Unavailable, "the queue is being deleted")
	}
	if kind := r.Queue.Attach(who, node, &m.Attach, m.Held); kind != core.OK {
		delete(t.attempts, who)
		t.closeWindow(who)
		r.Mark()
		return core.Attached{}, r.Fail("consume", kind, "")
	}
	if t.attempts == nil {
		t.attempts = map[core.Consumer]uint32{}
	}
	t.attempts[who] = m.Try
	d.openWindow(t, m, node)
	r.Mark()
	return core.Attached{Epoch: r.Epoch, Rank: r.Queue.Rank(who, r.Epoch, m.Rank, m.WasActive)}, nil
}

// Credit changes a consumer's credit.
func (d *Dispatcher) Credit(m *core.CreditAsk) {
	if r, err := d.active("consume", m.Stream); err == nil {
		who := core.Consumer{Incarnation: m.Incarnation, ID: m.Consumer}
		if w := r.term.windows[who]; w != nil {
			w.credit(&m.Credit)
		}
		r.Queue.Credit(who, &m.Credit)
		r.Mark()
	}
}

// Detach removes a consumer, and requeues its messages.
func (d *Dispatcher) Detach(m *core.DetachAsk) *core.Error {
	r, err := d.active("consume", m.Stream)
	if err != nil {
		return err
	}
	if m.Graceful {
		r.Queue.DetachGracefully(m.Consumer)
	} else {
		r.Queue.Detach(m.Consumer)
	}
	delete(r.term.attempts, m.Consumer)
	r.term.closeWindow(m.Consumer)
	r.Mark()
	return nil
}

// Settle takes the acknowledgments of a process, and calls done when they are committed.
func (d *Dispatcher) Settle(m *core.SettleAsk, process core.Incarnation, done func(*core.Error)) {
	r, err := d.active("settle", m.Stream)
	if err == nil && (m.Epoch != r.Epoch || slices.ContainsFunc(m.Settles, func(s core.Settle) bool {
		who := core.Consumer{Incarnation: process, ID: s.Consumer}
		_, registered := r.term.attempts[who]
		return registered && !r.Queue.Has(who) // the queue has released the consumer's node
	})) {
		err = &core.Error{Op: "settle", Name: r.Name(), Kind: core.Unavailable, Epoch: r.Epoch,
			Detail: "stale acknowledgment: the consumer has registered again since the delivery"}
	}
	if err != nil {
		done(err)
		return
	}
	t := r.term
	r.Queue.Resume(m.Session, m.Known)
	r.Queue.Settle(m.Session, m.Seq, process, m.Settles)
	for i := range m.Settles { // a consumer whose previous acknowledgment is pending does not wait for each result
		from := core.Consumer{Incarnation: process, ID: m.Settles[i].Consumer}
		if len(t.settles) > 0 && from == t.batching.last {
			t.batching.pipelinedUntil = r.Now() + pipelinedFor
		}
		t.batching.last = from
	}
	t.metadata, t.settles = max(t.metadata, m.Agreed), append(t.settles, settleWait{session: m.Session, seq: m.Seq, done: done})
	r.Mark()
}

func (r *Replica) answerSettles() {
	t := r.term
	if len(t.settles) == 0 {
		return
	}
	waits, keep, committed := t.settles, t.settles[:0], r.Committed()
	t.settles = nil // a callback can add more
	for _, w := range waits {
		if w.index == 0 && r.Queue.SettledThrough(w.session) >= w.seq {
			w.index = r.Applied
		}
		if w.index != 0 && w.index <= committed {
			w.done(nil)
		} else {
			keep = append(keep, w)
		}
	}
	clear(waits[len(keep):])
	t.settles = append(keep, t.settles...)
}

// Forwarded records the result of storing a dead letter in its target.
func (d *Dispatcher) Forwarded(f *request.ForwardDone) {
	if r := d.cfg.Replicas.Get(f.Stream); r != nil && r.Ready && r.Queue != nil {
		if f.Err != nil && r.Def.IsReplaced() && f.Epoch < r.Def.Epoch {
			return // the attempt preceded the node's return; failing the current one would send the message twice
		}
		r.Queue.Forwarded(f.Offset, f.Err)
		r.term.forwarded()
		r.Mark()
	}
}

// Inspect returns the state of a queue, wherever it is led.
func (d *Dispatcher) Inspect(m *core.InspectAsk, done func(core.QueueInfo, error)) {
	d.RPC.CallLeader(&rpc.LeaderCall{Op: "inspect", Stream: m.Stream, Body: m, Done: rpc.Decode(done, core.QueueInfo{}),
		Local: func() bool {
			info, err := d.InspectLocal(m)
			answered := err == nil || err.Kind == core.NotExist
			if answered {
				done(info, err.OrNil())
			}
			return answered
		}})
}

// InspectLocal returns the state of a queue that this node leads.
func (d *Dispatcher) InspectLocal(m *core.InspectAsk) (core.QueueInfo, *core.Error) {
	r, err := d.leader("inspect", m.Stream)
	if err != nil {
		return core.QueueInfo{}, err
	}
	if r.Queue.AutoDeleting() { // a declaration must wait, and then create a new queue
		return core.QueueInfo{}, r.Fail("inspect", core.Unavailable, "the queue is being deleted")
	}
	info, unsent := r.Queue.Inspect(), map[core.Consumer]int64{}
	info.DeadLettering = r.Queue.DeadLettering(r.Next)
	r.EachUnsent(func(who core.Consumer) { unsent[who], info.Ready, info.Lent = unsent[who]+1, info.Ready+1, info.Lent-1 })
	if info.Ready == 0 && r.Queue.Resuming() { // the caller may delete a queue that appears empty
		return core.QueueInfo{}, r.Fail("inspect", core.Unavailable, "the new leader is not ready yet")
	}
	for i := range info.Consumers {
		info.Consumers[i].Lent -= unsent[info.Consumers[i].Consumer]
	}
	return info, nil
}

// Purge deletes the ready messages of a queue, wherever it is led, and returns their number.
func (d *Dispatcher) Purge(m *core.PurgeAsk, done func(int64, error)) {
	if m.Requeue && d.Meta.Version < core.SafeDefaultsVersion { // an older leader would purge the queue
		done(0, core.NeedsVersion("requeue messages", core.SafeDefaultsVersion))
		return
	}
	call := &rpc.LeaderCall{Op: "purge", Stream: m.Stream, Body: m, Until: d.Loop.Now.Mono + rpc.Timeout,
		Done: rpc.Decode(func(p core.Purged, err error) { done(p.Messages, err) }, core.Purged{})}
	call.Local = func() bool {
		if r, err := d.active("purge", m.Stream); err != nil && (err.Kind == core.NotWritable || err.Kind == core.NotExist) {
			done(0, err)
			return true
		} else if err != nil || !r.canPurge() {
			return false
		}
		open := true
		finish := func(p core.Purged, err error) {
			if open {
				open = false
				d.RPC.Finish(call, &core.Response{Body: &p, Err: core.AsError("purge", err)})
			}
		}
		d.PurgeLocal(m, finish)
		d.Loop.Timers.Add(call.Until, func() {
			finish(core.Purged{}, core.Fail("purge", core.Unknown, "timed out waiting for the leader to confirm the purge"))
		})
		return true
	}
	d.RPC.CallLeader(call)
}

// canPurge reports whether a new leader knows which messages are ready, and which ones its consumers have.
func (r *Replica) canPurge() bool { return r.term.awaited == nil && !r.Queue.Resuming() }

// PurgeLocal purges a queue that this node leads.
func (d *Dispatcher) PurgeLocal(m *core.PurgeAsk, done func(core.Purged, error)) {
	switch r, err := d.active("purge", m.Stream); {
	case err != nil:
		done(core.Purged{}, err)
	case !r.canPurge():
		done(core.Purged{}, r.Fail("purge", core.Unavailable, "the new leader is not ready yet"))
	case m.Requeue:
		r.term.purges = append(r.term.purges, purgeWait{messages: r.Queue.Requeue(), done: done})
		r.Mark()
	default:
		r.term.purges = append(r.term.purges, purgeWait{messages: r.Queue.Purge(), done: done})
		r.Mark()
	}
}

func (r *Replica) answerPurges() {
	t := r.term
	if len(t.purges) == 0 || !r.Queue.Purged() {
		return
	}
	for i := range t.purges {
		t.purges[i].index = cmp.Or(t.purges[i].index, r.Applied)
	}
	for len(t.purges) > 0 && t.purges[0].index <= r.Committed() {
		t.purges[0].done(core.Purged{Messages: t.purges[0].messages}, nil)
		t.purges = slices.Delete(t.purges, 0, 1)
	}
}

const adoptOp = "adopt queue state"

// Adopt applies another cluster's state to a following queue, wherever it is led.
func (d *Dispatcher) Adopt(a *core.Adoption, done func(error)) {
	call := &rpc.LeaderCall{Op: adoptOp, Stream: a.Stream, Body: a, Until: d.Loop.Now.Mono + rpc.Timeout,
		Done: func(r *core.Response) { done(r.Err.OrNil()) }}
	call.Local = func() bool {
		if r := d.cfg.Replicas.Get(a.Stream); r == nil || !r.Leads {
			return false
		}
		d.AdoptLocal(a, func(err *core.Error) { d.RPC.Finish(call, &core.Response{Err: err}) })
		return true
	}
	d.RPC.CallLeader(call)
}

// AdoptLocal appends what a queue that this node leads lacks of a state, and calls done when that is committed.
func (d *Dispatcher) AdoptLocal(a *core.Adoption, done func(*core.Error)) {
	r, err := d.leader(adoptOp, a.Stream)
	if err == nil {
		err = d.proposeAdoption(r, a)
	}
	if err != nil {
		done(err)
		return
	}
	r.WhenCommitted(local.CommitWait{Op: adoptOp, Index: r.RoleIndex, Timeout: rpc.Timeout, Done: done})
}

func (d *Dispatcher) proposeAdoption(r *Replica, a *core.Adoption) *core.Error {
	if err := r.CheckRole(adoptOp, core.RoleFollowing, a.RoleRevision); err != nil && (!a.Restore || r.Def.Owner == core.Owner{}) {
		return err
	}
	if r.Sealing || r.Applied < r.RoleIndex {
		return r.Fail(adoptOp, core.Unavailable, "an earlier change is not committed yet")
	}
	state := a.State
	if err := queue.CheckState(&state, r.Next); err != nil {
		err.Name = r.Name()
		return err
	}
	if entries := r.Queue.Adopt(&state); len(entries) > 0 {
		return core.AsError(adoptOp, r.ProposeForRole(entries))
	}
	return nil
}
