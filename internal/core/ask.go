package core

// Copying is how many bytes a second of streams' bodies may be copied; 0: no limit.
type Copying struct {
	TakeBytesMax int // that a node fetches for its copies
	GiveBytesMax int // that others fetch from it
}

// Ack says when an append's own answer leaves.
type Ack uint8

// The levels of Ack.
const (
	AckCommit Ack = iota // when it holds by the stream's policy
	AckLeader            // when the leader has written it, at least to the page cache; with Raft, after the commit
	AckNone              // when it was handed over
)

// Record is a message between a front end and the core, where no finished batch
// is at hand. Its bytes pass to the core with the call and come back shared:
// whoever gets a Record may not write into it.
type Record struct {
	Stamp   Stamp // -1: when it is appended
	Key     []byte
	Value   []byte
	Headers []Header

	// For queues: what the machine reads. It stands in the record's first header
	// on disk (core/record), and is zero in records that others wrote.
	Priority    uint8
	HasPriority bool  // the publisher set Priority, possibly to 0; stored only with QueueOptions.StrictPriorities
	Expires     Stamp // 0: never
	NotBefore   Stamp // 0: at once
}

// Header is one header of a record.
type Header struct {
	Key   string
	Value []byte
}

// Append asks for one batch or some records to be appended to a stream.
//
// Records of one turn are gathered into one batch by the node where they enter,
// numbered with its session, and sent again to the next leader until they are
// known to hold or known not to: their answer may take as long as the stream has
// no leader. A Batch is sent once; where its outcome cannot be known the answer
// is Unknown.
type Append struct {
	Stream  StreamID
	Ack     Ack
	IfEpoch Epoch    // 0, or the only epoch in which it may be appended
	Batch   []byte   // one finished batch, checked by the front end, owned by the core from here on
	Records []Record // or records to gather
	Txn     *TxnAppend
	Copied  *Copied
	Named   *NamedBatch // with Records
	Here    bool        // NotLeader where this node does not lead, instead of forwarding
	WaitMax Time        // Unknown after so long without an answer; 0: 30 s
	Patient bool        // more will come before its outcome is needed: it may be flushed with others
	Linger  bool        // the publisher keeps sending meanwhile, so Records may wait briefly for a larger batch
	Origin  Origin      // decides whether it is flushed under a lazy policy
	Flush   bool        // the leader flushes it first, whatever Ack and the policy are
	To      Appender    // told the outcome; nil: nobody
	Token   uint64      // the caller's own
}

// NeedsFlush reports whether the leader must flush the records before it acknowledges them, even under a lazy policy.
func (a *Append) NeedsFlush() bool { return a.Flush || a.Origin == OriginMoved }

// Origin says where the records of an Append come from. A source is discarded only after its target has flushed, or a
// power failure could lose what was already on a disk. The broker API treats the zero value as OriginMoved.
type Origin uint8

const (
	// OriginClient is for new messages, and for state that is written for a client. The stream's policy applies.
	OriginClient Origin = 1 + iota
	// OriginMoved is for messages whose source is discarded after the acknowledgment. The leader flushes them first.
	OriginMoved
	// OriginCopied is for a copy whose source remains for now. The caller must flush the stream with
	// TrackRequest.Flush before the copy replaces that source.
	OriginCopied
)

// TxnAppend is what is known of the transaction that a finished batch belongs to, or that a marker ends.
// It needs Here.
//
// The first batch of a transaction in a stream is refused as NotBegun, and Appended.Base tells where the
// producer's last marker is, -1: there is none. Its coordinator is asked then. If the producer may write
// here, the batch is appended with Begin and that Marker. Any marker that came meanwhile makes the answer
// of the coordinator worthless, so that the batch is refused again.
//
// A marker with Begin ends only the transaction that began behind Marker. Where another one came since, it is
// refused as NotBegun in the same way: one that comes late does not end the next transaction.
type TxnAppend struct {
	Begin  bool
	Marker Offset
	// Strict: each transaction has an epoch of its own, so its sequences begin at 0, and the marker's epoch
	// is above that of the data.
	Strict bool
}

