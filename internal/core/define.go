package core

// Definition is what a front end asks a stream to be.
type Definition struct {
	Name   string // unique in the cluster; front ends prefix theirs
	Policy Policy
	Keep   Keep
	Queue  *QueueSettings // nil: no queue machine over the stream
	At     []NodeID       // where its copies live, the preferred leader first; nil: the catalog places them
	Owner  Owner          // zero: lives until removed
	Labels []byte         // the front end's own, returned as given

	Role   Role
	Origin uint64 // identifies a copied stream across clusters; 0 for a stream that was created by a client

	// RestoredAt is when the stream was restored from a backup, or 0. Retention counts the age of its records from then.
	RestoredAt Stamp
}

// Owner ties a stream or document to one connection of a node's process. Its front end removes it, or else the end of
// the process does. A document without Conn is a claim of the process itself, which already ends with its suspension.
type Owner struct {
	Node        NodeID
	Incarnation Incarnation
	Conn        uint64
}

// Keep says which records a stream keeps. Zero fields mean without limit.
type Keep struct {
	MsMax        int64 // records older than this may go
	BytesMax     int64 // and those beyond this size, oldest first
	SegmentBytes int64 // size at which a segment file ends; 0: the journal's default
	SegmentMs    int64 // age at which it ends
	Compact      bool  // keep the last record of every key
	TombstoneMs  int64 // how long compaction keeps a key's deletion
	CompactLagMs int64 // records younger than this are not compacted
	DirtyRatio   float32

	Tier Tiering `json:",omitzero"`

	// RestoredAt is set only in the result of Definition.Retention. No record counts as older than that time.
	RestoredAt Stamp `json:"-"`
}

// QueueSettings are the rules of a queue machine. Zero fields mean without limit.
type QueueSettings struct {
	TTLMs         int64  // -1 none, 0 expires unless it can be lent at once
	LengthMax     int64  // ready messages, or LimitNothing
	BytesMax      int64  // bytes of ready messages, or LimitNothing
	IdleMs        int64  // removed after so long without use
	ForwardTo     []byte // the front end's own: where what is given up goes; nil: nowhere
	DeliveryLimit int32  // returns after which a message is given up; -1 none
	Priorities    uint8  // levels above 0; 0: first in, first out
	DropHead      bool   // at a limit: drop the oldest; else refuse the newest
	SingleActive  bool   // one consumer at a time, the others wait
	AutoDelete    bool   // removed when the last consumer that it had has left
	ForwardRetry  bool   // at least once, else at most once
	ReturnToBack  bool   // a returned message goes behind the ready ones

	QueueOptions
}

// QueueOptions are the queue settings that are encoded only if one of them is set.
type QueueOptions struct {
	// StrictPriorities replaces QueueSettings.Priorities with the levels 0 to StrictPriorityMax. A message has
	// StrictPriorityDefault if it lacks Record.HasPriority, or was appended before the queue had this option.
	StrictPriorities bool
	// TrackReturns delivers returned messages before all others, in the order of their return. It also enables the
	// outcomes Requeue and RejectFailed, Verdict.Modify and Retry.
	TrackReturns bool
	Retry        RetryDelay
	// DisconnectedMs is how long the consumers of an unreachable node keep their messages, in addition to the time
	// that it takes to detect the failure.
	DisconnectedMs int64
	// SetAside keeps a message that exceeds the delivery limit and cannot be forwarded, instead of dropping it. It
	// requires SafeDefaultsVersion.
	SetAside bool
	// Replaced is set only by Stream.ToReplaced. It requires SafeDefaultsVersion.
	Replaced bool
}

// The priorities of a queue with QueueOptions.StrictPriorities. A higher one counts as the maximum.
const (
	StrictPriorityMax     = 31
	StrictPriorityDefault = 4
)

// RetryDelay delays the next delivery of a returned message by min(MinMs * max(1, failed deliveries), MaxMs).
type RetryDelay struct {
	Failed       bool // applies after Return
	Requeued     bool // applies after Requeue
	MinMs, MaxMs int64
}

