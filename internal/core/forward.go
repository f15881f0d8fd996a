package core

import "trine/internal/core/wire"

// Forward is a message that leaves its queue for other streams, its targets. The front end that owns the queue's name
// routes it on the queue's leader, and reports the result:
//
//   - nil removes the message from the queue.
//   - A *ForwardError keeps it for the targets that lack it. Messages for other targets do not wait.
//   - Any other error suspends all forwarding from the queue until a retry succeeds. Without
//     QueueSettings.ForwardRetry, the message is dropped instead, unless the error is Unavailable, NoLeader or NotWritable.
type Forward struct {
	Stream *Stream
	Offset Offset
	Why    ForwardReason
	Count  int32 // returns so far
	Sure   bool  // this node's metadata is as recent as that of the nodes that published and settled the message
	Record Record

	Annotations []byte // from the latest Modification, or nil; must not be modified

	ForwardState
}

// ForwardState is what a queue knows about earlier attempts to forward its messages.
type ForwardState struct {
	// Progress is the last ForwardError.Progress of this message.
	Progress string
	// Blocked lists the targets for which messages are waiting. To preserve their order, this message must wait for
	// those targets too, except for Retrying. The slice must not be modified.
	Blocked  []StreamID
	Retrying StreamID
}

// NoTarget in ForwardError.Blocked stands for a failure of the message itself, such as a missing route.
const NoTarget StreamID = 1<<64 - 1

// ForwardError reports that some targets lack a forwarded message.
type ForwardError struct {
	Blocked []StreamID // not empty
	// Progress identifies the targets that need no further attempt. It is opaque to the core, is copied to other
	// clusters, and may only grow.
	Progress string
	Err      error // one of the causes
}

func (e *ForwardError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *ForwardError) Unwrap() error { return e.Err }

// ForwardProgress is a range of messages that have the same ForwardError.Progress.
type ForwardProgress struct {
	OffsetRange
	Progress []byte
}

// Fields encodes or decodes p, between nodes, between clusters and in backups.
func (p *ForwardProgress) Fields(c *wire.Coder) {
	wire.Int(c, 1, &p.From)
	wire.Int(c, 2, &p.To)
	c.Bytes(3, &p.Progress)
}

// Forwards lists messages that wait to be forwarded, as in QueueState.
type Forwards struct {
	GivenUp  []CountedRange
	Progress []ForwardProgress
}

// ForwardReason says why a message is given up.
type ForwardReason uint8

// The reasons.
const (
	ForwardRejected ForwardReason = 1 + iota
	ForwardExpired
	ForwardOverLength
	ForwardDeliveryLimit
	// ForwardSetAside marks a message that is not forwarded, but stays until it is requeued or purged. See
	// QueueOptions.SetAside.
	ForwardSetAside
)