// Appended is the outcome of an Append that holds.
type Appended struct {
	Base   Offset // of its first record; -1 where a repetition's place is no longer known
	Start  Offset // the stream's first offset
	Stamp  Stamp  // when the leader appended it
	Epoch  Epoch
	InSync int // copies in sync when it held
}

// Appender is told outcomes, in order per stream, by the node's loop: it must
// not block and must not call the seam while it holds what its callers hold.
type Appender interface {
	Appended(token uint64, a Appended, err error)
}

// Read asks for batches of one stream or more.
type Read struct {
	Parts    []ReadPart
	BytesMin int  // wait until the parts have so many, together, or more than their limits allow
	BytesMax int  // at most so many, together; the first batch always fits
	Wait     Time // how long to wait for BytesMin
	Stable   bool // up to the stable offset instead of the committed one
	Copy     bool // a copy that does not lead may answer
	Here     bool // NotLeader where no answer can be had on this node, instead of forwarding
	Borrow   bool // the reader gives memory back: see ReadAnswer.Lent

	// FailFast ends the read with an error, instead of retrying for some seconds, if the stream's only possible
	// leader is down or unreachable. It is not sent to other nodes.
	FailFast bool
	// Polling declares that the caller simply repeats a read that returns no batches. Parts that are still being
	// fetched from tiered storage are then empty, instead of delaying the others. It is not sent to other nodes.
	Polling bool
	// Identify requests ReadAnswer.Entries. It requires Here.
	Identify bool
	// Map declares that the caller only passes the batches to a socket, so they may be MappedBatches. It requires
	// Borrow and Here, and is not sent to other nodes.
	Map bool
}

// ReadPart is one stream's share of a Read.
type ReadPart struct {
	Stream    StreamID
	From      Offset
	BytesMax  int
	IfEpoch   Epoch // 0, or the epoch that the reader believes in
	LastEpoch Epoch // 0, or the epoch of the last record that the reader has: checked for divergence
}

// ReadAnswer is one part's outcome.
type ReadAnswer struct {
	Err       error
	Batches   [][]byte // whole batches; the first may begin below From
	Lent      *Lent    // where they lie, if that is to be given back; nil: as any memory
	Start     Offset   // the first offset of the stream
	Committed Offset   // readers may see what is below
	Stable    Offset   // and, of spans, only what is below this
	Epoch     Epoch
	Leader    NodeID
	Aborted   []Span
	Diverging *EpochStart // the reader's log diverges: where its epoch ends here

	// Remote accompanies an Unavailable error if the records are in tiered storage. Package service/tier replaces both.
	Remote *Remote
	// Entries identifies each batch in the log, if Read.Identify is set.
	Entries []EntryID
}

// EntryID identifies an entry. Two logs that have an entry with the same ID are equal up to it.
type EntryID struct {
	Index Index
	Epoch Epoch
}

// Span is one producer's aborted span of a transaction: records of Producer from
// First on, up to its control batch, do not count.
type Span struct {
	Producer int64
	First    Offset
}

// FindKind says what a Find looks for.
type FindKind uint8

// The kinds of Find. All except FindStart depend on the end of the log, so a leader answers them only while no other
// node can have taken over.
const (
	FindStart    FindKind = iota // the first offset
	FindEnd                      // the committed offset
	FindStable                   // the stable offset
	FindStamp                    // the first record at or after Stamp
	FindLastest                  // the record with the greatest stamp
	FindEpochEnd                 // where Epoch, or the greatest below it, ends

	FindLocalStart  // the first offset that is not read from tiered storage
	FindUploadedEnd // the offset after the last one in tiered storage, or -1 if it has none
)

// Find asks where something is.
type Find struct {
	Stream  StreamID
	Kind    FindKind
	Stamp   Stamp
	Epoch   Epoch
	IfEpoch Epoch
	Here    bool
}

// Found is where it is. Offset is -1 where there is none.
type Found struct {
	Offset Offset
	Stamp  Stamp
	Epoch  Epoch

	// Gap accompanies the result of FindStart, FindEnd and FindStable.
	Gap OffsetGap

	// Remote lists objects in tiered storage that may have a better result. Package service/tier searches them.
	Remote *Remote
}

// Trim asks that records below Before are no longer read. Before -1 means the
// committed offset.
type Trim struct {
	Stream StreamID
	Before Offset
	Here   bool
	Copied bool // by a link; must be set exactly if the stream is not RoleOwn, or the trim fails with NotWritable
}

