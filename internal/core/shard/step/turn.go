package step

import (
	"trine/internal/core"
	"trine/internal/core/clustertime"
)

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

// Deliver passes the result to the caller.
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

// Lent contains the deliveries for a consumer on this node, in order.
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
	Clock     *core.Clock     // nil: unchanged
	Freshness *Freshness      // after each control step; publish it after the other fields
}

// Turn is what a Step decided. The node reuses it. Its parts may be carried out in
// any order: what must wait for a disk waits for Flushed. Only View comes first,
// so that a client never sees older metadata than its response implied.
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
	// ProbeUnloadedDisk asks for a measurement of DiskStats.Unloaded. The node limits how often it makes one.
	ProbeUnloadedDisk bool

	SaveClock *clustertime.Saved // store it for the next process; nothing waits for that

	Resets []core.LinkReset // close these links

	Dials  []core.NodeID // call these nodes at once, and again every few ms
	Log    []Note        // what an operator should read
	Mark   int           // the version of the cluster that the disk must bear before these writes; 0: as before
	Stop   error         // not nil: this process must end, for this reason
	Forgot bool          // with Stop: the disk was put back from an older copy, and is another one from now on
	WakeAt core.Time     // a Tick is due then; 0: none
	Held   int           // see shard.Shard.Held
	States int           // the memory of all replicas' applied state; only control steps set it

	deliveries []core.Lend // the memory that AddDelivery reuses
}

// AddDelivery adds a message for a consumer on this node. Consecutive ones for the same holder share one callback, which
// must not keep its slice.
func (t *Turn) AddDelivery(to core.Holder, l *core.Lend) {
	last := len(t.Lends) - 1
	if last < 0 || t.Lends[last].Holder != to || t.Lends[last].Lends == nil {
		t.Lends, last = append(t.Lends, Lent{Holder: to}), last+1
	}
	t.deliveries = append(t.deliveries, *l)
	end := len(t.deliveries)
	t.Lends[last].Lends = t.deliveries[end-1-len(t.Lends[last].Lends) : end : end]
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
		Questions: core.Emptied(t.Questions), Posts: core.Emptied(t.Posts), Dials: t.Dials[:0], Log: core.Emptied(t.Log),
		deliveries: core.Emptied(t.deliveries)}
}

// Freshness describes how current this node's metadata is.
type Freshness struct {
	// CurrentUntil is the time before which every confirmed change is applied on this node.
	CurrentUntil core.Time
	// Stale is set from when the node gives up waiting for a majority until it is current again.
	Stale bool
	// Waits is set unless the node has given up: a request that arrives after CurrentUntil must wait.
	Waits bool
	// Confirmed is the revision up to which all changes are applied on every node.
	Confirmed core.Revision
}

// Caller identifies a request, so that it can be answered later.
type Caller struct {
	Node    core.NodeID // 0: this node
	Process core.Incarnation
	ID      uint64
}

// Question is a request to the front end on the node that leads a stream. The node returns it in Answered.
type Question struct {
	Stream *core.Stream
	Body   []byte
	caller Caller
}

// NewQuestion returns a question without its stream.
func NewQuestion(body []byte, from Caller) Question { return Question{Body: body, caller: from} }

// Caller returns the request that is waiting for the response.
func (q *Question) Caller() Caller { return q.caller }
