package model

import (
	"errors"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/wire"
)

// AsReply returns the *wire.Error in err. Any other error becomes an internal error.
func AsReply(err error) *wire.Error {
	var e *wire.Error
	if errors.As(err, &e) {
		return e
	}
	return wire.Errorf(wire.InternalError, "%v", err)
}

// metadataError returns the reply for a failure to read or change the cluster metadata. A link's refusal is
// RESOURCE_LOCKED, which closes only the channel, so the client keeps its other queues and can retry after a switch.
func metadataError(err error) error {
	if core.KindOf(err) == core.NotWritable {
		e := wire.Errorf(wire.ResourceLocked, "%v", err)
		e.Cause = err
		return e
	}
	e := wire.Errorf(wire.InternalError, "cluster is temporarily unavailable: %v", err)
	if core.KindOf(err) == core.Locked { // see removeQueue
		e.Cause = err
	}
	return e
}

// readOnlyError returns the reply for a queue that a link has made read-only.
func readOnlyError(q *Queue) error {
	e := wire.Errorf(wire.ResourceLocked, "queue '%s' in vhost '%s' is read-only: a link copies it from another "+
		"cluster, or is switching over", q.Name, q.VHost)
	e.Cause = &core.Error{Op: "use queue", Name: q.Name, Kind: core.NotWritable}
	return e
}

// ErrQueueUnavailable is the cause of a wire.NotFound error for a queue that exists, but whose node is down or does
// not respond.
var ErrQueueUnavailable = errors.New("queue is unavailable")

func nodeDownError(q *Queue) error {
	e := AsReply(declare.HomeDown(q))
	e.Cause = ErrQueueUnavailable
	return e
}

// QueueError returns the reply for an error of the broker API about a queue.
func (b *Broker) QueueError(q *Queue, err error) error {
	switch core.KindOf(err) {
	case core.NotExist:
		return declare.NoQueue(q.Name, q.VHost)
	case core.Locked:
		return declare.InExclusiveUse(q)
	case core.NotWritable:
		return readOnlyError(q)
	case core.NoLeader, core.Unavailable, core.Unknown:
		if b.Down(q) {
			return nodeDownError(q)
		}
	}
	e := wire.Errorf(wire.NotFound, "failed to perform operation on queue '%s' in vhost '%s' due to timeout", q.Name, q.VHost)
	e.Cause = ErrQueueUnavailable
	return e
}
