package outbox

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/core/pace"
	"trine/internal/core/record"
	"trine/internal/core/shard/appender"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/step"
)

const (
	batchBytesMax   = 256 << 10
	batchRecordsMax = 1024
	buildersKept    = 32 // an idle route has none

	// LingerInterval is the time between the small batches that a node sends to a busy queue.
	LingerInterval = 1500 * core.Microsecond
	lingerBurst    = 16       // batches to an idle queue before the interval applies
	lingerBytesMax = 16 << 10 // from which a batch is sent at once
)

// Leader appends to the streams that this node leads.
type Leader interface {
	// AppendLocal appends a batch of the outbox, and may call to before it returns.
	AppendLocal(m *core.Enter, to core.Appender, deadline core.Time, patient bool)
	// Submit takes a request that already contains a batch.
	Submit(*core.Append)
}

// Consumers are this node's consumers of one stream.
type Consumers interface {
	// Reset marks their requests as unsent. If unregister is set, they must also register again.
	Reset(unregister bool)
	// Register registers those that the route's leader does not know.
	Register()
	// Flush sends their unsent requests, unless the route is stale.
	Flush()
	// Busy reports whether there are requests in flight, and whether there are any consumers.
	Busy() (requests, consumers bool)
	// Close ends them because the stream was deleted, and fails their acknowledgments with err.
	Close(def *core.Stream, err *core.Error)
}

// Outbox contains the routes of one shard.
type Outbox struct {
	env.Env
	control      *Outbox // its list of touched routes is used in control steps
	leader       Leader
	owns         func(core.StreamID) bool
	newConsumers func(*Route) Consumers
	routes       map[core.StreamID]*Route

	touched, spare []*Route // with something to send in this step
	watched        []*Route // checked at each heartbeat
	builders       []*record.Builder
	backlog        backlog
}

// Route is the way to the leader of one stream.
type Route struct {
	Stream    core.StreamID
	Leader    core.NodeID // to which everything in flight was sent
	Epoch     core.Epoch
	Stale     bool // the leader must be determined before anything is sent
	Consumers Consumers

	box      *Outbox
	builder  *record.Builder // of the open batch, or nil
	open     batch
	inflight []*batch
	sequence int32 // of the next record
	unsent   int32 // the first sequence that was never sent
	acked    int32 // the last sequence that was acknowledged, or -1

	lingerUntil, lingerTimer, retryAt core.Time
	mayLinger, touched, watched       bool
	awaitsLease                       bool
}

// New returns the outbox of a shard. control is that of the control shard, and owns reports whether a stream belongs to
// this one.
func New(e env.Env, control *Outbox, owns func(core.StreamID) bool, leader Leader, newConsumers func(*Route) Consumers) Outbox {
	return Outbox{Env: e, control: control, owns: owns, leader: leader, newConsumers: newConsumers, routes: map[core.StreamID]*Route{}}
}

// Lookup returns the route of a stream, or nil.
func (o *Outbox) Lookup(id core.StreamID) *Route { return o.routes[id] }

// Routes returns all routes in no particular order.
func (o *Outbox) Routes() iter.Seq[*Route] { return maps.Values(o.routes) }

// AwaitingLeader yields the streams whose routes are in use and have no leader. Those with batches come first, because
// a consumer may have nothing to receive.
func (o *Outbox) AwaitingLeader(yield func(core.StreamID) bool) {
	for _, withBatches := range []bool{true, false} {
		for _, r := range o.watched {
			if r.Stale && (len(r.inflight) > 0) == withBatches && !yield(r.Stream) {
				return
			}
		}
	}
}

// Route returns the route of a stream, and creates it if necessary.
func (o *Outbox) Route(id core.StreamID) *Route {
	r := o.routes[id]
	if r == nil {
		// A second route would repeat sequence numbers, and the leader would discard its batches as duplicates.
		core.Assert(o.owns(id), "a shard used the outbox of a stream that it does not own")
		r = &Route{Stream: id, box: o, acked: -1}
		o.routes[id], r.Consumers = r, o.newConsumers(r)
		r.Resolve()
	}
	return r
}

