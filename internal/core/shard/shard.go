package shard

import "trine/internal/core"

// Kind says what an Event is.
type Kind uint8

// The kinds of Event.
const (
	Tick        Kind = iota // WakeAt has come
	Message                 // Peer said Msg
	LinkUp                  // all connections to Peer are established
	LinkDown                // they ended; Gone says whether a redial was refused or met another run
	Asked                   // a front end asks
	Flushed                 // write ID is complete, as its road says
	Failed                  // write or load ID failed: Err
	Loaded                  // load ID is complete: Found
	Began                   // the disk let go what stream ID had below Start
	Harmed                  // the disk found that it lacks something of stream ID: Err
	Room                    // the disk has hardly room for more (Gone), or room again
	Measured                // the node measured Disk and Network. It does so at least once per heartbeat
	Congested               // the disk is stalled, and as much waits for it as memory allows (Gone); or that is over
	Posted                  // another shard has work for shard ID; see Turn.Posts
	ProbeFailed             // no link to Peer.Node can be established, because large packets are lost
)

// Event is one thing that happened. It is a value: logged, counted, replayed.
type Event struct {
	Kind  Kind
	Peer  core.Peer
	ID    uint64
	Gone  bool
	Msg   core.Message
	Ask   *Ask
	Found []core.Entry
	Start core.Offset
	Err   error
	Disk  *core.DiskStats

	Network *core.NetworkStats // valid only during the step

	call func() // of Posted
}

// Ask is what a front end asks, one of its groups of fields set, with whom to tell.
type Ask struct {
	Appends []core.Append
	Settles []core.Settle

	Read     *core.Read
	ReadDone func([]core.ReadAnswer)

	Find     *core.Find
	FindDone func(core.Found, error)

	Track     *core.TrackRequest
	TrackDone func(core.Tracking, error)

	Survey       *core.SurveyAsk
	SurveyDone   func(core.Survey, error)
	Figures      func([]core.Figures) // of all streams that this node leads
	Progress     *core.ProgressAsk
	ProgressDone func(core.ProgressReport)
	Trim         *core.Trim
	TrimDone     func(core.Offset, error)

	Tier       *core.TierRequest
	TierDone   func(*core.TierFigures, error)
	Tiered     *core.TierPoll
	TieredDone func([]*core.TierFigures)
	Limit      *core.WriteLimit
	LimitDone  func(delayed bool)

	Attach *core.Attach
	Holder core.Holder
	Credit *core.Credit
	Detach *core.DetachAsk // Consumer.Incarnation is filled in here

	Inspect     *core.InspectAsk
	InspectDone func(core.QueueInfo, error)

	Purge     *core.PurgeAsk
	PurgeDone func(int64, error)

	Adopt  *core.Adoption
	Resume bool // end the pause at the start; see Options.PauseKey

	Define     *core.Definition
	Name       string // of the stream to alter or remove
	Alter      *core.Alteration
	StreamDone func(*core.Stream, error) // of Define and Alter

	Remove bool
	IfID   core.StreamID

	Put     []core.Change
	PutDone func(core.Revision, error)

	Move []core.NodeID

	KeepSettled core.Time // see Shard.keepsUntil

	Operate *core.Operation

	Leaving     core.NodeID // what is left there
	LeavingDone func(core.Leaving, error)

	Remains     string // what this node's copy has of the stream
	RemainsDone func(core.Remains, error)

	Copying *core.Copying

	Confirm bool // wait until the applied metadata holds on every node
	Sync    bool
	SyncFor core.StreamID  // like Sync, but a request for this stream, which need not exist
	Runs    *core.DiskRuns // the disk began another run

	Stop bool // hand over what is led, then say Done

	Question     *core.Question
	QuestionDone func([]byte, error)

	ForwardDone *ForwardDone // the front end has routed what a queue gave up
	Answered    *Answered    // the front end has answered one of Turn.Questions

	Done func(error) // of Attach, Detach, Adopt, Remove, Move, Operate, Confirm, Sync, SyncFor, Stop
}

// ForwardDone says that a Forward was routed, or why not.
type ForwardDone struct {
	Stream core.StreamID
	Epoch  core.Epoch
	Offset core.Offset
	Err    error
}

// Send is a message to a peer.
type Send struct {
	To   core.NodeID
	Lane core.Lane
	Msg  core.Message
}

// Answer tells an asker an outcome. Deliver it on the loop, after the turn.
type Answer struct {
	Appender core.Appender
	Token    uint64
	Appended core.Appended
	Settler  core.Settler
	Err      error
	Do       func() // any other answer
}

// Deliver calls whoever waits.
func (a *Answer) Deliver() {
	switch {
	case a.Appender != nil:
		a.Appender.Appended(a.Token, a.Appended, a.Err)
	case a.Settler != nil:
		a.Settler.Settled(a.Token, a.Err)
	case a.Do != nil:
		a.Do()
	}
}

// Lent hands a consumer of this node what it was lent, in order.
type Lent struct {
	Holder  core.Holder
	Lends   []core.Lend
	Drained *core.DrainedCredit
	Ended   *core.EndedAttachment

	Activation *core.Activation
}

// Deliver calls the holder.
func (l *Lent) Deliver() {
	switch {
	case l.Drained != nil:
		l.Holder.Drained(l.Drained.Consumer, l.Drained.Ready)
	case l.Activation != nil:
		l.Holder.(core.ActiveHolder).Activated(l.Activation.Consumer, l.Activation.Active)
	case l.Ended != nil:
		l.Holder.Ended(l.Ended.Consumer, &core.Error{Op: "consume", Kind: l.Ended.Kind})
	default:
		l.Holder.Lent(l.Lends)
	}
}