// LimitNothing is a limit of 0: the queue keeps only what it can deliver at once.
const LimitNothing = -1

// Alteration changes a stream; nil fields stay.
type Alteration struct {
	Policy *Policy
	Keep   *Keep
	Queue  *QueueSettings
	At     []NodeID
	Labels []byte
	Role   *RoleChange

	RestoredAt Stamp // see Definition.RestoredAt; 0 keeps it
}

// Member is one copy of a stream, as the catalog wishes it.
type Member struct {
	Node   NodeID
	Disk   DiskID
	InSync bool // leader-follower kinds: it counts for commit; Raft: it votes
}

// Stream is what this node knows of a stream at one moment. It is immutable: a
// change makes a new one.
type Stream struct {
	Definition
	ID       StreamID
	Created  Revision
	Revision Revision
	Gen      Generation
	Epoch    Epoch
	Leader   NodeID // 0: none known
	Home     NodeID // the node whose replica leads, or that the stream waits for; 0 under Raft; derived, not stored
	Members  []Member
	Witness  Member   // votes with Members and keeps no messages, so that one of two copies may fail; Disk 0: none
	Changing bool     // its kind of replication is being changed
	From     []NodeID // while its copies move: where they were before, the preferred leader first
	To       []NodeID // and where they shall be
	Manual   bool     // an operator's move set At, so a front end must not replace it on its own

	// WasReplicated reports that a Raft group began with several replicas, voting or not. It is derived, not stored.
	WasReplicated bool

	RoleRevision Revision  // at which the stream got its role
	InitialRole  Role      // the role with which it was created
	Takeover     *Takeover // the last one, or nil

	// ComparingLogs reports that the stream has no leader because in-sync replicas may have lost entries, for example in
	// a power failure. The metadata waits for the ends of the logs, and then elects the longest. The field is derived, and
	// can change while Revision stays the same.
	ComparingLogs bool
	// BestLog is the node that the comparison would elect if it did not wait for replicas that are down. It is 0 until
	// all running replicas have reported, and is derived like ComparingLogs.
	BestLog NodeID

	// Eligible lists the replicas whose departure left the in-sync set below its minimum. Nothing has been committed
	// since, so they can become leader without a loss. One that returns with a possibly truncated log moves to
	// LastKnownEligible.
	Eligible, LastKnownEligible []DiskID

	Truncations []Truncation // oldest first
	Losses      LossCounts   // of acknowledged messages

	// Partial lists the replicas of a tiered stream that may lack records within the local retention, which another
	// replica has.
	Partial []DiskID
	// Copying lists the replicas that were added to the stream, and have never been in sync.
	Copying []DiskID
}

// IsPartial reports whether a disk is listed in Partial.
func (s *Stream) IsPartial(d DiskID) bool { return containsDisk(s.Partial, d) }

func containsDisk(disks []DiskID, d DiskID) bool {
	for _, listed := range disks {
		if listed == d {
			return true
		}
	}
	return false
}

// MemberOn returns the index of the member on a node, or -1.
func (s *Stream) MemberOn(n NodeID) int {
	for i := range s.Members {
		if s.Members[i].Node == n {
			return i
		}
	}
	return -1
}

// NodesOf returns the nodes of some members, in their order.
func NodesOf(members []Member) []NodeID {
	nodes := make([]NodeID, len(members))
	for i, m := range members {
		nodes[i] = m.Node
	}
	return nodes
}

// Elects reports whether another replica takes over when the leader fails.
func (s *Stream) Elects() bool { return s.Policy.Election != ElectNone }

// InSyncCount gives how many copies count for commit.
func (s *Stream) InSyncCount() int {
	n := 0
	for _, m := range s.Members {
		if m.InSync {
			n++
		}
	}
	return n
}

// Document is bytes in the catalog that only the front end who put them can read.
type Document struct {
	Key      string
	Value    []byte // nil in a Watch: it was deleted
	Revision Revision
	Owner    Owner
}

// AnyRevision and NoRevision are what a Change may expect beside a revision.
const (
	AnyRevision Revision = 0  // whatever is there, or nothing
	NoRevision  Revision = -1 // nothing may be there
)