// Append accepts the requests of clients. It may keep the slice.
func (o *Outbox) Append(requests []core.Append) {
	if len(requests) > directBudgets*o.Loop.FullBudget() {
		o.postpone(requests)
		return
	}
	for i := range requests {
		o.StartBacklog(requests[i].Stream)
		o.start(&requests[i])
	}
}

func (o *Outbox) start(a *core.Append) {
	def := o.Meta.Stream(a.Stream)
	encoded := takeEncoded(a, def)
	switch err := o.check(a, def); {
	case err != nil:
		o.answer(part{to: a.To, token: a.Token}, core.Appended{}, err)
	case a.Copied != nil || a.Batch != nil:
		o.leader.Submit(a)
	default:
		o.Route(a.Stream).add(a, def, encoded)
	}
}

func (o *Outbox) check(a *core.Append, def *core.Stream) (err *core.Error) {
	if size := len(a.Batch) + recordBytes(a); size > batchBytesMax {
		err = core.CheckEntrySize("append", size)
		if err == nil && a.Batch == nil && size > core.UnpackedBytesMax {
			err = core.Fail("append", core.TooLarge, "%d bytes of records exceed the limit of %d", size, core.UnpackedBytesMax)
		}
		if r := o.routes[a.Stream]; err == nil && a.Batch == nil && r != nil && size > core.PeerPayloadBytesMax {
			r.closeBatch() // earlier records must not push the batch over the limit
		} else if err != nil && def != nil {
			err.Name = def.Name
		}
	}
	switch {
	case err != nil || a.Copied != nil || a.Batch != nil:
	case def == nil:
		err = o.Meta.NotLeader("append", a.Stream)
	case def.IsRemnant():
		err = removedError(def.Name, def)
	case a.Named == nil:
	case len(a.Records) == 0:
		err = core.Fail("append", core.Invalid, "the batch of producer %q has no records", a.Named.Producer)
	default:
		err = a.Named.Validate()
	}
	return err
}

func (o *Outbox) answer(p part, result core.Appended, err *core.Error) {
	if p.to != nil {
		o.Loop.Out.Answers = append(o.Loop.Out.Answers, step.Answer{Appender: p.to, Token: p.token, Appended: result, Err: err.OrNil()})
	}
}

// add adds records to the open batch. Those that the leader may refuse get a batch of their own, and so do those that
// are already encoded.
func (r *Route) add(a *core.Append, def *core.Stream, encoded []byte) {
	o, b, wait, limited := r.box, &r.open, cmp.Or(a.WaitMax, appender.Timeout), appender.RefusesAtLimit(def)
	if r.builder != nil && (limited || a.Named != nil || encoded != nil || b.deadline != wait || r.builder.Size() > batchBytesMax ||
		r.builder.Len()+len(a.Records) > batchRecordsMax) {
		r.closeBatch()
	}
	if r.builder == nil {
		if n := len(o.builders); n > 0 {
			r.builder, o.builders = o.builders[n-1], o.builders[:n-1]
		} else {
			r.builder = new(record.Builder)
		}
		r.builder.Reset(o.Meta.Session, r.sequence, o.Loop.Now.Wall)
		b.flush = false
		b.level, b.deadline, b.patient, r.mayLinger = core.AckNone, wait, true, def.Queue != nil && len(def.Members) > 1 && !limited
	}
	b.level, b.patient, r.mayLinger = min(b.level, a.Ack), b.patient && a.Patient, r.mayLinger && a.Linger
	b.flush = b.flush || a.NeedsFlush()
	b.parts = append(b.parts, part{a.To, a.Token, int32(len(a.Records))})
	r.Touch()
	if encoded != nil {
		record.SetSequence(encoded, int64(o.Meta.Session), r.sequence)
		r.queueBatch(encoded, len(a.Records))
		return
	}
	r.builder.For(def.Queue)
	r.builder.AddAll(a.Records, a.Named)
	if a.Named != nil {
		r.closeBatch()
	}
}

func (r *Route) closeBatch() {
	if r.builder != nil {
		r.queueBatch(r.builder.Finish(), r.builder.Len())
	}
}

