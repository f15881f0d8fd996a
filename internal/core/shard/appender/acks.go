package appender

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/step"
	"trine/internal/core/shard/storage"
)

func (a *Appender) refuse(o origin, err *core.Error) { a.respond(&o, core.Appended{}, err) }

func (a *Appender) respond(o *origin, result core.Appended, err *core.Error) {
	switch {
	case o.deadline != 0:
		o.to.Appended(0, result, err.OrNil())
	case o.to != nil:
		a.Loop.Out.Answers = append(a.Loop.Out.Answers, step.Answer{Appender: o.to, Token: o.token, Appended: result, Err: err.OrNil()})
	case o.peer.Node != 0:
		a.RPC.Respond(o.peer, &core.Entered{Appended: result}, err)
	}
}

func (a *Appender) await(r *Replica, x *ack) {
	r.ExpectAck(x.index, x.level, x.patient)
	t, delayed := r.throttle, false
	if t != nil && t.delayMax != 0 {
		x.position, x.delayEnd = t.written, r.Now()+min(t.delayMax, (min(x.until, cmp.Or(x.deadline, x.until))-r.Now())/2)
		delayed = x.position > t.allowed
	}
	x.awaitsCommit = x.level != core.AckCommit && r.TailIsFull()
	if x.level == core.AckNone && !delayed && !x.awaitsCommit {
		a.respond(&x.origin, x.result, nil)
	} else {
		r.acks = append(r.acks, *x)
	}
	r.Mark()
}

// Acknowledge answers the batches that are as durable as their producers have requested.
func (a *Appender) Acknowledge(r *Replica) {
	if len(r.acks) == 0 {
		return
	}
	st, policy := r.Log.Status(), &r.Def.Policy
	// What only the leader has is lost if it is cut off, so it stops acknowledging that as soon as it seems to be.
	trusted := r.Raft || a.Lease.Authoritative(r.Base()) && (!a.Peers.Isolated || !r.Def.NeedsLease())
	keep, committed, allowed := r.acks[:0], r.Committed(), a.allowedPosition(r)
	// The batches are in the order of their indexes, so those that cannot be durable yet need no visit.
	last, n := max(committed, min(st.Persisted, r.AckedEarly)), 0
	for ; n < len(r.acks) && r.acks[n].index <= last; n++ {
		x := &r.acks[n]
		if x.awaitsFlush && r.NeedsFlush(x.index) {
			r.StartFlush(x.index)
			break // an outbox expects its acknowledgments in order
		}
		durable := x.index <= committed && (policy.MinZones == 0 || x.level != core.AckCommit || x.index <= st.Zoned)
		if x.level == core.AckLeader && !r.Raft {
			durable = x.index <= st.Persisted && (durable || !x.awaitsCommit)
		}
		leaderOnly := x.level == core.AckLeader || policy.Commit == core.CommitLeader
		switch t := r.Transfer; {
		case !durable || x.position > allowed:
		case leaderOnly && t != nil && t.Proposed && x.index > t.Through: // the successor may take over without it
		case leaderOnly && !trusted:
			r.AwaitLease()
		default:
			if x.level == core.AckLeader {
				r.AckAlone(x.index)
			}
			x.result.InSync = st.InSync
			a.respond(&x.origin, x.result, nil)
			continue
		}
		keep = append(keep, *x)
	}
	if answered := n - len(keep); answered < (len(r.acks)-n)/8 { // moving a long list for each commit would take quadratic time
		copy(r.acks[answered:], keep)
		clear(r.acks[:answered])
		r.acks = r.acks[answered:]
	} else {
		r.acks = slices.Delete(r.acks, len(keep), n)
	}
}

// Expire fails the batches that have waited too long.
func (a *Appender) Expire(r *Replica) {
	r.acks = slices.DeleteFunc(r.acks, func(x ack) bool {
		expired := x.until <= r.Now() && x.deadline == 0
		if expired {
			a.refuse(x.origin, r.Fail("append", core.Unknown, "replication timed out"))
		}
		return expired
	})
}

