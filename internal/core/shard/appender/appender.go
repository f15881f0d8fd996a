package appender

import (
	"cmp"
	"fmt"
	"math"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/record"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/metadata"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/step"
	"trine/internal/core/shard/storage"
	"trine/internal/core/stream"
)

const (
	// Timeout is how long a batch waits for its acknowledgment by default.
	Timeout = 30 * core.Second
	// electionWait is how long a batch waits for a quiesced group to elect its leader.
	electionWait = core.Second
)

// Queue is the part of a queue's leader that must know about appends.
type Queue interface {
	// CheckLimit returns an error if messages would exceed the limits at which the queue refuses them.
	CheckLimit(messages int32, bytes int64) *core.Error
	// BatchAppended is called for each batch. bytes is 0 unless the queue refuses messages at a byte limit.
	BatchAppended(m *core.Enter, e *core.Entry, bytes int64)
}

// Replica is a replica with the state of this package.
type Replica struct {
	*storage.Replica
	Delivery Queue
	acks     []ack
	parked   []parked
	throttle *throttle             // nil unless a limit has applied
	gaps     map[int64]sequenceGap // by producer
	demand   flushDemand
}

// origin is where the result of a batch goes.
type origin struct {
	to       core.Appender
	token    uint64
	peer     step.Caller
	deadline core.Time // of this node's outbox, whose batches never time out here; otherwise 0
	patient  bool      // the flush may wait for later batches
}

// ack is a batch that has not been acknowledged yet.
type ack struct {
	origin
	index  core.Index
	level  core.Ack
	until  core.Time
	result core.Appended

	awaitsCommit bool // regardless of its level; see storage.Replica.TailIsFull
	awaitsFlush  bool // regardless of the policy; see core.OriginMoved

	position float64   // in the throttle, or 0
	delayEnd core.Time // from which the throttle no longer delays it
}

// parked is a batch that waits for an election.
type parked struct {
	origin
	m           *core.Enter
	wait, until core.Time
}

// Appender serves the replicas of one shard.
type Appender struct {
	env.Env
	replicas local.Table[Replica]
	coder    record.Coder
}

// New returns the appender of a shard.
func New(e env.Env, replicas local.Table[Replica]) Appender {
	return Appender{Env: e, replicas: replicas}
}

// AppendLocal appends a batch of this node's outbox. It calls to directly, not at the end of the step.
func (a *Appender) AppendLocal(m *core.Enter, to core.Appender, deadline core.Time, patient bool) {
	a.append(m, Timeout, origin{to: to, deadline: deadline, patient: patient})
}

// Serve appends a batch from another node.
func (a *Appender) Serve(from step.Caller, m *core.Enter) { a.append(m, Timeout, origin{peer: from}) }

// Submit appends a client's or a link's own batch, or forwards it to the leader. It is sent only once.
func (a *Appender) Submit(req *core.Append) {
	o, wait := origin{to: req.To, token: req.Token}, cmp.Or(req.WaitMax, Timeout)
	m := &core.Enter{Stream: req.Stream, Ack: req.Ack, Flush: req.NeedsFlush(), IfEpoch: req.IfEpoch, Batch: req.Batch,
		After: -1, Txn: req.Txn, Copied: req.Copied}
	if m.Copied != nil {
		record.DetachSession(m.Batch)
	}
	if r := a.replicas.Get(m.Stream); r != nil && len(r.parked) > 0 {
		r.park(m, wait, o)
	} else if r != nil && r.Leads {
		a.append(m, wait, o)
	} else if err := a.Meta.NotLeader("append", m.Stream); req.Here || !a.Peers.Reachable(err.Leader) {
		a.refuse(o, err)
	} else {
		a.forward(err.Leader, m, wait, o)
	}
}

func (a *Appender) forward(to core.NodeID, m *core.Enter, wait core.Time, o origin) {
	id := a.RPC.Call(to, m, func(r *core.Response) {
		if b, err := rpc.Body[core.Entered](r); err != nil {
			a.refuse(o, err)
		} else {
			a.respond(&o, b.Appended, nil)
		}
	})
	if m.Copied != nil {
		a.RPC.Expire(id, wait)
	}
}

