package core

// Role determines who may write to a stream. Links between clusters change it.
type Role uint8

// The roles. A stream that is not RoleOwn can be read by offset, but makes no decisions: it delivers, expires and
// dead-letters nothing, and is not removed for being idle. Clients' writes fail with NotWritable.
const (
	RoleOwn       Role = iota // clients write to it
	RoleFollowing             // only a link writes to it, with Append.Copied
	RoleFenced                // nothing writes to it
)

// RoleChange changes the role of a stream. The stream's leader records the change in the log, so that no later leader
// can miss it; Progress reports when that entry is committed.
//
// A change to the present role has no effect.
//
// A change from RoleFollowing to RoleOwn is a takeover. The other fields apply only to takeovers.
type RoleChange struct {
	Role Role

	// EpochMin is the lowest leader epoch after the takeover. Every lower epoch then ends at the takeover offset, so
	// a client that has read further from the other cluster notices the truncation.
	EpochMin Epoch
	// Skip is the number of offsets to leave unused after the takeover offset.
	Skip Offset
	// Redeliver marks all of a queue's messages as redelivered, not only those below QueueState.Delivered.
	Redeliver bool
}

// The limits of a takeover.
const (
	TakeoverEpochMax Epoch  = 1 << 30
	TakeoverSkipMax  Offset = 1 << 40
)

// Takeover is a change from RoleFollowing to RoleOwn, as the catalog keeps it for a leader that has yet to record it.
type Takeover struct {
	RoleChange
	Revision Revision
}

// ReadOnlyKey is the key of a document that the catalog interprets. While it exists, a change fails with NotWritable
// unless it is Copied, concerns a stream or document that has an Owner, or concerns a name that begins with one of
// the lines of the document's value.
const ReadOnlyKey = "cluster/read-only"

// Copied marks an Append whose Batch comes from another cluster and keeps its offsets, timestamps and producer.
// Sequences, transactions and queue limits are not checked, but the stream remembers the producer as usual.
//
// The batch must begin at the end of the log; record.Continue fills gaps. A batch that ends at or below the end of the
// log succeeds without effect, once that part of the log is committed. Any other batch fails with OutOfOrder.
type Copied struct {
	RoleRevision Revision // must be that of the stream, whose role must be RoleFollowing; otherwise NotWritable
	SourceEpoch  Epoch    // the leader epoch in which the source appended the batch; 0 if unknown
}

// ProgressAsk asks a node about the streams that it leads.
type ProgressAsk struct {
	Since uint64 // the Cursor of an earlier report from the same process, or 0 for all streams

	// Retain asks the node to keep the messages that queues settle readable for this long. The request applies for
	// the same duration, so it has to be repeated.
	Retain Time
}

// ProgressReport lists the streams that have changed since ProgressAsk.Since. Its cost does not depend on the number
// of unchanged streams, and it wakes no stream.
type ProgressReport struct {
	Cursor  uint64
	Streams []Progress
}

// Progress is the committed state of a stream.
type Progress struct {
	Stream StreamID
	// Leads reports whether the node leads the stream and knows everything that earlier leaders committed.
	// Otherwise, the fields below are zero.
	Leads bool

	Epoch     Epoch
	LastEpoch Epoch // of the last committed entry; 0 if there is none
	Start     Offset
	Committed Offset
	Stable    Offset

	// Role and RoleRevision are those of the last committed role change. They equal the catalog's if the stream has
	// had the same role since its creation.
	Role         Role
	RoleRevision Revision
	SourceEpoch  Epoch // Copied.SourceEpoch of the last batch; 0 if none was copied since the last role change

	// TakenOverAt is the end of the log at its last takeover, before any skipped offsets, or -1.
	// TakenOverEpoch is the SourceEpoch at that moment.
	TakenOverAt    Offset
	TakenOverEpoch Epoch

	Queue    *QueueState // nil for a stream without a queue
	Tracking *Tracking   // nil if it is empty
}

// QueueStateRangesMax limits the ranges in each list of a QueueState. A queue that has more reports a lower Known.
const QueueStateRangesMax = 1 << 16

// QueueStateAnnotationsMax limits the bytes of annotations in a QueueState.
const QueueStateAnnotationsMax = 2 << 20

// QueueState describes the messages of a queue below the offset Known. All lists are in ascending order.
type QueueState struct {
	Known     Offset
	Delivered Offset        // no message at or above this offset has been delivered
	Unsettled []OffsetRange // every other message below Known is settled
	Returned  []CountedRange
	GivenUp   []CountedRange // waiting to be dead-lettered; Count is the ForwardReason

	Tracked  []TrackedMessage  // the first QueueStateRangesMax, as far as QueueStateAnnotationsMax permits
	Progress []ForwardProgress // of GivenUp, with the same limits
	TTLRules []TTLRule
}

// TTLRule is the TTL that a queue had when the messages from an offset on arrived. It applies up to the next rule, and
// the first rule also applies to the messages before it.
type TTLRule struct {
	From Offset
	Ms   int64 // as QueueSettings.TTLMs, but at most TTLRuleMaxMs
}

// TTLRuleMaxMs is the longest TTL that a queue can record, almost 35 years. A policy can specify more.
const TTLRuleMaxMs = 1<<40 - 2

// CountedRange is a range of messages that have the same number, such as their count of returns.
type CountedRange struct {
	OffsetRange
	Count int32
}

// Adoption applies the state of another cluster's queue to a following queue that has all messages below State.Known.
// It fails with OutOfRange if the queue lacks some of them.
// It never brings back a settled message or lowers a count, so it can be repeated and reordered.
type Adoption struct {
	Stream       StreamID
	RoleRevision Revision // as in Copied
	State        QueueState

	// Restore applies the state to a queue that is being restored from a backup, instead of a following one. That
	// queue must have an Owner.
	Restore bool
}