// ProducerExpiry requests the removal of the producers that have not written to a stream for IdleMs.
type ProducerExpiry struct {
	Stream StreamID
	IdleMs int64
}

// SurveyAsk asks how a copy of a stream is.
type SurveyAsk struct {
	Stream    StreamID
	Producers bool // there may be very many
	Here      bool
	From      Offset // with Unsettled: where they begin
	Unsettled int    // of a queue: at most so many ranges of messages that are not settled
	Cleaned   bool   // nothing but Survey.Cleaned is wanted
	Usage     bool   // adds Survey.Usage; with CatalogStream and Here, only that is wanted, for all streams
}

// Survey is how this node's copy of a stream is; of the catalog, how its leader's is.
type Survey struct {
	Bytes     int64 // on this node's disk
	Start     Offset
	Committed Offset
	End       Offset // of what it has
	Epoch     Epoch
	Leader    DiskID
	Held      Index           // known to hold up to here
	Copies    []CopyState     // where it leads
	Producers []ProducerState // in order of their ids, where they were asked for
	Unsettled []OffsetRange   // likewise: all that are not settled below Known
	Known     Offset
	Lent      []OffsetRange // of them, where it leads: those that consumers have
	Cleaned   Offset        // if wanted: this copy has no records of transactions that were rolled back before it

	LocalStart Offset // if the stream has objects in tiered storage: this replica lacks the records below it

	Usage *DiskUsage // if wanted

	// These are not sent between nodes, so they need SurveyAsk.Here.
	Leads    bool     // this replica is the leader; a quiesced one lists no Copies, because all are complete
	Lone     bool     // too few other replicas have every entry, so that commits depend on a witness's vote
	Stalled  Time     // how long the leader has had uncommitted entries without committing any
	Damaged  []DiskID // replicas that lost entries to a disk error; added by callers that have asked their nodes
	Forwards          // among Unsettled
	TTLRules []TTLRule

	PurgedBelow Offset // with Unsettled: the end of the queue at its last purge; not sent either

	LastEpoch Epoch // of the last entry in the log; not sent either
	LastIndex Index
}

// Figures are what the leader of a stream says of it in short.
type Figures struct {
	Stream    StreamID
	Start     Offset
	Committed Offset
	Gap       OffsetGap
	Bytes     int64 // on its node's disk
	Epoch     Epoch
	Held      Index // the last entry that is committed
	Last      Index // the last one that the leader has
	Before    Index // its checkpoint stands for what is up to here
	Lag       Time  // how long ago the last of its copies had everything, while something is written
	Queue     bool  // the rest is known: it lends, and its leader has taken over
	Ready     int64
	Lent      int64
	Delayed   int64 // as in QueueInfo
	Waiting   int64 // bytes of the ready and delayed messages
	Consumers int

	Forwarding int64 // as in QueueInfo
	SetAside   int64 // the part of Forwarding that has the reason ForwardSetAside
	Unsettled  int64 // bytes of all messages in the queue, including unacknowledged ones

	LowestOffset uint64 // of those that consumers have stored; see Tracking
	HasOffsets   bool

	Tier *TierFigures // nil if the stream does not use tiered storage
}

// CopyState is what a leader knows of one copy.
type CopyState struct {
	Disk   DiskID
	Last   Index // it has the leader's log up to here
	InSync bool
	Lag    Time // how long ago it last had everything

	// These are not sent between nodes, so they need SurveyAsk.Here.
	CatchingUp bool // it has not acknowledged the entries that existed when it connected or the leader was elected
	Restoring  bool // it is fetching a checkpoint, during which Last does not advance
	Stalled    Time // how long it has lacked entries without acknowledging any
}

// ProducerState is what a stream remembers of one producer.
type ProducerState struct {
	Producer int64
	Epoch    int32
	Sequence int32  // the last, -1: none
	Stamp    Stamp  // of its last batch
	Open     Offset // where its open transaction began, -1: it has none

	Coordinator int32  // the epoch of the coordinator that ended its last transaction here, -1: none did
	Marker      Offset // of that transaction's end, -1: there was none
}