func (a *Appender) append(m *core.Enter, wait core.Time, o origin) {
	r := a.replicas.Get(m.Stream)
	if m.Copied != nil && r != nil && len(r.parked) > 0 {
		r.park(m, wait, o)
		return
	}
	var h record.Header
	if err := a.admit(r, m, &h); err != nil {
		a.refuse(o, err)
		return
	}
	x := ack{origin: o, index: r.Log.Status().Last, level: m.Ack, until: r.Now() + wait,
		result: core.Appended{Start: r.FirstOffset(), Stamp: h.Max, Epoch: r.Epoch}}
	var refusal *core.Error
	var failure error
	if m.Copied != nil {
		refusal, failure = a.appendCopied(r, m, &h, &x)
	} else {
		refusal, failure = a.appendOwn(r, m, &h, &x)
	}
	switch {
	case refusal != nil && refusal.Kind == core.NotBegun:
		a.respond(&o, x.result, refusal)
	case refusal != nil:
		a.refuse(o, refusal)
	case failure == nil:
		r.choosePath(m, x.index, a.Meta.Version)
		x.awaitsFlush = m.Flush && r.Flush == core.FlushLazy
		a.await(r, &x)
	case o.deadline != 0 || o.peer.Node != 0 && m.Copied == nil || !r.Raft || r.Log.Status().Leads:
		a.refuse(o, core.AsError("append", failure))
	default:
		r.park(m, wait, o)
		a.Loop.Timers.Add(r.parked[0].until, func() { a.Unpark(r) })
	}
}

func (r *Replica) park(m *core.Enter, wait core.Time, o origin) {
	r.parked = append(r.parked, parked{o, m, wait, r.Now() + min(wait, electionWait)})
}

// Unpark retries the batches that wait for an election, once there is a leader or the first has waited long enough.
func (a *Appender) Unpark(r *Replica) {
	if all := r.parked; len(all) > 0 && (r.Leads || r.Log.Status().Leader != 0 || r.Now() >= all[0].until) {
		r.parked = nil
		for _, p := range all {
			a.append(p.m, p.wait, p.origin)
		}
	}
}

// admit checks that r leads and can examine a batch, and parses the batch's header into h.
func (a *Appender) admit(r *Replica, m *core.Enter, h *record.Header) *core.Error {
	switch {
	case r == nil || !r.Leads:
		return a.Meta.NotLeader("append", m.Stream)
	case a.Meta.Paused(r.Base()):
		return metadata.ErrPaused("append", r.Base())
	case r.Sealing:
		return r.Fail("append", core.Unavailable, "a replication mode change is in progress")
	case m.IfEpoch != 0 && m.IfEpoch != r.Epoch:
		return &core.Error{Op: "append", Name: r.Name(), Kind: core.Fenced, Epoch: r.Epoch}
	}
	var err error
	*h, err = record.Parse(m.Batch)
	if err != nil || h.Size() != len(m.Batch) {
		return &core.Error{Op: "append", Name: r.Name(), Kind: core.Invalid, Err: err}
	}
	if r.Queue != nil && h.Transactional() { // a delivery cannot be rolled back
		return r.Fail("append", core.Invalid, "queues do not accept transactional writes")
	}
	return nil
}

// fromOutbox reports whether a batch carries a node's session instead of a client's producer ID, or none.
func fromOutbox(h *record.Header) bool { return h.Producer < -1 }

