package amqp

import (
	"trine/internal/core"
	"trine/internal/protocol/amqp/wire"
)

// RESOURCE_LOCKED closes only the channel, so the client keeps its other queues, and can try again after a switch.

// readOnly returns the reply for a change that a link does not allow.
func readOnly(err error) error {
	e := wire.Errorf(wire.ResourceLocked, "%v", err)
	e.Cause = err
	return e
}

// readOnlyQueue returns the reply for a queue that a link has made read-only.
func readOnlyQueue(q *queue) error {
	e := wire.Errorf(wire.ResourceLocked, "queue '%s' in vhost '%s' is read-only: a link copies it from another "+
		"cluster, or is switching over", q.Name, q.VHost)
	e.Cause = &core.Error{Op: "use queue", Name: q.Name, Kind: core.NotWritable}
	return e
}

// firstReadOnly returns a target of a message that a link has made read-only, or nil.
func firstReadOnly(targets ...[]*queue) *queue {
	for _, queues := range targets {
		for _, q := range queues {
			if q.Stream.Role != core.RoleOwn {
				return q
			}
		}
	}
	return nil
}
