package core

// Message is what one node says to another: one of the types in this file, or a Probe.
// Package link gives each its bytes.
type Message interface{ message() }

// Lane is a kind of connection between two nodes. They have one for control, and one or more for bulk data.
type Lane uint8

// The lanes. One connection for both makes false elections: a vote behind 1 MiB
// of batches is late.
const (
	LaneControl Lane = iota // beats, votes, answers, settlements: small, never held back
	LaneBulk                // batches, lends, copying
)

// Beat is a node's heartbeat, for all that it leads and follows.
type Beat struct {
	Seq     uint64
	Sent    Time // the sender's clock, returned in the answer: leases count from it
	Wall    Stamp
	Applied Index // of the catalog
	Cramped bool  // its disk has hardly room for more
	Health  Health

	OffersRelay bool // the sender reaches the metadata leader, and can relay the metadata
	WantsRelay  bool // the sender asks the receiver to do so

	Written    []uint64 // bytes that the sender has written to each bulk connection to the receiver
	WantsProbe bool     // the sender asks for a Probe
	Echo       Time     // Sent of the receiver's last Beat, plus the time since that arrived; 0: none

	Others []AppliedIndex // of the nodes that the receiver does not hear

	Clock ClockReport // describes Wall
}

// AppliedIndex is the index up to which a node has applied the cluster metadata.
type AppliedIndex struct {
	Node  NodeID
	Index Index
}

// BeatAnswer answers a Beat. A voter of the catalog that answers supports no
// fencing of the asker for Duration. Without Sent, it answers no Beat and only reports Applied.
type BeatAnswer struct {
	Seq  uint64
	Sent Time // as in the Beat

	Duration Time  // 0: FailureTimeoutMin
	Applied  Index // of the catalog
	Query    bool  // without Sent: the receiver is asked to report its own Applied
}

// Suspect says what its sender holds of another node's life.
type Suspect struct {
	Peer     Peer
	Evidence bool // its connections ended and it was not there when called again
	Silent   bool // nothing was heard of it for the time that judges silence
	Back     bool // the suspicion is withdrawn
}

// ReplicateType says what a Replicate is. The values are on the wire.
type ReplicateType uint8

// The types of Replicate; the first two serve both kinds of replication.
const (
	RepAppend       ReplicateType = 1 + iota // entries after (Index, LogEpoch), and the committed index
	RepAppendAnswer                          // Index: the last that matches; or Reject with a hint
	RepVote
	RepVoteAnswer
	RepPreVote
	RepPreVoteAnswer
	RepHeartbeat
	RepHeartbeatAnswer
	RepCheckpoint // Checkpoint replaces what the receiver has
	RepTimeoutNow // the receiver shall campaign at once
	RepReadIndex  // leader: which epoch are you in? Hint names the question
	RepReadIndexAnswer
	RepUnreachable // only within a node
	RepCheckpointStatus
	RepTransfer
	RepForgetLeader
	RepQuiet // leader: all hold Index, committed: no more heartbeats until there is work
)

// Replicate is what two copies of a stream say to each other.
type Replicate struct {
	Stream     StreamID
	Gen        Generation
	Type       ReplicateType
	From, To   DiskID
	Epoch      Epoch
	LogEpoch   Epoch
	Index      Index
	Commit     Index
	Vote       DiskID
	Reject     bool
	Hint       Index
	Context    []byte
	Entries    []Entry
	Checkpoint *Checkpoint
}

// Lead says who leads a stream.
type Lead struct {
	Stream StreamID
	Gen    Generation
	Epoch  Epoch
	Leader NodeID // 0: its former leader gave it up
}

// Leading announces leaderships, to every node.
type Leading struct{ Leads []Lead }

// Fill requests committed entries for a replica that is catching up or being repaired. The peer sends all entries up
// to Through, in as many pieces as necessary.
type Fill struct {
	Stream  StreamID
	ID      uint64
	From    Index
	Through Index
	Window  int // see FillAck
}

// Filled is a piece of the response to a Fill.
type Filled struct {
	Stream  StreamID
	ID      uint64 // of the Fill; 0 in an empty piece that only asks for an acknowledgment
	Entries []Entry
	Next    Index // the index at which the entries continue
	Done    bool  // the sender has no further entries for this request
	Kind    Kind

	Piece   uint64 // the receiver repeats it in a FillAck; 0 in a refusal
	Partial bool   // the data of the only entry continues in the next piece

	// Start is set for a tiered stream. The sender may have omitted the records below it, which are in the bucket.
	Start Offset
}