// appendOwn appends a batch that was produced in this cluster. failure is an error of the log.
func (a *Appender) appendOwn(r *Replica, m *core.Enter, h *record.Header, x *ack) (refusal *core.Error, failure error) {
	verdict, base := a.checkSequence(r, m, h)
	x.result.Base = base
	switch {
	case verdict == stream.Repeated || verdict == stream.RepeatedLost:
		if verdict == stream.RepeatedLost {
			x.result.Base = -1
		}
		if h.Producer >= 0 && x.index > r.Applied && a.deposed(r) {
			return r.LeaseExpired(core.Unknown), nil
		}
		return nil, nil
	case r.Writable():
	case r.Role == core.RoleOwn || fromOutbox(h) && (!r.Ready || m.Agreed > a.Meta.Replica.Applied):
		return r.RoleChanging("append"), nil // an earlier leader may have appended it, or its sender may know a newer role
	default:
		return r.NotWritable("append"), nil
	}
	if verdict != stream.New && verdict != stream.NotBegun {
		return a.sequenceError(r, verdict, m, h), nil
	}
	if err := a.checkCapacity(r, m, h); err != nil {
		return err, nil
	}
	if verdict == stream.NotBegun { // its sender asks whether the transaction may begin, and tries again
		return r.Fail("append", core.NotBegun, ""), nil
	}
	// Messages expire by the leader's time. The sender's clock may differ from it.
	adjustable := r.Queue != nil && fromOutbox(h) && r.Loop.Now.Doubt() != core.ClockUnknown
	if d := r.Loop.Now.Wall - h.First; adjustable && (d < -peers.ClockTolerance || d > peers.ClockTolerance) {
		if err := a.coder.Shift(m.Batch, d); err != nil {
			a.Loop.Error("failed to adjust batch timestamps", "stream", r.Name(), "err", err)
		} else {
			x.result.Stamp += d
		}
	}
	e := []core.Entry{{Kind: core.EntryBatch, Count: h.LastDelta + 1, Data: m.Batch}}
	if err := r.Propose(e...); err != nil {
		return nil, err
	}
	r.Delivery.BatchAppended(m, &e[0], a.limitedBytes(r, m, h))
	r.charge(h.Size())
	x.index, x.result.Base = e[0].Index, e[0].Base
	return nil, nil
}

// appendCopied appends a batch that a link has read from another cluster, at its own offsets.
func (a *Appender) appendCopied(r *Replica, m *core.Enter, h *record.Header, x *ack) (refusal *core.Error, failure error) {
	end := r.Log.Status().LogEnd
	x.result.Base, refusal = h.Base, r.CheckRole("append", core.RoleFollowing, m.Copied.RoleRevision)
	switch {
	case refusal != nil:
	case h.Base < 0 || h.LastDelta == math.MaxInt32 || h.Next() < 0:
		refusal = r.Fail("append", core.Invalid, fmt.Sprintf("invalid offsets %d to %d", h.Base, h.Last()))
	case h.Next() <= end:
		return nil, nil
	default: // another refusal comes first, since it may also have caused the gap
		refusal = a.checkCapacity(r, m, h)
		if refusal == nil && h.Base != end {
			refusal = r.Fail("append", core.OutOfOrder, fmt.Sprintf("the batch begins at offset %d, but the log ends at %d", h.Base, end))
		}
	}
	if refusal != nil {
		return refusal, nil
	}
	entries := make([]core.Entry, 0, 2)
	if epoch := m.Copied.SourceEpoch; epoch != r.Appended().Roles().NextSourceEpoch {
		entries = append(entries, stream.RoleEntry{Role: r.Role, Revision: r.RoleRevision, SourceEpoch: epoch}.Entry())
	}
	entries = append(entries, core.Entry{Kind: core.EntryBatch, Count: h.Span(), Data: m.Batch})
	failure = r.ProposeUrgent(entries)
	x.index = entries[len(entries)-1].Index
	return nil, failure
}

// checkSequence compares a batch with what the log has of its producer. It also returns the offset for the verdict.
func (a *Appender) checkSequence(r *Replica, m *core.Enter, h *record.Header) (stream.Verdict, core.Offset) {
	memory := r.Appended()
	if fromOutbox(h) {
		verdict, base := memory.CheckEntered(h, m.After)
		if verdict == stream.New {
			verdict = memory.CheckNamed(h, m.Batch)
		}
		return verdict, base
	}
	verdict, base := memory.Check(h, m.Batch, m.Txn)
	if verdict == stream.Gap && !h.Transactional() && r.Writable() && memory.PrecedesTakeover(h.Producer) &&
		a.checkCapacity(r, m, h) == nil { // otherwise, the missing batch may just have been refused
		verdict = r.checkGapAfterTakeover(h)
	}
	return verdict, base
}

// sequenceGap is the lowest batch with which a producer has tried to continue after a gap.
type sequenceGap struct {
	epoch    int16
	sequence int32
}