// Change is one step of a Put. Exactly one of its groups is used.
type Change struct {
	// A document: put when Value is not nil, deleted otherwise.
	Key    string
	Value  []byte
	Expect Revision
	Owner  Owner

	Define *Definition // a stream to define; Exist where it is there already

	Stream string      // the stream to alter, rename or remove
	To     string      // its name from now on, if that changes: then nobody owns it any more
	Alter  *Alteration // nil, and no To: remove Stream
	IfID   StreamID    // 0, or the id that Stream must have

	// Check makes the change a condition: the document Key must have the revision Expect, and stays as it is.
	Check bool
	// If replaces Expect in a change with Check.
	If *Condition
	// Copied marks a change by a link. Only such a change can remove or rename a stream that is not RoleOwn, or pass
	// ReadOnlyKey.
	Copied bool
	// NoWait, in the first change of a Put, reports the result as soon as this node has applied it. It is for changes
	// that are not confirmed to a client.
	NoWait bool
	// KeepDeadLetters, in the removal of a queue by IfID, leaves a Remnant if the queue may have dead letters.
	KeepDeadLetters bool
	// IfUnused, in the removal of a queue by IfID, fails the Put with Locked if the queue has a consumer. The queue's
	// leader decides that. It applies to one change of a Put.
	IfUnused bool
}

// NeedsLease reports whether the stream stops on a node that has no contact with a majority, because another node
// may take over. A log with a single replica has no other candidate, even if its policy holds elections.
func (s *Stream) NeedsLease() bool {
	soleReplica := s.Policy.Copies == 1 && len(s.Members) == 1 && s.Queue == nil && !s.Policy.Raft()
	return s.Policy.Election != ElectNone && !soleReplica
}

// NodeInfo is what the cluster knows of a node.
type NodeInfo struct {
	Peer
	Alive     bool
	Suspended bool // it is not Alive, but its process may still have clients: see SuspensionLimit
	Leaving   bool // it hands over what it leads and is about to end: nobody is sent to it
	Draining  bool // an operator has everything leave it: it is given nothing new
	Removed   bool // it is no member any more
	Self      bool
	Voter     bool  // votes in the catalog
	Witness   bool  // it votes, and keeps no messages
	Leads     bool  // leads the catalog
	Cramped   bool  // its disk has hardly room: streams that no other node has take nothing new
	Doubted   bool  // not heard of lately; of Self: it hears no majority, or has no lease
	Silent    bool  // this node hears nothing of it, whatever the others do
	Gone      bool  // it is Silent, and its address refused a connection: its process has probably ended
	Since     Stamp // since when it is as it is, as this node saw it; 0: longer than this node runs
	Rack      string
	Addresses map[string]string // a front end's name to host:port, "" host: what the client dialled
	Revision  Revision
	Newest    int      // the newest cluster version that its program knows
	Release   string   // of its program; "": the first, which does not say
	Former    []DiskID // of it, that were removed from the cluster and never come back
	DiskRun   DiskRun  // the last run of its disk; 0: not known

	// Unanswered is set if the node is Gone, but its address no longer responds at all. This node would not notice
	// a restart.
	Unanswered bool

	// ClockOffset is how many milliseconds the node's system clock is ahead of the cluster time. It is 0 if that is
	// unknown or within ClockTolerance.
	ClockOffset Stamp

	// Health is the node's latest report, or the zero value if this node has no recent one. The view
	// is renewed when a verdict changes, and at least once per second while Stats show trouble.
	Health Health
}

// Reachable reports whether a node lives as far as the asked one knows: the cluster holds it alive,
// and it is heard.
func (n *NodeInfo) Reachable() bool { return n.Alive && !n.Silent }

// AwaitsThirdVoter reports whether s is a Raft group with one replica that must not get only one more. Two voters stop if
// either one fails, unless the cluster has a witness.
func (s *Stream) AwaitsThirdVoter(hasWitness bool) bool {
	return s.Policy.Raft() && len(s.Members) == 1 && s.Policy.Copies > 2 && !hasWitness
}
