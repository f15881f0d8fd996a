package model

import (
	"time"

	"trine/internal/core"
)

const (
	// sweepAttempts limits how often a sweep is retried at once after concurrent changes.
	sweepAttempts = 5
	// sweepDelay is how long the other nodes leave a sweep to the caretaker, and the pause after a failure.
	sweepDelay = 5 * time.Second
)

// sweep removes what a deletion has left behind. The caretaker may fail or restart first, so every node checks the
// result. The changes are conditional, and only one node's take effect.
type sweep struct {
	broker *Broker
	name   string
	find   func() []core.Change // returns what is left to do
}

// sweepBindings removes the bindings of an object that was deleted without them.
func (b *Broker) sweepBindings(name string, find func() []core.Change) {
	s := sweep{b, name, find}
	switch changes := find(); {
	case len(changes) == 0:
	case b.isCaretaker():
		s.propose(changes, sweepAttempts)
	default:
		s.runLater()
	}
}

// sweepExchange deletes an auto-delete exchange if it has outlived its last binding. That happens when the core
// removes the bindings of a failed node, or when two nodes remove the last two bindings at the same time.
func (b *Broker) sweepExchange(vhost string, x *Exchange) {
	s := sweep{b, x.Name, func() []core.Change { return b.view.SweepExchange(vhost, x) }}
	switch {
	case len(s.find()) == 0:
	case b.isCaretaker():
		s.run(sweepAttempts)
	default:
		s.runLater()
	}
}

func (s sweep) runLater() {
	time.AfterFunc(sweepDelay, func() {
		if len(s.find()) > 0 {
			s.run(sweepAttempts)
		}
	})
}

// run waits for the latest metadata, in which an exchange may have new bindings, and proposes what is left to do.
func (s sweep) run(attempts int) {
	s.broker.core.Cluster().Sync(func(err error) {
		switch changes := s.find(); {
		case len(changes) == 0 || core.KindOf(err) == core.Shut:
		case err != nil:
			s.runLater()
		default:
			s.propose(changes, attempts)
		}
	})
}

func (s sweep) propose(changes []core.Change, attempts int) {
	s.broker.Put("", changes, func(_ core.Revision, err error) {
		switch k := core.KindOf(err); {
		case k == core.OK || k == core.Shut || k == core.NotWritable: // on a standby, the link cleans up
		case k == core.Conflict && attempts > 0: // some were recreated for a new object with the same name
			s.run(attempts - 1)
		case k == core.Conflict || k == core.NotExist:
			s.runLater()
		default:
			s.broker.log.Warn("failed to remove bindings of deleted queue or exchange", "front", "amqp", "name", s.name, "err", err)
			if k != core.Invalid {
				s.runLater()
			}
		}
	})
}