// checkGapAfterTakeover judges a gap after a producer's last copied batch. The missing batches may have been
// acknowledged by the other cluster and lost with it, so that they never come. They may also have been refused here
// just before the takeover. A producer retries its oldest unacknowledged batch first, so the gap is accepted when the
// lowest batch arrives a second time.
func (r *Replica) checkGapAfterTakeover(h *record.Header) stream.Verdict {
	this := sequenceGap{h.ProducerEpoch, h.Sequence}
	switch lowest, seen := r.gaps[h.Producer]; {
	case seen && this == lowest:
		delete(r.gaps, h.Producer)
		return stream.New
	case r.gaps == nil:
		r.gaps = map[int64]sequenceGap{h.Producer: this}
	case !seen || this.epoch != lowest.epoch || (lowest.sequence-this.sequence)&math.MaxInt32 < 1<<30:
		r.gaps[h.Producer] = this
	}
	return stream.GapAtTakeover
}

// RefusesEachBatch reports whether a leader that refuses a batch of an outbox with this error also answers each later
// one: with the same error while its cause lasts, and otherwise by reporting the gap.
func RefusesEachBatch(kind core.Kind) bool {
	return kind == core.NotWritable || kind == core.Full || kind == core.Refused
}

func (a *Appender) sequenceError(r *Replica, v stream.Verdict, m *core.Enter, h *record.Header) *core.Error {
	e := r.Fail("append", core.Conflict, "")
	switch v {
	case stream.Gap:
		// A stream that accepts nothing refused the batch before this one too, and so caused the gap. A producer that gets
		// a sequence error starts a new epoch, in which it resends what is already stored.
		if err := a.checkCapacity(r, m, h); err != nil && (h.Producer >= 0 || RefusesEachBatch(err.Kind)) {
			return err
		}
		e.Kind = core.OutOfOrder
	case stream.GapAtTakeover:
		e.Kind, e.Detail = core.Unavailable, "earlier batches of the producer were not copied from the other cluster; retry"
	case stream.InTransaction:
		e.Detail = "the producer has an open transaction"
	case stream.Mismatch:
		e.Detail = "the named producer has another highest ID"
	case stream.Crowded:
		e.Kind, e.Detail = core.Unavailable, "too many open or aborted transactions"
	case stream.Deposed:
		return r.Fail("append", core.Conflict, "a newer coordinator has ended a transaction of this producer")
	default:
		return r.Fail("append", core.Fenced, "stale producer epoch")
	}
	if !a.Lease.Authoritative(r.Base()) { // a newer leader may have what this one lacks
		return r.LeaseExpired(core.NoLeader)
	}
	return e
}

// deposed reports whether another node may have become the leader.
func (a *Appender) deposed(r *Replica) bool { return r.Def.NeedsLease() && a.Lease.Expired(r.Now()) }

// checkCapacity returns an error if the stream accepts no new batch now.
func (a *Appender) checkCapacity(r *Replica, m *core.Enter, h *record.Header) *core.Error {
	switch {
	case !fromOutbox(h) && a.deposed(r): // a client must look for the leader; an outbox can resend its batches
		return r.LeaseExpired(core.NotLeader)
	case r.Transfer != nil:
		return r.Fail("append", core.Unavailable, "leadership transfer in progress")
	}
	// Consumers need their stored offsets, which have no batch, and wait for the markers of transactions.
	hasMessages := m.Batch != nil && !h.Control()
	err := r.CheckAppend(hasMessages)
	if err == nil && hasMessages {
		err = r.CheckState(h.Producer)
	}
	if err != nil {
		return err
	}
	switch st := r.Log.Status(); {
	case !st.MinOK && !r.Raft && (m.Ack == core.AckCommit || r.TailIsFull()): // a Raft leader waits for its majority
		return &core.Error{Op: "append", Name: r.Name(), Kind: core.Refused, Epoch: r.Epoch}
	case m.Ack == core.AckCommit && st.FewZones:
		return r.tooFewZones("append")
	case r.Queue != nil && RefusesAtLimit(r.Def):
		return r.Delivery.CheckLimit(h.Count, a.limitedBytes(r, m, h))
	}
	return nil
}

func (r *Replica) tooFewZones(op string) *core.Error {
	return &core.Error{Op: op, Name: r.Name(), Kind: core.Refused, Epoch: r.Epoch,
		Detail: fmt.Sprintf("the in-sync replicas span fewer than %d zones", r.Def.Policy.MinZones)}
}

