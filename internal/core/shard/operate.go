package shard

import (
	"trine/internal/core"
	"trine/internal/core/catalog"
)

// operate has the catalog take what an operator asked. Each operation has a command of its own; those
// of a later version of the cluster are refused before.
func (s *Shard) operate(o *core.Operation, done func(error)) {
	switch {
	case o.Raise != nil:
		s.raise(o.Raise, done)
	case o.Elect != nil && s.underRaft(o.Elect.Stream):
		s.goOnAlone(o.Elect, done)
	case o.Elect != nil:
		s.command("elect", 1, catalog.Decide(o.Elect.Stream, s.diskOf(o.Elect.Node)), done)
	case o.FailureTimeoutMs != 0:
		s.command("set failure timeout", catalog.TimeoutVersion, catalog.SetTimeout(o.FailureTimeoutMs), done)
	case o.RepairAfterMs != nil:
		s.command("set repair delay", core.RepairVersion, catalog.SetRepairDelay(*o.RepairAfterMs), done)
	case o.Drain != nil:
		s.command("drain node", 2, catalog.Drain(*o.Drain), done)
	case o.Remove != nil && !s.isDraining(o.Remove.Node) && s.supportsForLong(o.Remove.Node):
		done(core.Fail("remove node", core.Unavailable, "node %d is running and holds a lease that lasts longer than one second; "+
			"drain it first: trine node drain %[1]d", o.Remove.Node))
	case o.Remove != nil:
		r := *o.Remove
		for _, n := range s.machine.Nodes() {
			if n.Node == r.Node && n.Alive {
				r.Run = n.Peer
			}
		}
		s.command("remove node", 2, catalog.Remove(r), done)
	}
}

// command proposes a command that needs a version of the cluster, and says what came of it.
func (s *Shard) command(op string, version int, command []byte, done func(error)) {
	if s.machine.Version() < version {
		done(core.NeedsVersion(op, version))
		return
	}
	s.propose(command, func(_ core.Index, result []byte, err error) {
		if err == nil {
			err = catalog.Outcome(op, result)
		}
		done(err)
	})
}