// FillAck acknowledges a piece.
type FillAck struct {
	Stream StreamID
	Piece  uint64
	Delay  Time   // how long the receiver has held back this acknowledgment
	Window int    // how many unacknowledged bytes the receiver accepts
	Cancel uint64 // the ID of a Fill whose remaining pieces are not needed, or 0
}

// Request carries an ask to the node that can answer it.
type Request struct {
	ID   uint64 // the asker's own
	Body Body
}

// Response answers a Request.
type Response struct {
	ID   uint64
	Err  *Error
	Body Body
}

// Body is what a Request asks or a Response answers: one of the types that
// follow, or Read, Find, Trim, Found, QueueInfo of this package.
type Body interface{ body() }

// Enter is an append on its way to the leader: one batch. A gathered one bears the
// session and sequence in its header.
//
// After is, for a gathered batch, the last sequence of its session that comes before it
// and is not known to be refused; -1: none. The leader takes the batch only behind that.
// Agreed is up to where the sender knows the catalog, and so do those who wrote it.
// Tried is the first leadership that the batch was sent to, where that may have delivered its
// messages before they were safe; 0: none.
type Enter struct {
	Stream  StreamID
	After   int32
	Ack     Ack
	Flush   bool // see OriginMoved
	IfEpoch Epoch
	Agreed  Index
	Tried   Epoch
	Batch   []byte
	Copied  *Copied
	Txn     *TxnAppend // stays on the node
}

// Entered answers an Enter.
type Entered struct{ Appended }

// ReadDone answers a Read.
type ReadDone struct{ Parts []ReadAnswer }

// Trimmed answers a Trim.
type Trimmed struct{ Start Offset }

// AttachAsk attaches a consumer, or attaches it again to a new leader, with what
// it holds.
type AttachAsk struct {
	Attach
	Incarnation Incarnation
	Try         uint32        // counts the attachments of this consumer: lends name theirs
	Held        []OffsetRange // lent by an earlier leader, not settled
	Rank        int64         // from the previous Attached, or 0
	WasActive   bool          // the last Activation made it the single active consumer
	New         bool          // no leader has accepted the consumer yet
}

// OffsetRange is the offsets From to To, both included.
type OffsetRange struct{ From, To Offset }

// InRanges reports whether one of some ascending ranges contains an offset.
func InRanges(ranges []OffsetRange, o Offset) bool {
	for len(ranges) > 0 {
		switch i := len(ranges) / 2; {
		case o < ranges[i].From:
			ranges = ranges[:i]
		case o > ranges[i].To:
			ranges = ranges[i+1:]
		default:
			return true
		}
	}
	return false
}

// Attached answers an AttachAsk.
type Attached struct {
	Epoch Epoch
	Rank  int64 // orders the consumers of a queue with a single active consumer by their arrival; otherwise 0
}

// CreditAsk carries credit.
type CreditAsk struct {
	Credit
	Incarnation Incarnation
}

// SettleAsk carries settlements of one session for one queue. Seq numbers them
// from 1 per stream, so that a new leader takes none twice. Epoch is of the leadership
// that has attached the consumers: any other would pass their settlements over. Known is
// up to where the session was told that they hold: a leader that held its run dead has
// forgotten it, and it goes on from there. Agreed is as Enter's.
type SettleAsk struct {
	Stream  StreamID
	Epoch   Epoch
	Session Session
	Known   int64
	Seq     int64
	Agreed  Index
	Settles []Settle // all of Stream
}

// SettleDone says that the settlements up to Seq hold.
type SettleDone struct{ Seq int64 }

// DetachAsk ends an attachment.
type DetachAsk struct {
	Stream   StreamID
	Consumer Consumer
	Graceful bool // its messages go back as with Requeue instead of Return
}

// InspectAsk asks for a QueueInfo.
type InspectAsk struct{ Stream StreamID }

// PurgeAsk drops a queue's ready messages.
type PurgeAsk struct {
	Stream StreamID
	// Requeue drops nothing, and instead makes a batch of the messages ready that were set aside. The count is 0 if none
	// is left, or if the next one would exceed a length limit. It requires SafeDefaultsVersion.
	Requeue bool
}

// Purged answers a PurgeAsk.
type Purged struct{ Messages int64 }

// Propose asks the catalog's leader to append a command (core/catalog encodes it).
type Propose struct {
	Command []byte
	// IfUnused addresses the leader of that queue instead. It submits the command as its own unless the queue has a
	// consumer, and responds when it has applied the command.
	IfUnused StreamID
}

// Proposed answers: where it was appended and what its application said.
type Proposed struct {
	Index  Index
	Result []byte
}

// ReadIndex asks the catalog's leader for an index that covers all that was
// agreed before.
type ReadIndex struct{}

