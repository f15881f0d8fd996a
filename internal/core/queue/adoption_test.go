package queue

import (
	"reflect"
	"testing"

	"trine/internal/core"
)

// followerOf returns a queue that follows, with messages at the offsets below end.
func followerOf(end core.Offset) *Queue {
	q := New(core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, ForwardTo: []byte("x")})
	q.extend(extended{OffsetRange: core.OffsetRange{To: end - 1}})
	return q
}

func adoptState(t *testing.T, q *Queue, s *core.QueueState) (entries int) {
	t.Helper()
	if err := CheckState(s, q.Next()); err != nil {
		t.Fatal(err)
	}
	for _, e := range q.Adopt(s) {
		if err := q.Apply(&e); err != nil {
			t.Fatal(err)
		}
		entries++
	}
	return entries
}

func countedRange(from, to core.Offset, count int32) []core.CountedRange {
	return []core.CountedRange{{OffsetRange: core.OffsetRange{From: from, To: to}, Count: count}}
}

func TestAdoptionsCanBeRepeatedAndReordered(t *testing.T) {
	older := &core.QueueState{Known: 8, Delivered: 4, Unsettled: []core.OffsetRange{{From: 1, To: 7}}, Returned: countedRange(1, 3, 1)}
	newer := &core.QueueState{Known: 10, Delivered: 9, Unsettled: []core.OffsetRange{{From: 2, To: 3}, {From: 6, To: 9}},
		Returned: countedRange(2, 3, 2), GivenUp: countedRange(6, 7, int32(core.ForwardExpired))}
	for _, order := range [][]*core.QueueState{{older, newer}, {newer, older}} {
		q := followerOf(10)
		for _, s := range order {
			adoptState(t, q, s)
		}
		if got := q.State(); !reflect.DeepEqual(got, newer) || adoptState(t, q, older)+adoptState(t, q, newer) > 0 {
			t.Errorf("got %+v, want %+v and no further entries", got, newer)
		}
	}
}

func TestAdoptedTTLRulesReplaceEarlierOnes(t *testing.T) {
	for _, leads := range []bool{false, true} { // a queue leads while it is restored
		q := followerOf(10)
		if leads {
			q.Lead(core.Now{})
		}
		for _, rules := range [][]core.TTLRule{{{From: 0, Ms: 500}, {From: 4, Ms: 9000}}, {{From: 4, Ms: 1000}, {From: 7, Ms: -1}}} {
			state := &core.QueueState{Known: 10, Unsettled: []core.OffsetRange{{To: 9}}, TTLRules: rules}
			if adoptState(t, q, state); !reflect.DeepEqual(q.TTLRules(), rules) || adoptState(t, q, state) > 0 {
				t.Errorf("got %v, want %v and no further entries", q.TTLRules(), rules)
			}
		}
		if !leads {
			q.Lead(core.Now{})
		}
		if got := []int64{q.lead.ttl(0), q.lead.ttl(6), q.lead.ttl(7)}; !reflect.DeepEqual(got, []int64{1000, 1000, -1}) {
			t.Errorf("leads %t: got the TTLs %v, want 1000, 1000 and -1", leads, got)
		}
	}
}

func TestFragmentedStateIsTruncated(t *testing.T) {
	const ranges = core.QueueStateRangesMax + 10
	all := &core.QueueState{Known: 2 * ranges}
	for o := range core.Offset(ranges) {
		all.Unsettled = append(all.Unsettled, core.OffsetRange{From: 2 * o, To: 2 * o})
	}
	all.Returned = countedRange(2*ranges-2, 2*ranges-2, 1)
	q := followerOf(all.Known)
	if entries := adoptState(t, q, all); entries < 2 {
		t.Errorf("%d entries for %d ranges", entries, ranges)
	}
	if s := q.State(); s.Known != 2*core.QueueStateRangesMax || CheckState(s, q.Next()) != nil {
		t.Errorf("known below %d: %v", s.Known, CheckState(s, q.Next()))
	}
}

func TestMalformedStatesAreRefused(t *testing.T) {
	for name, s := range map[string]core.QueueState{
		"negative end":   {Known: -1},
		"reversed":       {Known: 9, Unsettled: []core.OffsetRange{{From: 5, To: 2}}},
		"overlapping":    {Known: 9, Unsettled: []core.OffsetRange{{From: 1, To: 4}, {From: 4, To: 6}}},
		"beyond the end": {Known: 9, Returned: countedRange(1, 1<<62, 1)},
		"unordered TTLs": {Known: 9, TTLRules: []core.TTLRule{{From: 3}, {From: 3}}},
		"overlong TTL":   {Known: 9, TTLRules: []core.TTLRule{{Ms: 1 << 50}}},
		"unknown reason": {Known: 9, GivenUp: countedRange(1, 1, 9)},
	} {
		if err := CheckState(&s, 10); core.KindOf(err.OrNil()) != core.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestForwardToAFencedTargetIsRetried(t *testing.T) {
	q := followerOf(1)
	adoptState(t, q, &core.QueueState{Known: 1, Unsettled: []core.OffsetRange{{}}, GivenUp: countedRange(0, 0, int32(core.ForwardRejected))})
	q.Lead(core.Now{Mono: 1})
	var out Effects
	forwards := 0
	for now := range core.Time(4) {
		q.Turn(core.Now{Mono: 1 + now*core.Minute}, &out)
		for _, f := range out.Forwards {
			forwards++
			q.Forwarded(f.Offset, &core.Error{Kind: core.NotWritable})
		}
	}
	if forwards != 2 {
		t.Errorf("%d attempts, want 2", forwards)
	}
}

func TestLeaderRedeliversAdoptedDeliveries(t *testing.T) {
	q := followerOf(10)
	q.Lead(core.Now{})
	adoptState(t, q, &core.QueueState{Known: 10, Delivered: 7, Unsettled: []core.OffsetRange{{To: 9}}})
	if got := q.leader().under; got != 7 {
		t.Errorf("the messages below offset %d count as redelivered, want 7", got)
	}
}
