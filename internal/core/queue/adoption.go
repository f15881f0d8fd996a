package queue

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// State returns the facts that another cluster's queue needs in order to follow this one.
func (q *Queue) State() *core.QueueState { return q.stateWithin(core.QueueStateRangesMax) }

// State is like Queue.State, with another limit for the unsettled, returned and given-up ranges.
func (s *Snapshot) State(limit int) *core.QueueState {
	return (&Queue{state: s.state}).stateWithin(limit)
}

func (q *Queue) stateWithin(limit int) *core.QueueState {
	s, out := &q.state, &core.QueueState{}
	out.Unsettled, out.Known = q.Unsettled(0, limit)
	for o, count := range s.returns.all() {
		if n := len(out.Returned); n > 0 && out.Returned[n-1].To+1 == o && out.Returned[n-1].Count == count {
			out.Returned[n-1].To = o
		} else {
			out.Returned = append(out.Returned, core.CountedRange{OffsetRange: core.OffsetRange{From: o, To: o}, Count: count})
		}
	}
	out.GivenUp = s.givenUp(0, offsetMax)
	for _, list := range [][]core.CountedRange{out.Returned, out.GivenUp} {
		if len(list) > limit {
			out.Known = min(out.Known, list[limit].From)
		}
	}
	counted := func(r *core.CountedRange) *core.OffsetRange { return &r.OffsetRange }
	out.Unsettled = clip(out.Unsettled, out.Known, func(r *core.OffsetRange) *core.OffsetRange { return r })
	out.Returned, out.GivenUp = clip(out.Returned, out.Known, counted), clip(out.GivenUp, out.Known, counted)
	room := core.QueueStateAnnotationsMax
	for _, t := range s.tracked.from(0) {
		if room -= len(t.Annotations); room < 0 || t.Offset >= out.Known || len(out.Tracked) == core.QueueStateRangesMax {
			break
		}
		out.Tracked = append(out.Tracked, t)
	}
	out.Delivered, out.Progress = min(q.deliveredBelow(), s.next), s.progressIn(0, out.Known-1)
	out.TTLRules = q.TTLRules()
	return out
}

// Forwards returns the messages in a range that wait to be forwarded.
func (q *Queue) Forwards(from, to core.Offset) core.Forwards {
	return core.Forwards{GivenUp: q.state.givenUp(from, to), Progress: q.state.progressIn(from, to)}
}

func (s *state) givenUp(from, to core.Offset) (all []core.CountedRange) {
	for why := range s.given {
		for _, r := range s.given[why].list(from, to) {
			all = append(all, core.CountedRange{OffsetRange: r, Count: int32(why)})
		}
	}
	slices.SortFunc(all, func(a, b core.CountedRange) int { return cmp.Compare(a.From, b.From) })
	return all
}

// progressIn returns the progress of the messages in a range, within the limits of core.QueueState.
func (s *state) progressIn(from, to core.Offset) (all []core.ForwardProgress) {
	room := core.QueueStateAnnotationsMax
	for _, r := range s.progress.list() {
		if r.From, r.To = max(r.From, from), min(r.To, to); r.From > r.To {
			continue
		}
		if room -= len(r.progress.Value()); room < 0 || len(all) == core.QueueStateRangesMax {
			break
		}
		all = append(all, core.ForwardProgress{OffsetRange: r.OffsetRange, Progress: []byte(r.progress.Value())})
	}
	return all
}

// clip removes the offsets at and above end from ascending ranges.
func clip[T any](list []T, end core.Offset, offsets func(*T) *core.OffsetRange) []T {
	for n := len(list); n > 0; n-- {
		if r := offsets(&list[n-1]); r.From < end {
			r.To = min(r.To, end-1)
			return list[:n]
		}
	}
	return nil
}

// orderMax limits an adopted core.TrackedMessage.Order, so that later ones can still be encoded.
const orderMax = 1 << 60