// View is what changed in what this node can answer at once, for every goroutine. Removals
// come first: a stream in Gone is in Streams only as another one that took its name.
type View struct {
	Version   int             // of the cluster; 0: unchanged
	Streams   []*core.Stream  // new or changed, and still there after the turn
	Gone      []*core.Stream  // removed
	Documents []core.Document // in the order of their changes
	Nodes     []core.NodeInfo // nil: unchanged; else all
	Freshness *Freshness      // after each control step; publish it after the other fields
}

// Turn is what a Step decided. The node reuses it. Its parts may be carried out in
// any order: what must wait for a disk waits for Flushed. Only View comes first,
// so that nobody who was answered finds less than the answer implied.
type Turn struct {
	View     View
	Writes   []core.Write
	Loads    []core.Load
	Sends    []Send
	Answers  []Answer
	Lends    []Lent
	Forwards []core.Forward // on the leader; the answer comes back as ForwardDone

	Questions []Question // on the leader, in order; the answer comes back as Answered

	Undecodable []Undecodable

	// Posts are events for this node's other shards. The caller routes them in order, like any other event.
	Posts []Event

	// ProbeDisk asks for a small write and a flush, so that the next DiskStats are fresh although
	// the node is idle. It is ignored while an earlier probe is pending, and has no answer.
	ProbeDisk bool

	Resets []core.LinkReset // close these links

	Dials  []core.NodeID // call these nodes at once, and again every few ms
	Log    []Note        // what an operator should read
	Mark   int           // the version of the cluster that the disk must bear before these writes; 0: as before
	Stop   error         // not nil: this process must end, for this reason
	Forgot bool          // with Stop: the disk was put back from an older copy, and is another one from now on
	WakeAt core.Time     // a Tick is due then; 0: none
	Held   int           // see Shard.Held
}

// Undecodable is a stored batch whose records could not be decoded for a delivery.
type Undecodable struct {
	Stream core.StreamID
	Offset core.Offset
	Err    error
}

// Note is a line for the operator's log.
type Note struct {
	Level int // as log/slog counts: -4 debug, 0 info, 4 warn, 8 error
	Text  string
	Args  []any
}

// Reset empties the turn and keeps its memory.
func (t *Turn) Reset() {
	*t = Turn{Writes: core.Emptied(t.Writes), Loads: core.Emptied(t.Loads), Sends: core.Emptied(t.Sends),
		Answers: core.Emptied(t.Answers), Lends: core.Emptied(t.Lends), Forwards: core.Emptied(t.Forwards),
		Questions: core.Emptied(t.Questions), Posts: core.Emptied(t.Posts), Dials: t.Dials[:0], Log: core.Emptied(t.Log)}
}

// Config is what a shard starts with.
type Config struct {
	Self      core.Peer // Node, Disk and Incarnation of this run
	Witness   bool      // it votes, and keeps no messages
	Rack      string
	Addresses map[string]string // registered in the catalog: core.NodeInfo.Addresses
	Release   string            // of this program, likewise
	Knows     int               // the newest cluster version that it knows; 0: core.ClusterVersion
	Peers     []core.NodeID     // the nodes named beside it; empty: it forms a cluster alone
	Cluster   uint64            // of the cluster that was formed or found
	Voters    []core.Member     // the first voters of the catalog, as Join found them; what the disk knows wins
	Born      int               // the cluster's version when it was formed or found; 0: not known
	Disk      core.DiskReport
	Seed      uint64 // of the shard's own pseudo-random numbers
	Shards    int    // number of data shards, up to DataShardsMax; with 0, the control shard owns all streams
	Options   Options

	// Usage returns the size of one stream on the disk, or of all for the ID 0, and DiskUsage.Reserved. It must not wait
	// for the disk. If it is nil, the node reports its free space as unknown.
	Usage func(core.StreamID) core.DiskUsage
}

// Options are the shard's times and bounds; zero fields take the defaults.
type Options struct {
	Beat       core.Time    // 100 ms: between heartbeats
	LagMax     core.Time    // 10 s: a copy that lags longer leaves the in-sync set
	TailBytes  int          // 4 MiB: of a stream's tail in memory; then it makes a checkpoint
	TailsBytes int          // 64 MiB: of all tails together; above it each makes one at its share
	Copying    core.Copying // until another is asked for
	EvenAfter  core.Time    // 10 s: without nodes that come or leave, until copies are balanced

	// Return says how long a stream's preferred copy must have been in sync until it leads again;
	// below 0: only where that is asked for, which holds for leader-follower streams. nil: 10 s.
	Return func(stream string) core.Time

	// Replaceable reports whether a front end chose a node in Stream.At by itself, so that automatic repair may replace
	// the replica there. It can read the metadata with document, and must not block. If it is nil, no front end does.
	Replaceable func(s *core.Stream, node core.NodeID, document func(key string) (core.Document, bool)) bool

	// ConsumerState reports whether a stream stores state that consumers need in order to free space, such as their
	// offsets. Such a stream may use the reserve of a full disk: see space.go. If it is nil, no stream does.
	ConsumerState func(stream string) bool

	// RaiseAfter is how long every node must know a newer version of the cluster until it is raised.
	RaiseAfter core.Time // 24 h

	// PauseKey is the key of a document that keeps a starting node from changing its streams until Ask.Resume.
	PauseKey string
}