// RefusesAtLimit reports whether a stream is a queue that refuses the messages that exceed its limit. def may be nil.
func RefusesAtLimit(def *core.Stream) bool {
	return def != nil && def.Queue != nil && !def.Queue.DropHead && (def.Queue.LengthMax != 0 || def.Queue.BytesMax != 0)
}

func (a *Appender) limitedBytes(r *Replica, m *core.Enter, h *record.Header) int64 {
	if !RefusesAtLimit(r.Def) || r.Def.Queue.BytesMax == 0 {
		return 0
	}
	return queue.ValueBytes(&a.coder, h, m.Batch)
}

const trackOp = "access tracking"

// Track reads or updates the named producers and stored offsets of a stream, wherever it is led.
func (a *Appender) Track(req *core.TrackRequest, done func(core.Tracking, error)) {
	err := req.Validate()
	if err != nil {
		done(core.Tracking{}, err)
		return
	}
	call := &rpc.LeaderCall{Op: trackOp, Stream: req.Stream, Body: req, Until: a.Loop.Now.Mono + rpc.Timeout, Done: rpc.Decode(done, core.Tracking{})}
	call.Local = func() bool {
		r := a.replicas.Get(req.Stream)
		if r == nil || !r.Leads {
			return false
		}
		a.TrackLocal(req, func(t core.Tracking, err error) {
			a.RPC.Finish(call, &core.Response{Body: &t, Err: core.AsError(trackOp, err)})
		})
		return true
	}
	a.RPC.CallLeader(call)
}

// TrackLocal answers from the leader's whole log, once that is committed. The result thus includes the batches that
// were in flight when the request arrived.
func (a *Appender) TrackLocal(req *core.TrackRequest, done func(core.Tracking, error)) {
	r := a.replicas.Get(req.Stream)
	if req.Flush && r != nil && r.Leads {
		done(core.Tracking{}, r.flushLog().OrNil())
		return
	}
	if err := a.proposeTracking(r, req); err != nil {
		done(core.Tracking{}, err)
		return
	}
	result := r.Appended().Tracking(req.All, req.Name)
	switch zoned := req.Acknowledges && len(result.Producers) > 0; {
	case result.Empty() && req.Update.Empty(): // no uncommitted entry affects it
		done(result, nil)
	case zoned && r.Log.Status().FewZones:
		done(core.Tracking{}, r.tooFewZones(trackOp))
	default:
		r.WhenCommitted(local.CommitWait{Op: trackOp, Index: r.Log.Tail().Last(), Zoned: zoned, Timeout: rpc.Timeout,
			Done: func(err *core.Error) { done(result, err.OrNil()) }})
	}
}

// flushLog returns nil if the whole log is flushed. Otherwise, it starts a flush, and the request must be repeated.
func (r *Replica) flushLog() *core.Error {
	last := r.Log.Status().Last
	if r.Flush != core.FlushLazy || !r.NeedsFlush(last) {
		return nil
	}
	r.StartFlush(last)
	return r.Fail("flush", core.Unavailable, "the log is being flushed")
}

func (a *Appender) proposeTracking(r *Replica, req *core.TrackRequest) *core.Error {
	role := core.RoleOwn
	switch {
	case r == nil || !r.Leads:
		return a.Meta.NotLeader(trackOp, req.Stream)
	case r.Queue != nil:
		return r.Fail(trackOp, core.Invalid, "the stream is a queue")
	case !r.Steady() || r.Sealing || !a.Lease.Authoritative(r.Base()):
		return r.Fail(trackOp, core.Unavailable, "the leader is not ready")
	case req.Update.Empty():
		return nil
	case req.RoleRevision != 0:
		role = core.RoleFollowing
	}
	if err := r.CheckRole(trackOp, role, req.RoleRevision); err != nil {
		return err
	}
	entries, full := r.Appended().TrackingEntries(req, a.Meta.Version)
	if err := a.checkCapacity(r, &core.Enter{Ack: core.AckLeader}, &record.Header{}); err != nil && len(entries) > 0 {
		err.Op = trackOp
		if err.Kind == core.Full { // until the rejected write is stored, or another replica leads
			err.Kind = core.Unavailable
		}
		return err
	}
	return cmp.Or(core.AsError(trackOp, r.ProposeUrgent(entries)), full)
}
