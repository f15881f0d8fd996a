package delivery

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/records"
)

// Consumers receives what the queues send to the consumers on this node.
type Consumers interface {
	Deliver(from core.NodeID, id core.StreamID, epoch core.Epoch, l core.Lend)
	Drained(from core.NodeID, d core.DrainedCredit)
	Ended(from core.NodeID, e core.EndedAttachment)
	Activated(from core.NodeID, epoch core.Epoch, a core.Activation)
	// LeaderReady makes them register with a queue that this node has begun to lead.
	LeaderReady(core.StreamID)
}

// Config connects a Dispatcher to its shard.
type Config struct {
	Replicas  local.Table[Replica]
	Consumers Consumers
	Loader    *records.Loader
	Control   *Dispatcher                                     // of the control shard; it collects the messages of a control step
	Put       func([]core.Change, func(core.Revision, error)) // changes the metadata
	Stopping  func() bool                                     // reports whether the node has begun to shut down
}

// Dispatcher serves the queues of one shard.
type Dispatcher struct {
	env.Env
	cfg      Config
	effects  queue.Effects
	forwards forwardWindow
	messages []message
	claims   []core.Lead // of new leaders that are waiting for consumers
}

// message carries the deliveries of one queue to another node.
type message struct {
	*core.Lends
	to   core.NodeID
	size int
}

// New returns the dispatcher of a shard.
func New(e env.Env, cfg Config) Dispatcher { return Dispatcher{Env: e, cfg: cfg} }

// Replica is a replica with the state of this package.
type Replica struct {
	*local.Replica
	term       *term              // nil unless it is the ready leader of a queue
	repeated   []core.OffsetRange // appended before it was ready, and perhaps delivered by an earlier leader
	lastLeader core.NodeID        // the last node from which it received entries
	Deleting   bool               // the queue is unused, and its deletion is in flight

	conditionalDeletions int // commands of ProposeIfUnusedLocal in flight
}

// term is the state of a queue during one leadership.
type term struct {
	replica  *local.Replica
	source   records.Source
	pending  []item // in the order of the queue's decisions; one that waits for its record blocks the others
	deferred deferred
	settles  []settleWait
	purges   []purgeWait
	awaited  map[core.NodeID]bool     // the nodes that have not registered their consumers again
	attempts map[core.Consumer]uint32 // the current registration of each consumer
	metadata core.Index               // the latest that a producer or a consumer has known
	batching ackBatching
	forwards forwardShare
	windows  map[core.Consumer]*window
	current  *window // of the last message for which memory was requested

	unapplied        unappliedBatches // only with a byte limit
	wakeAt, warnedAt core.Time
	suspended        bool
	postponed        bool // the queue's bulk work waits for a later step

	watchingStarvation bool // the timer of watchStarvation is pending
	progressed         bool // a message was sent since that timer was set
}

// settleWait is a session's acknowledgments that are not committed yet.
type settleWait struct {
	session core.Session
	seq     int64
	index   core.Index // by which they are applied, or 0 if that is not known yet
	done    func(*core.Error)
}

// purgeWait is a purge that is not committed yet.
type purgeWait struct {
	messages int64
	index    core.Index
	done     func(core.Purged, error)
}

// Following records that a follower has received entries from a node.
func (r *Replica) Following(leader core.NodeID) { r.lastLeader = leader }

// Start must be called when the leader of a queue becomes ready.
func (d *Dispatcher) Start(r *Replica) {
	if !r.Writable() || r.Applied < r.RoleIndex {
		r.term = &term{suspended: true}
		return
	}
	d.start(r, r.Log.Tail().After(r.Inherited), r.lastLeader != 0 && !d.Peers.Reachable(r.lastLeader))
}

func (d *Dispatcher) start(r *Replica, from core.Offset, leaderDied bool) {
	t := &term{replica: r.Replica, awaited: map[core.NodeID]bool{}, forwards: forwardShare{window: &d.forwards}}
	r.term, t.source = t, d.cfg.Loader.Open(r.Replica, t, d.ReadMemory)
	r.Queue.Succeeds(&queue.Succession{Self: d.Self.Node, From: from, Ahead: d.Peers.ClockAhead, LeaderDied: leaderDied})
	r.Queue.Lead(d.Loop.Now)
	r.Queue.SetLookahead(d.lookahead(r))
	for _, x := range r.repeated {
		r.Queue.Again(x.From, x.To)
	}
	r.repeated = nil
	r.Queue.Hold(true)
	// A node that only this one cannot reach may deliver what the previous leader sent to it, until its lease ends.
	for _, n := range d.Meta.Catalog.Nodes() {
		if p := d.Peers.Get(n.Node); n.Alive && p != nil && !p.Failed() && !p.Gone() {
			t.awaited[n.Node] = true
		}
	}
	d.cfg.Consumers.LeaderReady(r.ID)
	if len(t.awaited) == 0 {
		t.awaited = nil
		r.Queue.Hold(false)
		return
	}
	d.batch().claims = append(d.batch().claims, core.Lead{Stream: r.ID, Gen: r.Gen, Epoch: r.Epoch, Leader: d.Self.Node})
	d.Loop.After(d.Lease.FailureTimeout(r.Now()), func() {
		if r.term == t {
			r.stopWaiting()
		}
	})
}

func (d *Dispatcher) batch() *Dispatcher {
	if d.Loop.Exclusive {
		return d.cfg.Control
	}
	return d
}

// SendClaims asks all nodes to register their consumers with the new leaders of this step.
func (d *Dispatcher) SendClaims() {
	if len(d.claims) > 0 {
		d.RPC.Broadcast(&core.Holds{Leads: d.claims})
		d.claims = nil
	}
}