// queueBatch closes the open batch, whose content is data with that many records.
func (r *Route) queueBatch(data []byte, records int) {
	o, b, now := r.box, new(r.open), r.box.Loop.Now.Mono
	b.first = r.sequence
	r.sequence = int32((int64(r.sequence) + int64(records)) & math.MaxInt32)
	b.route, b.data, b.parts = r, data, slices.Clone(b.parts)
	b.last, b.deadline = (r.sequence-1)&math.MaxInt32, now+b.deadline
	if len(o.builders) < buildersKept {
		o.builders = append(o.builders, r.builder)
	}
	clear(r.open.parts)
	r.open.parts, r.builder, r.inflight = r.open.parts[:0], nil, append(r.inflight, b)
	// This is a token bucket. A batch that is sent without a token delays later ones by no more than the interval.
	r.lingerUntil = min(max(r.lingerUntil, now-(lingerBurst-1)*LingerInterval), now) + LingerInterval
}

// Expedite keeps the open batch from lingering, and reports whether the next Flush has a batch to send.
func (r *Route) Expedite() bool {
	r.mayLinger = false
	return r.builder != nil || len(r.inflight) > 0 && !r.inflight[len(r.inflight)-1].sent
}

// Touch makes the next Flush send what the route has to send.
func (r *Route) Touch() {
	if o := r.box; !r.touched {
		if o.Loop.Exclusive {
			o = o.control
		}
		r.touched, o.touched = true, append(o.touched, r)
	}
	r.Watch()
}

// Watch makes each heartbeat check the route until nothing is in flight.
func (r *Route) Watch() {
	if !r.watched {
		r.watched, r.box.watched = true, append(r.box.watched, r)
	}
}

// Idle reports whether the route has neither consumers nor anything to send again.
func (r *Route) Idle() bool {
	requests, consumers := r.Consumers.Busy()
	return !r.watched && !r.Stale && !requests && !consumers
}

// Touched reports whether Flush has any work.
func (o *Outbox) Touched() bool { return len(o.touched) > 0 }

// Flush sends the batches and requests of the routes that were touched in this step.
func (o *Outbox) Flush() {
	for len(o.touched) > 0 {
		touched := o.touched
		o.touched = o.spare
		for _, r := range touched {
			r.touched = false
			r.flush()
		}
		o.spare = core.Emptied(touched)
	}
}

func (r *Route) flush() {
	if l := r.box.Loop; r.builder == nil || !r.mayLinger || l.Now.Mono >= r.lingerUntil || r.builder.Size() >= lingerBytesMax {
		r.closeBatch()
	} else if r.lingerTimer == 0 {
		l.Timers.Soonest(&r.lingerTimer, r.lingerUntil, r.Touch)
	}
	for i := 0; i < len(r.inflight) && !r.Stale; i++ {
		if before := len(r.inflight); !r.inflight[i].sent {
			r.send(i)
			i -= before - len(r.inflight) // a local leader can answer at once
		}
	}
	r.Consumers.Flush()
}

func (r *Route) send(i int) {
	o, b := r.box, r.inflight[i]
	if b.attempts == 0 {
		r.renumber(b)
	}
	b.sent, b.attempts, b.after = true, b.attempts+1, r.acked
	if i > 0 {
		b.after = r.inflight[i-1].last
	}
	b.noteMode(o.Meta.Stream(r.Stream))
	m := &core.Enter{Stream: r.Stream, Ack: b.level, Flush: b.flush, Agreed: o.Meta.Replica.Applied, Batch: b.data, After: b.after}
	if b.mayBeLost {
		m.Tried = b.firstEpoch
	}
	if b.firstEpoch == 0 {
		b.firstEpoch = r.Epoch
	}
	if r.Leader == o.Self.Node {
		if b.shared || b.referenced { // the data of the earlier attempt may still be on its way to a disk or a peer
			m.Batch = record.AppendBytes(nil, b.data)
		}
		b.shared = true
		o.leader.AppendLocal(m, b, b.deadline, b.patient)
		return
	}
	attempt := b.attempts
	b.referenced = len(b.data) >= pace.SharedBatchBytes
	if o.RPC.Pending(b.call) {
		b.earlierCalls = append(b.earlierCalls, b.call)
	}
	b.call = o.RPC.Call(r.Leader, m, func(response *core.Response) {
		if body, err := rpc.Body[core.Entered](response); err == nil {
			b.Appended(0, body.Appended, nil)
		} else if b.attempts == attempt { // otherwise, the leader may still accept a later attempt
			b.Appended(0, core.Appended{}, err)
		}
	})
}

