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

	Version  int  // for LinkUp: the cluster version that the peer has reported
	Metadata bool // it is the result of a write of the cluster metadata

	Msg   core.Message
	Ask   Request
	Found []core.Entry
	Start core.Offset
	Err   error
	Disk  *core.DiskStats

	Network *core.NetworkStats // valid only during the step
	Delay   core.Time          // how long it has waited in a Backlog; for Measured, see Backlog.TakeDelay
	CPU     core.Time          // for Measured: the CPU time that the process has used

	call func() // of Posted
}

// Request is what a front end asks. Package request has the implementations.
type Request interface{ Scope() Scope }

// Scope says which work a request is ordered with. The parts of an Append, a Settle or a Put are ordered individually.
type Scope struct {
	// Stream, unless it is 0, selects the shard that handles the request. Other requests run in a control step.
	Stream core.StreamID
	// Name is the only stream whose earlier appends must precede a request without a Stream.
	Name string
	// Independent is set if no earlier append must precede a request without a Stream.
	Independent bool
	// Report is set if the request need not wait for the events of data shards.
	Report bool
}

// Run performs the work of a Posted event.
func (e *Event) Run() { e.call() }
