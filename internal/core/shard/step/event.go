package step

import "trine/internal/core"

// Kind says what an Event is.
type Kind uint8

// The kinds of Event.
const (
	Tick        Kind = iota // WakeAt has come
	Message                 // Peer said Msg
	LinkUp                  // all connections to Peer are established
	LinkDown                // they have closed; Gone is set if the process has exited or was replaced
	Asked                   // a front end asks
	Flushed                 // write ID is as durable as it has requested
	Failed                  // write or load ID failed: Err
	Loaded                  // load ID is complete: Found
	Began                   // the disk let go what stream ID had below Start
	Harmed                  // the disk found that it lacks something of stream ID: Err
	Room                    // the disk is low on space (Gone), or no longer is
	Measured                // the node measured Disk and Network. It does so at least once per heartbeat
	Congested               // the disk is stalled, and as much waits for it as memory allows (Gone); or that is over
	Posted                  // another shard has work for shard ID; see Turn.Posts
	ProbeFailed             // no link to Peer.Node can be established, because large packets are lost
	Aged                    // the records of stream ID below Start are older than its retention
	Redialed                // the address of Peer, which has exited, no longer answers (Gone), or does again
)

// Event is one thing that happened. It is a value: logged, counted, replayed.
type Event struct {
	Kind Kind
	Peer core.Peer
	ID   uint64
	Gone bool

	Metadata bool // it is the result of a write of the cluster metadata

	Msg   core.Message
	Ask   *Ask
	Found []core.Entry
	Start core.Offset
	Err   error
	Disk  *core.DiskStats

	Network *core.NetworkStats // valid only during the step
	Delay   core.Time          // how long it has waited in a Backlog; for Measured, see Backlog.TakeDelay
	CPU     core.Time          // for Measured: the CPU time that the process has used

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
	AddFigures   func([]core.Figures) // optional; it may complete each part of the result before Figures is called
	Progress     *core.ProgressAsk
	ProgressDone func(core.ProgressReport)
	Trim         *core.Trim
	TrimDone     func(core.Offset, error)
	Expire       *core.ProducerExpiry // answered with Done

	// SurveyLed is called for each stream that this node leads, and then Done. The survey has only the fields on the
	// progress of replicas, and is valid only during the call.
	SurveyLed func(*core.Stream, *core.Survey)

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
	Resume bool // end the pause at the start; see shard.Options.PauseKey

	Define     *core.Definition
	Name       string // of the stream to alter or remove
	Alter      *core.Alteration
	StreamDone func(*core.Stream, error) // of Define and Alter

	Remove bool
	IfID   core.StreamID

	Put     []core.Change
	PutDone func(core.Revision, error)

	Move []core.NodeID

	KeepSettled core.Time // see storage.Disk.KeepAcknowledged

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

// Answered is a front end's response to a Question.
type Answered struct {
	Question Question
	Body     []byte
	Err      error
}

// Run performs the work of a Posted event.
func (e *Event) Run() { e.call() }