// Retriable reports whether a request that has failed with this error must be sent again, possibly to another leader.
func Retriable(err *core.Error) bool {
	return err != nil && (core.LeaderUnavailable(err) || err.Kind == core.Shut || err.Kind == core.Fenced)
}

func (r *Route) reset(unregister bool) {
	for _, b := range r.inflight {
		b.sent = false
	}
	r.Consumers.Reset(unregister)
}

func (r *Route) invalidate() {
	r.Stale = true
	r.Watch()
}

// Retry sends everything in flight again, in a moment or as soon as a leader is known. If unregister is set, the
// consumers register again first.
func (r *Route) Retry(unregister bool) {
	r.reset(unregister)
	r.invalidate()
	if l := r.box.Loop; r.retryAt <= l.Now.Mono {
		r.retryAt = l.Now.Mono + rpc.RetryDelay
		l.Timers.Add(r.retryAt, r.Resolve)
	}
}

// Resolve points the route at the leader that this node knows. It is stale afterward if there is no reachable one.
func (r *Route) Resolve() {
	leader, epoch := r.Leader, r.Epoch
	if def := r.box.Meta.Stream(r.Stream); def != nil && def.Epoch >= epoch {
		leader, epoch = def.Leader, def.Epoch
	}
	if r.box.routes[r.Stream] != r {
		return
	}
	r.invalidate()
	if r.box.Peers.Reachable(leader) {
		r.Redirect(leader, epoch)
	}
}

// Redirect points the route at a leader.
func (r *Route) Redirect(leader core.NodeID, epoch core.Epoch) {
	r.Watch()
	if r.Leader != leader || r.Epoch != epoch {
		r.reset(true)
	}
	r.Leader, r.Epoch, r.Stale = leader, epoch, false
	r.Consumers.Register()
	r.Touch()
}

// SetEpoch records that the route's leader has reported a newer epoch.
func (r *Route) SetEpoch(epoch core.Epoch) { r.Epoch = epoch }

// AwaitLease makes the consumers register again once the node's lease is current.
func (r *Route) AwaitLease() {
	r.awaitsLease = true
	r.Watch()
}

// LeaseRenewed continues the routes that have called AwaitLease.
func (o *Outbox) LeaseRenewed() {
	for _, r := range o.watched {
		if r.awaitsLease && o.Lease.Current(o.Loop.Now.Mono) {
			r.awaitsLease = false
			r.Retry(true)
		}
	}
}

// LeaderChanged follows a stream's new leader, epoch or commit rule in the metadata.
func (o *Outbox) LeaderChanged(def *core.Stream) {
	r := o.routes[def.ID]
	if r == nil {
		return
	}
	for _, b := range r.inflight {
		b.noteMode(def)
	}
	switch {
	case def.Epoch < r.Epoch:
	case !o.Peers.Reachable(def.Leader):
		r.invalidate()
	case r.Stale || r.Leader != def.Leader || r.Epoch != def.Epoch:
		r.Redirect(def.Leader, def.Epoch)
	}
}

// Tick reports timeouts to clients, and retries the stale routes. It must be called for each heartbeat.
func (o *Outbox) Tick() {
	watched := o.watched
	o.watched = nil
	watched = slices.DeleteFunc(watched, func(r *Route) bool {
		r.watched = o.routes[r.Stream] == r && r.tick()
		return !r.watched
	})
	o.watched = append(watched, o.watched...)
}

func (r *Route) tick() (watch bool) {
	r.dropExpired()
	requests, consumers := r.Consumers.Busy()
	requests = requests || len(r.inflight) > 0
	if r.Stale && (requests || consumers) {
		r.Resolve()
		_, consumers = r.Consumers.Busy()
	}
	return requests || r.builder != nil || r.awaitsLease || r.Stale && consumers
}
