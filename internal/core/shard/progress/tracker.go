package progress

import (
	"cmp"
	"container/list"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
)

// flushTimeout is how long a report waits for entries that a queue has applied early.
const flushTimeout = 500 * core.Millisecond

// Replica is a replica with the state of this package.
type Replica struct {
	*local.Replica
	entry *entry // nil: not tracked
}

// entry is a stream's place in the order of changes.
type entry struct {
	id      core.StreamID
	element *list.Element // nil once the stream is deleted
	changed uint64
	state   state
}

// state is compared to detect a change.
type state struct {
	epoch   core.Epoch
	applied core.Index
	start   core.Offset
	steady  bool
}

type leaseState struct {
	number         uint64
	valid, current bool
}

type report struct {
	core.ProgressReport
	done        func(core.ProgressReport)
	until       core.Time
	uncommitted []uncommitted
	computing   bool // see completeFencedQueues
}

type uncommitted struct {
	r     *Replica
	index core.Index
	at    int // in Streams
}

// Tracker tracks the streams of one node.
type Tracker struct {
	env.Env
	Replicas local.Table[Replica]
	entries  map[core.StreamID]*entry // nil until the first report
	order    list.List                // of *entry
	cursor   uint64                   // counts the changes
	lease    leaseState               // at the last report
	waiting  []*report
}

// Tracks reports whether Track must be called for a replica.
func (t *Tracker) Tracks(r *Replica) bool { return t.entries != nil && r.Leads && r.Def != nil }

// Track records whether a replica has changed in a way that a report would show.
func (t *Tracker) Track(r *Replica) {
	if !t.Tracks(r) {
		return
	}
	now := state{r.Epoch, r.Applied, r.FirstOffset(), r.Steady()}
	if r.entry != nil && r.entry.state == now {
		return
	}
	if r.entry = cmp.Or(r.entry, t.entries[r.ID]); r.entry == nil {
		r.entry = &entry{id: r.ID}
		r.entry.element, t.entries[r.ID] = t.order.PushBack(r.entry), r.entry
	}
	r.entry.state = now
	t.Touch(r)
}

// Touch includes a tracked replica in the next report.
func (t *Tracker) Touch(r *Replica) { t.touch(r.entry) }

func (t *Tracker) touch(e *entry) {
	if e != nil && e.element != nil {
		t.cursor++
		e.changed = t.cursor
		t.order.MoveToBack(e.element)
	}
}

// Forget removes a deleted stream.
func (t *Tracker) Forget(id core.StreamID) {
	if e := t.entries[id]; e != nil {
		t.order.Remove(e.element)
		e.element = nil
		delete(t.entries, id)
	}
}

// Report prepares a report of the changes after a cursor. Flush delivers it.
func (t *Tracker) Report(since uint64, done func(core.ProgressReport)) {
	now := t.Loop.Now.Mono
	if lease := (leaseState{t.Lease.Number(), t.Lease.Valid(now), t.Lease.Current(now)}); t.entries == nil || lease != t.lease {
		if t.lease = lease; t.entries == nil {
			t.entries, t.cursor = map[core.StreamID]*entry{}, 1
		}
		for r := range t.Replicas.All() {
			t.Track(r)
			t.Touch(r)
		}
	}
	var changed []*entry
	for at := t.order.Back(); at != nil && at.Value.(*entry).changed > since; at = at.Prev() {
		changed = append(changed, at.Value.(*entry))
	}
	slices.SortFunc(changed, func(a, b *entry) int { return cmp.Compare(a.id, b.id) })
	x := &report{ProgressReport: core.ProgressReport{Cursor: t.cursor}, done: done, until: now + flushTimeout}
	for _, e := range changed {
		p := core.Progress{Stream: e.id}
		switch r := t.Replicas.Get(e.id); {
		case r != nil && r.Steady() && t.Lease.Authoritative(r.Replica):
			if p = r.describe(); r.Committed() < r.Applied {
				x.uncommitted = append(x.uncommitted, uncommitted{r, r.Applied, len(x.Streams)})
			}
		case r != nil && r.Steady():
			t.touch(e) // no event tells when its leadership is confirmed
		case since == 0 && (r == nil || !r.Leads):
			continue
		}
		x.Streams = append(x.Streams, p)
	}
	t.completeFencedQueues(x)
	t.waiting = append(t.waiting, x)
}

func (r *Replica) describe() core.Progress {
	p := core.Progress{Stream: r.ID, Leads: true, Epoch: r.Epoch, LastEpoch: r.AppliedEpoch, Start: r.FirstOffset(), Committed: r.Next,
		Stable: max(r.Start, r.Memory.Stable(r.Next)), Tracking: r.Memory.AllTracking()}
	if new(r.Memory.Roles()).Describe(r.Def, &p); r.Queue != nil {
		p.Queue = r.Queue.State()
	}
	return p
}

// Waiting reports whether Flush has reports to deliver.
func (t *Tracker) Waiting() bool { return len(t.waiting) > 0 }

// Flush delivers the reports that describe only committed entries. A stream whose entries were not committed in time is
// reported as not led, and is part of the next report.
func (t *Tracker) Flush() {
	t.waiting = slices.DeleteFunc(t.waiting, func(x *report) bool {
		x.uncommitted = slices.DeleteFunc(x.uncommitted, func(u uncommitted) bool {
			p := &x.Streams[u.at]
			if committed := u.r.Committed() >= u.index; u.r.Leads && u.r.Epoch == p.Epoch && (committed || t.Loop.Now.Mono < x.until) {
				return committed
			}
			*p = core.Progress{Stream: p.Stream}
			t.Touch(u.r)
			return true
		})
		ready := len(x.uncommitted) == 0 && !x.computing
		if ready {
			t.Loop.Answer(func() { x.done(x.ProgressReport) })
		}
		return ready
	})
}
