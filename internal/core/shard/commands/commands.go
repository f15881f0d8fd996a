package commands

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/metadata"
)

// A node that restarts restores the majority shortly before it registers, and one that stops takes no new replicas while it
// still votes. The creation of a stream that needs such a node is therefore repeated for five seconds.
const (
	nodeWaitRetries  = 20
	nodeWaitInterval = 250 * core.Millisecond
)

// Executor executes the requests of one node, in control steps.
type Executor struct {
	env.Env
	Supported int                    // the newest cluster version of this release
	Sync      func(done func(error)) // waits for the latest metadata

	// ProposeIfUnused is like Proposer.Propose, but goes through the leader of a queue. See core.Change.IfUnused.
	ProposeIfUnused func(m *core.Propose, done func([]byte, error))
}

func (x *Executor) check(changes []core.Change) error {
	if x.Meta.Version < core.SafeDefaultsVersion && catalog.SetsSafeQueueOptions(changes) {
		return core.NeedsVersion("set queue options", core.SafeDefaultsVersion)
	}
	if err := core.CheckTiering(changes); err != nil {
		return err
	}
	return x.Meta.Catalog.Strands(changes, x.Peers.Usable)
}

// PutLocal proposes changes, and calls done when they are applied on this node. The revision is 0 if they were not.
func (x *Executor) PutLocal(changes []core.Change, done func(core.Revision, error)) {
	if err := x.check(changes); err != nil {
		done(0, err)
		return
	}
	x.apply(changes, nodeWaitRetries, done)
}

// apply proposes changes, and repeats that up to retries times while too few nodes are available for a new stream.
func (x *Executor) apply(changes []core.Change, retries int, done func(core.Revision, error)) {
	x.proposeChanges(changes, func(b []byte, err error) {
		var r catalog.Result
		if err == nil {
			r, err = catalog.DecodeResult(b)
		}
		if r.AwaitsNodes() && retries > 0 {
			x.Loop.After(nodeWaitInterval, func() { x.apply(changes, retries-1, done) })
			return
		}
		if err == nil {
			err = r.Err("update cluster metadata")
		}
		done(r.Revision, err)
	})
}

func (x *Executor) proposeChanges(changes []core.Change, done func([]byte, error)) {
	command := catalog.Put(x.Self, changes)
	for i := range changes {
		if changes[i].IfUnused {
			x.ProposeIfUnused(&core.Propose{Command: command, IfUnused: changes[i].IfID}, done)
			return
		}
	}
	x.Proposer.Propose(command, done)
}

// Put is like PutLocal, but also waits for the other nodes, unless the first change has NoWait.
func (x *Executor) Put(changes []core.Change, done func(core.Revision, error)) {
	x.PutLocal(changes, func(revision core.Revision, err error) {
		x.propagate(revision != 0 && (len(changes) == 0 || !changes[0].NoWait), err, func(err error) { done(revision, err) })
	})
}

func (x *Executor) propagate(wait bool, err error, done func(error)) {
	if !wait {
		done(err)
		return
	}
	x.Lease.WhenPropagated(func(unconfirmed error) { done(cmp.Or(err, unconfirmed)) })
}

// ChangeStream is like Put for a change of one stream, and returns that stream.
func (x *Executor) ChangeStream(op, name string, change core.Change, done func(*core.Stream, error)) {
	x.PutLocal([]core.Change{change}, func(revision core.Revision, err error) {
		def := x.Meta.Catalog.ByName(name)
		x.propagate(revision != 0, err, func(err error) {
			if def != nil {
				def = cmp.Or(x.Meta.Stream(def.ID), def)
			}
			if e, ok := err.(*core.Error); ok {
				e.Op = op
			}
			done(def, err)
		})
	})
}

// Move reassigns the replicas of a stream.
func (x *Executor) Move(name string, to []core.NodeID, done func(error)) {
	if err := x.Meta.Catalog.StrandsByMove(name, to, x.Peers.Usable); err != nil {
		done(err)
		return
	}
	x.propose("move", catalog.Move(name, to), func(err error) { x.propagate(err == nil, err, done) })
}

// Operate executes an operator's command. Package modechange handles elections in Raft groups instead.
func (x *Executor) Operate(o *core.Operation, done func(error)) {
	switch {
	case o.Raise != nil:
		x.raise(*o.Raise, done)
	case o.Elect != nil:
		x.propose("elect", catalog.Decide(o.Elect.Stream, x.Meta.DiskOf(o.Elect.Node)), done)
	case o.FailureTimeoutMs != 0:
		x.propose("set failure timeout", catalog.SetTimeout(o.FailureTimeoutMs), done)
	case o.RepairAfterMs != nil:
		x.propose("set repair delay", catalog.SetRepairDelay(*o.RepairAfterMs), done)
	case o.Drain != nil:
		x.propose("drain node", catalog.Drain(*o.Drain), done)
	case o.Remove != nil:
		r, n := *o.Remove, x.Meta.Node(o.Remove.Node)
		if !n.Draining && x.Lease.SupportsForLong(r.Node) {
			done(core.Fail("remove node", core.Unavailable, "node %d is running and holds a lease that lasts longer than one second; "+
				"drain it first: trine node drain %[1]d", r.Node))
			return
		}
		if n.Alive {
			r.Run = n.Peer
		}
		x.propose("remove node", catalog.Remove(r), done)
	}
}

func (x *Executor) propose(op string, command []byte, done func(error)) {
	x.Proposer.Propose(command, metadata.Outcome(op, done))
}

const raiseOp = "raise cluster version"

func (x *Executor) raise(r core.Raise, done func(error)) {
	x.Sync(func(err error) {
		if err = cmp.Or(err, x.checkRaise(r)); err != nil {
			done(err)
			return
		}
		x.propose(raiseOp, catalog.Raise(r), done)
	})
}

func (x *Executor) checkRaise(r core.Raise) error {
	if r.To > x.Supported {
		return core.Fail(raiseOp, core.Invalid, "this release supports up to version %d, not %d", x.Supported, r.To)
	}
	if against := x.Meta.Catalog.Against(r); r.To > x.Meta.Catalog.Version() && len(against) > 0 {
		return core.Fail(raiseOp, core.Unavailable, "not all nodes are ready for cluster version %d: %s", r.To, catalog.Stand(against))
	}
	return nil
}

// Try returns the error with which a change would fail, according to this node's metadata.
func (x *Executor) Try(t *core.Trial) error {
	c := x.Meta.Catalog
	switch {
	case t.Raise != nil:
		return x.checkRaise(*t.Raise)
	case t.Drain != nil:
		return c.CheckDrain(*t.Drain)
	case t.Elect != nil:
		return c.CheckDecide(t.Elect.Stream, x.Meta.DiskOf(t.Elect.Node))
	}
	err := c.CheckReplicas(t.Stream, t.Alter, t.MoveTo)
	if err == nil && t.Alter != nil {
		err = x.check([]core.Change{{Stream: t.Stream, IfID: c.ByName(t.Stream).ID, Alter: t.Alter}})
	}
	if err == nil && t.MoveTo != nil {
		err = c.StrandsByMove(t.Stream, t.MoveTo, x.Peers.Usable)
	}
	return err
}