// Reregistered ends a new leader's wait for the consumers of one node.
func (r *Replica) Reregistered(n core.NodeID) {
	if r.term != nil {
		delete(r.term.awaited, n)
		if len(r.term.awaited) == 0 {
			r.stopWaiting()
		}
	}
}

func (r *Replica) stopWaiting() {
	if r.term.awaited != nil {
		r.term.awaited = nil
		r.Queue.Hold(false)
		r.Mark()
	}
}

// StepDown ends a leadership, and fails the requests that are not committed.
func (r *Replica) StepDown() {
	t := r.term
	r.term, r.repeated = nil, nil
	if t != nil {
		r.Queue.Follow()
		t.failSettles(r.Fail("settle", core.Unknown, "leadership was lost"))
		t.close(r.Fail("purge", core.Unknown, "leadership was lost"))
	}
}

func (t *term) failSettles(err *core.Error) {
	waits := t.settles
	t.settles = nil
	for _, w := range waits {
		w.done(err)
	}
}

func (t *term) close(purgeErr *core.Error) {
	t.source.Close()
	t.chargeForwards(0)
	for who := range t.windows {
		t.closeWindow(who)
	}
	for _, w := range t.purges {
		w.done(core.Purged{}, purgeErr)
	}
}

// Suspend ends the consumers of a queue that is not writable. The acknowledgments that it has accepted are appended
// before the role entry, so their messages are not delivered again in the other cluster.
func (d *Dispatcher) Suspend(r *Replica) {
	t := r.term
	if t == nil || t.suspended {
		return
	}
	r.term = &term{suspended: true, settles: t.settles}
	ended, entries := r.Queue.Suspend()
	if !r.Sealing {
		_ = r.ProposeUrgent(entries) // otherwise, resume fails the acknowledgments
	}
	for _, e := range ended {
		d.send(r, new(endOf(e)))
	}
	t.close(r.Fail("purge", core.Unknown, "a link has stopped writes to it"))
}

// resume answers the acknowledgments of a suspended queue. It restarts the queue, and reports true, once the stream is
// writable and all entries of its previous role are committed.
func (d *Dispatcher) resume(r *Replica) bool {
	r.answerSettles()
	if r.RolePending || r.Committed() < r.RoleIndex {
		return false
	}
	r.term.failSettles(r.Fail("settle", core.NotWritable, "a link has stopped writes to it"))
	if r.Writable() {
		d.start(r, r.Next, false)
	}
	return r.Writable()
}

// BatchAppended implements appender.Queue.
func (r *Replica) BatchAppended(m *core.Enter, e *core.Entry, bytes int64) {
	t := r.term
	switch {
	case r.Queue == nil || m.Tried == 0 || m.Tried >= r.Epoch: // no earlier leader can have delivered and then lost it
	case t == nil || t.suspended:
		r.repeated = append(r.repeated, core.OffsetRange{From: e.Base, To: e.Next() - 1})
	default:
		r.Queue.Again(e.Base, e.Next()-1)
	}
	if t == nil {
		return
	}
	t.metadata = max(t.metadata, m.Agreed)
	if len(r.Def.Members) > 1 {
		t.batching.messagesAt = r.Now()
	}
	if bytes > 0 && e.Count > 0 {
		t.unapplied.add(e, bytes)
	}
}

// InUse reports whether a queue has consumers or messages, so that its leader must be able to deliver at once.
func (r *Replica) InUse() bool {
	return r.term != nil && (len(r.term.attempts) > 0 || r.HasLiveMessages())
}

// HasRemoteConsumers reports whether consumers on other nodes have waited for a flush during this leadership.
func (r *Replica) HasRemoteConsumers() bool { return r.term != nil && r.term.deferred.remote }

// Shrink frees memory that an idle queue does not need.
func (r *Replica) Shrink() {
	if t := r.term; t != nil && len(t.pending) == 0 {
		t.source.Shrink()
		t.pending, t.settles = nil, slices.Concat(t.settles)
		if len(t.attempts) == 0 {
			t.attempts, t.windows = nil, nil
		}
	}
}

// Release calls a method such as Queue.DetachNode on all queues that this node leads. It needs a control step.
func (d *Dispatcher) Release(process core.Incarnation, release func(*queue.Queue, core.Incarnation)) {
	d.cfg.Replicas.Notify(func(r *Replica) {
		if r.Queue != nil && r.Ready {
			release(r.Queue, process)
			r.term.abandonWindows()
			r.Mark()
		}
	})
}

// gracePeriod is how long consumers keep their messages after their node was found unreachable.
const gracePeriod = 2 * core.Second

// PeerDisconnected requeues the messages of a peer's consumers, unless it reconnects before its lease has ended.
func (d *Dispatcher) PeerDisconnected(p *peers.Peer) {
	process, at := p.ID.Incarnation, p.DisconnectedAt
	d.Loop.After(d.Lease.FailureTimeout(at)+gracePeriod, func() {
		if !p.Up && p.DisconnectedAt == at || p.ID.Incarnation != process {
			d.Release(process, (*queue.Queue).DetachNode)
		}
	})
}

// PeerUnreachable requeues the messages of a peer's consumers if it stays silent. Its connection may look open for much
// longer, and it is not fenced because other nodes reach it.
func (d *Dispatcher) PeerUnreachable(p *peers.Peer) {
	process := p.ID.Incarnation
	d.Loop.After(gracePeriod, func() {
		if p.Silent() && p.ID.Incarnation == process {
			d.Release(process, (*queue.Queue).DetachNode)
		}
	})
}