// Waiting reports whether any batch has not been acknowledged.
func (r *Replica) Waiting() bool { return len(r.acks) > 0 }

// Shrink frees memory that an idle replica does not need. It must not be waiting.
func (r *Replica) Shrink() { r.acks = nil }

// StepDown fails the unacknowledged batches of a replica that no longer leads.
func (a *Appender) StepDown(r *Replica) {
	acks := r.acks
	r.acks, r.throttle, r.gaps = nil, nil, nil
	r.demand = flushDemand{}
	for i := range acks {
		a.refuse(acks[i].origin, r.LeadershipLost("append"))
	}
}

const (
	throttleTick = 20 * core.Millisecond // between two examinations of delayed acknowledgments
	// provisionalLimit is how long a new leader applies the local retention as its limit, until it gets the real one.
	provisionalLimit = 2 * core.Second
)

// throttle is the state of a core.WriteLimit. Positions count the bytes that were appended since its creation.
type throttle struct {
	written  float64 // the position of the log's end
	allowed  float64 // appends up to this position may be acknowledged
	rate     int64
	delayMax core.Time // 0 if writes are unlimited
	advanced core.Time // when the rate was last added to allowed
	expires  core.Time // of a provisional limit, or 0
	ticking  bool
	delayed  bool // an acknowledgment has waited since the last limit arrived
}

// advance applies the rate. Time in which nothing waits earns no allowance.
func (t *throttle) advance(now core.Time) {
	if t.expires != 0 && now >= t.expires {
		t.delayMax = 0
	}
	if t.allowed < t.written {
		t.allowed = min(t.written, t.allowed+float64(t.rate)*float64(now-t.advanced)/float64(core.Second))
	}
	t.advanced = now
}

// Limit replaces the limit of a stream that this node leads. It reports whether the previous one delayed a batch.
func (a *Appender) Limit(l *core.WriteLimit) (delayed bool) {
	r := a.replicas.Get(l.Stream)
	if r == nil || !r.Leads {
		return false
	}
	t := cmp.Or(r.throttle, &throttle{})
	t.advance(r.Now())
	t.allowed = max(min(t.allowed, t.written), t.written+float64(l.Burst))
	r.throttle, t.rate, t.delayMax, t.expires = t, l.Rate, l.DelayMax, 0
	delayed, t.delayed = t.delayed, false
	return delayed
}

func (r *Replica) charge(bytes int) {
	if tier := &r.Def.Keep.Tier; r.throttle == nil && tier.Upload && tier.LocalBytes != 0 {
		r.throttle = &throttle{allowed: float64(max(tier.LocalBytes, 2*storage.TieredSegmentMin)), delayMax: provisionalLimit,
			expires: r.Now() + provisionalLimit}
	}
	if t := r.throttle; t != nil {
		t.advance(r.Now())
		t.written += float64(bytes)
	}
}

// allowedPosition returns the position up to which batches may be acknowledged now, and schedules the next attempt.
func (a *Appender) allowedPosition(r *Replica) float64 {
	t := r.throttle
	if t == nil {
		return 0
	}
	// The end of the leadership would turn a delayed acknowledgment into an error.
	t.advance(r.Now())
	if t.delayMax == 0 || r.Transfer != nil || r.Sealing {
		t.allowed = max(t.allowed, t.written)
	}
	for i := range r.acks {
		if x := &r.acks[i]; r.Now() >= x.delayEnd {
			t.allowed = max(t.allowed, x.position)
		}
	}
	t.delayed = t.delayed || t.allowed < t.written
	if t.allowed < t.written && !t.ticking {
		t.ticking = true
		a.Loop.After(throttleTick, func() {
			t.ticking = false
			r.Mark()
		})
	}
	return t.allowed
}