// CheckState returns why a state cannot be adopted by a queue whose log ends at end, or nil.
func CheckState(s *core.QueueState, end core.Offset) *core.Error {
	const op = "adopt queue state"
	if s.Known > end {
		return core.Fail(op, core.OutOfRange, "the state covers the offsets below %d, but the queue ends at %d", s.Known, end)
	}
	valid, next := s.Known >= 0, core.Offset(0)
	check := func(r core.OffsetRange) {
		valid, next = valid && next <= r.From && r.From <= r.To && r.To < s.Known, r.To+1
	}
	for _, r := range s.Unsettled {
		check(r)
	}
	next = 0
	for _, r := range s.Returned {
		check(r.OffsetRange)
	}
	next = 0
	for _, r := range s.GivenUp {
		check(r.OffsetRange)
		valid = valid && r.Count > 0 && r.Count < int32(reasons)
	}
	next = 0
	for _, r := range s.Progress {
		check(r.OffsetRange)
	}
	next = 0
	for _, t := range s.Tracked {
		check(core.OffsetRange{From: t.Offset, To: t.Offset})
		if t.Order <= 0 || t.Order > orderMax || t.Requeued < 0 || t.NotBefore < 0 || t.NotBefore > 2*stampMax ||
			len(t.Annotations) > core.AnnotationsMax {
			return core.Fail(op, core.Invalid, "invalid state of the returned message at offset %d", t.Offset)
		}
	}
	if !validTTLRules(s.TTLRules) {
		return core.Fail(op, core.Invalid, "invalid TTL rules")
	}
	if !valid {
		return core.Fail(op, core.Invalid, "ranges must ascend, lie below offset %d and have a known reason", s.Known)
	}
	return nil
}

// Adopt returns the entries that make this queue's facts include a state that CheckState has accepted, or none if they
// already do. The queue must have no consumers, and the entries of an earlier call must have been applied.
func (q *Queue) Adopt(state *core.QueueState) []core.Entry {
	s, f := &q.state, new(facts)
	if delivered := min(state.Delivered, s.next); delivered > s.ceiling {
		f.ceiling = delivered
	}
	from := core.Offset(0)
	settleBelow := func(end core.Offset) {
		if from < end {
			f.settled[Accepted] = append(f.settled[Accepted], s.live.list(from, end-1)...)
		}
	}
	for _, r := range state.Unsettled {
		settleBelow(r.From)
		from = r.To + 1
	}
	settleBelow(state.Known)
	for _, r := range state.Returned {
		for _, live := range s.live.list(r.From, r.To) {
			for o := live.From; o <= live.To; o++ {
				if s.returns.get(o) < r.Count {
					f.giveBack(o, o, r.Count)
				}
			}
		}
	}
	for _, t := range state.Tracked {
		if s.live.has(t.Offset) && s.tracked.get(t.Offset).Order < t.Order {
			f.tracked = append(f.tracked, t)
		}
	}
	for _, r := range state.GivenUp {
		for _, part := range s.notGivenUp(r.OffsetRange) {
			f.give(core.ForwardReason(r.Count), part.From, part.To)
		}
	}
	for _, r := range state.Progress {
		for _, live := range s.live.list(r.From, r.To) {
			s.adoptProgress(f, live, string(r.Progress))
		}
	}
	q.adoptTTLRules(f, state.TTLRules)
	return f.entries()
}

// adoptProgress adds to f the messages in r that have made less progress. It takes one step for each run.
func (s *state) adoptProgress(f *facts, r core.OffsetRange, progress string) {
	for o := r.From; o <= r.To; {
		known, last := s.progress.run(o)
		if last = min(last, r.To); len(known) < len(progress) {
			f.advance(o, last, progress)
		}
		o = last + 1
	}
}

// notGivenUp returns the live messages in r that are not waiting to be forwarded.
func (s *state) notGivenUp(r core.OffsetRange) []core.OffsetRange {
	var open ranges
	for _, part := range s.live.list(r.From, r.To) {
		open.add(part.From, part.To)
	}
	for why := range s.given {
		for _, part := range s.given[why].list(r.From, r.To) {
			open.remove(part.From, part.To)
		}
	}
	return open.all()
}

// Redeliver returns the entries that mark every message below end as possibly delivered.
func (q *Queue) Redeliver(end core.Offset) []core.Entry { return (&facts{ceiling: end}).entries() }

// Suspend ends all attachments and makes the queue follow. It returns the attachments, and entries with the decisions
// that were not proposed yet, such as acknowledgments.
func (q *Queue) Suspend() ([]Ended, []core.Entry) {
	l := q.lead
	q.End(core.NotWritable)
	if q.Follow(); l == nil {
		return nil, nil
	}
	q.knowsDeliveries = true // no other replica can deliver before this one steps down
	l.finishBulk(q)
	l.revokeAll(&q.state, offsetMax)
	l.mergeLost()
	return l.ended, l.next.entries()
}

// entries encodes f as entries of a bounded size, and may modify it.
func (f *facts) entries() (all []core.Entry) {
	for f.count() > rangesMax {
		all = append(all, core.Entry{Kind: core.EntryQueue, Data: f.cut(rangesMax).encode(nil)})
	}
	if !f.empty() {
		all = append(all, core.Entry{Kind: core.EntryQueue, Data: f.encode(nil)})
	}
	return all
}