// ReadIndexDone answers it.
type ReadIndexDone struct{ Index Index }

// Done is an answer without content.
type Done struct{}

// Lends carries what consumers of the receiving node were lent, in order.
type Lends struct {
	Stream  StreamID
	Epoch   Epoch
	Lends   []Lend
	Drained []DrainedCredit
	Ended   []EndedAttachment
	Active  []Activation // applies before Lends

	// Starved reports that the queue waits for memory that the receiver's consumers occupy.
	Starved bool
}

// Activation tells a consumer with Attach.WatchActive whether it is active.
type Activation struct {
	Consumer ConsumerID
	Try      uint32 // as in Lend
	Active   bool
}

// DrainedCredit answers a Credit with Drain.
type DrainedCredit struct {
	Consumer ConsumerID
	Ready    int64
	Try      uint32 // of the attachment
}

// EndedAttachment is an attachment that the queue ended.
type EndedAttachment struct {
	Consumer ConsumerID
	Kind     Kind
}

// Holds asks a node to attach the consumers it has for the given streams again,
// with what they hold, to the sender, who now leads them; it answers with Held.
type Holds struct{ Leads []Lead }

// Held says that all consumers for those streams were attached again.
type Held struct{ Streams []StreamID }

// Join asks a member of the cluster to take the sender in, or to tell it who is in.
type Join struct {
	Peer      Peer
	Empty     bool // no cluster on its disk
	Rack      string
	Addresses map[string]string
	Named     []NodeID // the nodes that its configuration names, itself included
}

// JoinAnswer tells what the answering node knows of its cluster.
type JoinAnswer struct {
	Peer    Peer
	Cluster uint64   // 0: it is empty too
	Voters  []Member // the first voters of the catalog
	Kind    Kind     // why the join is refused
	Detail  string

	Addresses []NodeAddress // of the nodes it knows, so that whoever joins can call all
}

// Meet is what survivors of a cluster that lost its majority tell each other before any of them
// serves: both the question and the answer.
type Meet struct {
	Peer    Peer
	Cluster uint64   // whose majority is lost
	Lost    []NodeID // as this node was told; sorted
	Has     []byte   // what its disk has: core/recovery reads it
	Outcome []byte   // how all go on, once that is decided
	Kind    Kind     // why there is neither
	Detail  string
}

// NodeAddress is where a node is called by the others.
type NodeAddress struct {
	Node    NodeID
	Address string // host:port
}

func (*Beat) message()       {}
func (*Meet) message()       {}
func (*BeatAnswer) message() {}
func (*Suspect) message()    {}
func (*Replicate) message()  {}
func (*Leading) message()    {}
func (*Fill) message()       {}
func (*Filled) message()     {}
func (*FillAck) message()    {}
func (*Request) message()    {}
func (*Response) message()   {}
func (*Lends) message()      {}
func (*Holds) message()      {}
func (*Held) message()       {}
func (*Join) message()       {}
func (*JoinAnswer) message() {}

func (*Enter) body()         {}
func (*Entered) body()       {}
func (*Read) body()          {}
func (*ReadDone) body()      {}
func (*Find) body()          {}
func (*Found) body()         {}
func (*Trim) body()          {}
func (*Trimmed) body()       {}
func (*AttachAsk) body()     {}
func (*Attached) body()      {}
func (*CreditAsk) body()     {}
func (*SettleAsk) body()     {}
func (*SettleDone) body()    {}
func (*DetachAsk) body()     {}
func (*InspectAsk) body()    {}
func (*QueueInfo) body()     {}
func (*PurgeAsk) body()      {}
func (*SurveyAsk) body()     {}
func (*Survey) body()        {}
func (*Purged) body()        {}
func (*Propose) body()       {}
func (*Proposed) body()      {}
func (*ReadIndex) body()     {}
func (*ReadIndexDone) body() {}
func (*Done) body()          {}
func (*Question) body()      {}
func (*Answered) body()      {}
func (*Adoption) body()      {}

// StreamOf gives the stream that a request is about; 0 where it is about none or many.
func StreamOf(b Body) StreamID {
	switch b := b.(type) {
	case *Enter:
		return b.Stream
	case *Read:
		if len(b.Parts) == 1 {
			return b.Parts[0].Stream
		}
	case *Find:
		return b.Stream
	case *Trim:
		return b.Stream
	case *AttachAsk:
		return b.Stream
	case *SettleAsk:
		return b.Stream
	case *InspectAsk:
		return b.Stream
	case *PurgeAsk:
		return b.Stream
	case *Question:
		return b.Stream
	case *TrackRequest:
		return b.Stream
	case *Adoption:
		return b.Stream
	}
	return 0
}
