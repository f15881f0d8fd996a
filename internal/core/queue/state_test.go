package queue

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

// storedMessage is the facts about one message.
type storedMessage struct {
	core.Record
	settled  bool
	returns  int32
	tracked  core.TrackedMessage
	reason   core.ForwardReason
	progress string
}

// factsModel is a replica that keeps a struct for each message. Counts, orders and progress only grow.
type factsModel struct {
	messages []storedMessage
	ceiling  core.Offset
	sessions map[core.Session]int64
	gone     [fates]int64
}

func (m *factsModel) randomBatch(r *rand.Rand) *core.Entry {
	base, records := core.Offset(len(m.messages)), make([]core.Record, 1+r.IntN(5))
	for i := range records {
		records[i] = core.Record{Value: make([]byte, oneOf(r, 3, 3, 8)), Priority: oneOf[uint8](r, 0, 0, 1, 255),
			HasPriority: chance(r, 12), Expires: oneOf[core.Stamp](r, 0, 0, 0, 5000), NotBefore: oneOf[core.Stamp](r, 0, 0, 0, 900)}
		m.messages = append(m.messages, storedMessage{Record: records[i]})
	}
	return batchOf(base, core.Stamp(1+r.IntN(3)), records...)
}

// randomFacts returns an entry with one change, which may also refer to settled messages. step must increase.
func (m *factsModel) randomFacts(r *rand.Rand, step int) *core.Entry {
	var f facts
	from := core.Offset(r.IntN(len(m.messages)))
	to := min(from+core.Offset(r.IntN(5)), core.Offset(len(m.messages)-1))
	change := func(*storedMessage) {}
	switch session := core.Session(-2 - r.IntN(2)); r.IntN(10) {
	case 0:
		f.ceiling, f.sessions = to+core.Offset(r.IntN(3)), []contribution{{session, r.Int64N(9)}}
		m.ceiling, m.sessions[session] = max(m.ceiling, f.ceiling), max(m.sessions[session], f.sessions[0].seq)
	case 1:
		f.over, f.delayed = []core.Session{session}, []delayed{{between(from, to), 950}}
		delete(m.sessions, session)
		change = func(x *storedMessage) { x.NotBefore = 950 }
	case 2:
		f.giveBack(from, to, int32(1+step/10))
		change = func(x *storedMessage) { x.returns = f.returned[0].count }
	case 3:
		to, f.tracked = from, []core.TrackedMessage{{Offset: from, Order: int64(step), Requeued: r.Int32N(3), Annotations: make([]byte, r.IntN(3))}}
		change = func(x *storedMessage) {
			old := x.tracked.Annotations
			if x.tracked = f.tracked[0]; len(x.tracked.Annotations) == 0 {
				x.tracked.Annotations = old
			}
		}
	case 4, 5:
		f.give(core.ForwardReason(1+r.IntN(4)), from, to)
		change = func(x *storedMessage) { x.reason = f.given[0].why }
	case 6, 7:
		progress := strings.Repeat("p", step)
		f.advance(from, to, progress)
		change = func(x *storedMessage) {
			if x.reason != 0 {
				x.progress = progress
			}
		}
	default:
		fate := Fate(1 + r.IntN(int(fates)-1))
		f.settle(fate, from, to)
		change = func(x *storedMessage) { *x, m.gone[fate] = storedMessage{settled: true}, m.gone[fate]+1 }
	}
	for o := from; o <= to; o++ {
		if !m.messages[o].settled {
			change(&m.messages[o])
		}
	}
	return entryOf(&f)
}

// runs calls add for each run of messages in a range that have the same value, other than 0.
func (m *factsModel) runs(in core.OffsetRange, value func(*storedMessage) int, add func(core.OffsetRange, int)) {
	end := min(in.To, core.Offset(len(m.messages)-1))
	for o := in.From; o <= end; o++ {
		from, v := o, value(&m.messages[o])
		for o < end && value(&m.messages[o+1]) == v {
			o++
		}
		if v != 0 {
			add(between(from, o), v)
		}
	}
}

// state describes the messages in a range.
func (m *factsModel) state(in core.OffsetRange) *core.QueueState {
	s := &core.QueueState{Known: core.Offset(len(m.messages)), Delivered: min(m.ceiling, core.Offset(len(m.messages)))}
	counted := func(list *[]core.CountedRange) func(core.OffsetRange, int) {
		return func(r core.OffsetRange, n int) {
			*list = append(*list, core.CountedRange{OffsetRange: r, Count: int32(n)})
		}
	}
	m.runs(in, func(x *storedMessage) int { return min(len(x.Value), 1) }, func(r core.OffsetRange, _ int) { s.Unsettled = append(s.Unsettled, r) })
	m.runs(in, func(x *storedMessage) int { return int(x.returns) }, counted(&s.Returned))
	m.runs(in, func(x *storedMessage) int { return int(x.reason) }, counted(&s.GivenUp))
	m.runs(in, func(x *storedMessage) int { return len(x.progress) }, func(r core.OffsetRange, _ int) {
		s.Progress = append(s.Progress, core.ForwardProgress{OffsetRange: r, Progress: []byte(m.messages[r.From].progress)})
	})
	m.runs(in, func(x *storedMessage) int { return int(x.tracked.Order) }, func(r core.OffsetRange, _ int) {
		s.Tracked = append(s.Tracked, m.messages[r.From].tracked)
	})
	return s
}

func (m *factsModel) compare(t *testing.T, q *Queue, some core.OffsetRange) {
	audit(t, q)
	var live, bytes, given, givenBytes int64
	version, oldest := stateVersion, len(m.messages)
	for i, x := range m.messages {
		o := core.Offset(i)
		if q.IsUnsettled(o) == x.settled || q.state.reason(o) != x.reason || !x.settled && (q.state.expires(o) != x.Expires ||
			q.state.table.get(notBeforeField, o) != int64(x.NotBefore) || q.state.size(o) != int64(len(x.Value)) ||
			uint8(q.state.priority(o)) != x.Priority || (q.state.priority(o) >= explicit) != x.HasPriority) {
			t.Fatalf("the facts about message %d differ from %+v", o, x)
		}
		if !x.settled {
			live, bytes, oldest = live+1, bytes+int64(len(x.Value)), min(oldest, i)
		}
		if x.reason != 0 {
			given, givenBytes = given+1, givenBytes+int64(len(x.Value))
		}
		if x.progress != "" {
			version = stateVersionProgress
		} else if x.HasPriority || x.tracked.Order != 0 {
			version = max(version, stateVersionTracked)
		}
	}
	equal(t, "state", q.State(), m.state(between(0, offsetMax)))
	equal(t, "info", q.Inspect(), core.QueueInfo{Ready: live - given, Bytes: bytes, Forwarding: given, ForwardingBytes: givenBytes})
	equal(t, "checkpoint version, oldest message, ceiling, sessions and fates",
		[]any{q.encodeLists()[0], q.Oldest(), q.Ceiling(), q.state.sessions, q.state.gone}, []any{version, oldest, m.ceiling, m.sessions, m.gone})
	part := m.state(some)
	equal(t, "forwards", q.Forwards(some.From, some.To), core.Forwards{GivenUp: part.GivenUp, Progress: part.Progress})
	var unsettled []core.OffsetRange
	q.EachUnsettled(some.From, some.To, func(from, to core.Offset) bool {
		unsettled = append(unsettled, between(from, to))
		return true
	})
	equal(t, "unsettled messages", unsettled, part.Unsettled)
	equal(t, "messages to keep", q.Reclaim(some.To), core.Reclaim{Below: some.To, Keep: m.state(between(0, some.To-1)).Unsettled})
}

func TestReplicasCheckpointsAndStandbysAgreeWithAModelOfTheFacts(t *testing.T) {
	set := withDefaults(core.QueueSettings{ForwardRetry: true})
	for seed := range uint64(20) {
		r, m := rand.New(rand.NewPCG(seed, 0)), factsModel{sessions: map[core.Session]int64{}}
		replica, standby := &driver{Queue: New(set), t: t}, &driver{Queue: New(set), t: t}
		older := replica.State()
		for step := 1; step <= 50; step++ {
			if step%8 == 1 {
				e := m.randomBatch(r)
				replica.apply(e)
				standby.apply(e)
			} else {
				replica.apply(m.randomFacts(r, step))
			}
			if chance(r, 2) {
				decoded, err := Decode(replica.checkpoint(r.IntN(2) == 1), set)
				equal(t, "error of Decode", err, nil)
				replica.Queue = decoded
			}
			from := core.Offset(r.IntN(len(m.messages)))
			if m.compare(t, replica.Queue, between(from, from+core.Offset(r.IntN(8)))); chance(r, 5) {
				state := replica.State()
				adoptState(t, standby.Queue, state)
				equal(t, "entries for known states", adoptState(t, standby.Queue, state)+adoptState(t, standby.Queue, older), 0)
				older = state
				equal(t, "state of the standby", withoutReasons(standby.State()), withoutReasons(replica.State()))
			}
		}
		replica.Lead(core.Now{Mono: 1, Wall: 920})
		audit(t, replica.Queue)
	}
}

// withoutReasons hides why messages were given up, because a standby keeps the first reason that it has received.
func withoutReasons(s *core.QueueState) []any {
	var all ranges
	for _, r := range s.GivenUp {
		all.add(r.From, r.To)
	}
	s.GivenUp = nil
	return []any{*s, all.all()}
}

func TestBatchesOfEveryKindBecomeMessages(t *testing.T) {
	const size = 10
	data := func() []byte {
		return batchOf(0, 1, slices.Repeat([]core.Record{{Value: make([]byte, size), Priority: 1}}, 4)...).Data
	}
	compressed, err := record.Recompress(data(), record.Gzip)
	equal(t, "error of Recompress", err, nil)
	compacted, err := record.Filter(data(), func(o core.Offset, _ *core.Record) bool { return o%2 == 0 })
	equal(t, "error of Filter", err, nil)
	corrupt, control := data(), data()
	body := len(corrupt) - record.HeaderSize
	corrupt[record.HeaderSize+body/2] = 0 // the length of the third record
	control[22] |= 1 << 5
	for name, c := range map[string]struct {
		data              []byte
		order             string // of delivery; a record that cannot be read has no priority
		bytes, valueBytes int
	}{
		"plain":      {data(), "10-13 0", 4 * size, 4 * size},
		"compacted":  {compacted, "10 12 0", 2 * size, 2 * size},
		"compressed": {compressed, "0 10-13", (len(compressed) - record.HeaderSize) / 4 * 4, len(compressed) - record.HeaderSize},
		"corrupt":    {corrupt, "10-11 0 12-13", 2*size + body/2, body},
		"control":    {control, "0", 0, 4 * size},
		"blank":      {record.Blank(4, 1), "0", 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, withDefaults(core.QueueSettings{Priorities: 1}), 1)
			d.apply(&core.Entry{Kind: core.EntryBatch, Base: 10, Count: 4, Data: c.data}) // the entry's base overrides the batch's
			equal(t, "bytes and next offset", []any{d.Inspect().Bytes, d.Next()}, []any{1 + c.bytes, 14})
			d.consume(1, -1)
			d.delivers(0, c.order)
			h, _ := record.Parse(c.data)
			equal(t, "result of ValueBytes", ValueBytes(new(record.Coder), &h, c.data), c.valueBytes)
		})
	}
}

func TestInvalidBatchesAreRefused(t *testing.T) {
	d := newDriver(t, plain, 2)
	for name, e := range map[string]*core.Entry{
		"overlapping": batchOf(1, 1, core.Record{}),
		"truncated":   {Kind: core.EntryBatch, Base: 2, Count: 1, Data: []byte{1}},
	} {
		if err := d.Apply(e); err == nil || d.Next() != 2 {
			t.Errorf("%s: got the error %v and the next offset %d", name, err, d.Next())
		}
	}
}

func TestEntryWithMessagesOfAnotherStreamSkipsKnownOnes(t *testing.T) {
	d := newDriver(t, plain, 2)
	for _, c := range []struct{ from, to, next, bytes core.Offset }{{0, 1, 2, 2}, {1, 2, 3, 12}, {5, 5, 6, 22}} {
		d.apply(entryOf(&facts{extended: []extended{{between(c.from, c.to), 10, 1}}}))
		d.advance(0)
		equal(t, "next offset and bytes", []any{d.Next(), d.Inspect().Bytes}, []any{c.next, c.bytes})
	}
	d.consume(1, -1)
	d.delivers(0, "0-2 5")
}

func TestFoundMessagesAreRedelivered(t *testing.T) {
	for want, wanted := range map[string]*core.Reclaim{
		"10-19":       nil,
		"10-11 13 19": {Below: 19, Keep: offsets("2-4 8-11 13")},
		"12 18-19":    {Below: 30, Keep: offsets("12 18-25 27")},
		"none":        {Below: 20},
	} {
		d := &driver{Queue: Found(10, 20, wanted, 600, 900), t: t}
		d.Set(withDefaults(core.QueueSettings{TTLMs: 150}))
		d.now = core.Now{Mono: 1, Wall: 1000}
		d.failOvers = 1 // the current format of checkpoints
		d.failOver(nil)
		equal(t, "next offset and ceiling", []any{d.Next(), d.Ceiling()}, "[20 20]")
		if d.advance(0); want != "none" {
			equal(t, "bytes", d.Inspect().Bytes, 600)
			d.wakesIn(50)
		}
		d.consume(1, -1)
		for _, l := range d.delivers(0, want) {
			equal(t, "redelivered", l.Again, true)
		}
	}
}

func TestStateIsTruncatedAtItsLimits(t *testing.T) {
	const most = core.QueueStateRangesMax
	for name, c := range map[string]struct {
		add    func(f *facts, o core.Offset)
		length func(*core.QueueState) int
		known  core.Offset // with one element too many
	}{
		"returned": {func(f *facts, o core.Offset) { f.giveBack(o, o, int32(1+o%2)) },
			func(s *core.QueueState) int { return len(s.Returned) }, most},
		"given up": {func(f *facts, o core.Offset) { f.give(core.ForwardReason(1+o%2), o, o) },
			func(s *core.QueueState) int { return len(s.GivenUp) }, most},
		"tracked": {func(f *facts, o core.Offset) { f.tracked = append(f.tracked, core.TrackedMessage{Offset: o, Order: 1}) },
			func(s *core.QueueState) int { return len(s.Tracked) }, most + 5},
	} {
		d, f := &driver{Queue: followerOf(most + 5), t: t}, new(facts)
		for o := range core.Offset(most) {
			c.add(f, o)
		}
		if d.apply(entryOf(f)); name == "returned" {
			equal(t, "end of a state at the limit", d.State().Known, most+5)
		}
		f = &facts{tracked: []core.TrackedMessage{{Offset: most, Order: 1}}}
		c.add(f, most)
		f.give(core.ForwardDeliveryLimit, most, most)
		f.advance(most, most, "a")
		d.apply(entryOf(f))
		s := d.State()
		equal(t, name, []any{c.length(s), s.Known, CheckState(s, s.Known) == nil}, []any{most, c.known, true})
	}
}

func TestProgressInAStateIsLimitedInSize(t *testing.T) {
	const size = core.QueueStateAnnotationsMax / 4
	d, f := &driver{Queue: followerOf(10), t: t}, new(facts)
	f.give(core.ForwardExpired, 0, 9)
	for _, o := range expand("0 2 4 6") {
		f.advance(o, o, strings.Repeat("a", size))
	}
	f.advance(8, 8, "a")
	d.apply(entryOf(f))
	equal(t, "ranges with progress", len(d.State().Progress), 4)
}

func TestStatesAreCheckedAtTheirLimits(t *testing.T) {
	type state = core.QueueState
	tracked := func(m core.TrackedMessage) state { return state{Tracked: []core.TrackedMessage{m}} }
	rules := func(all ...core.TTLRule) state { return state{TTLRules: all} }
	manyRules := make([]core.TTLRule, core.QueueStateRangesMax+1)
	for i := range manyRules {
		manyRules[i].From = core.Offset(i)
	}
	progress := func(to core.Offset) state {
		return state{Progress: []core.ForwardProgress{{OffsetRange: between(0, to)}}}
	}
	for name, validAndInvalid := range map[string][2]state{
		"unsettled":       {{Unsettled: offsets("0-3 4-8")}, {Unsettled: offsets("0-3 3-8")}},
		"end":             {{Unsettled: offsets("8")}, {Unsettled: offsets("9")}},
		"returned":        {{Returned: countedRange(0, 8, 1)}, {Returned: countedRange(-1, 8, 1)}},
		"given up":        {{GivenUp: countedRange(0, 8, 1)}, {GivenUp: countedRange(0, 9, 1)}},
		"lowest reason":   {{GivenUp: countedRange(0, 0, 1)}, {GivenUp: countedRange(0, 0, 0)}},
		"highest reason":  {{GivenUp: countedRange(0, 0, 5)}, {GivenUp: countedRange(0, 0, 6)}},
		"progress":        {progress(8), progress(9)},
		"tracked offset":  {tracked(core.TrackedMessage{Offset: 8, Order: 1}), tracked(core.TrackedMessage{Offset: 9, Order: 1})},
		"lowest order":    {tracked(core.TrackedMessage{Order: 1}), tracked(core.TrackedMessage{})},
		"highest order":   {tracked(core.TrackedMessage{Order: orderMax}), tracked(core.TrackedMessage{Order: orderMax + 1})},
		"requeues":        {tracked(core.TrackedMessage{Order: 1, Requeued: math.MaxInt32}), tracked(core.TrackedMessage{Order: 1, Requeued: -1})},
		"earliest retry":  {tracked(core.TrackedMessage{Order: 1}), tracked(core.TrackedMessage{Order: 1, NotBefore: -1})},
		"latest retry":    {tracked(core.TrackedMessage{Order: 1, NotBefore: 2 * stampMax}), tracked(core.TrackedMessage{Order: 1, NotBefore: 2*stampMax + 1})},
		"order of rules":  {rules(core.TTLRule{From: 3}, core.TTLRule{From: 4}), rules(core.TTLRule{From: 3}, core.TTLRule{From: 3})},
		"offset of rule":  {rules(core.TTLRule{From: orderMax}), rules(core.TTLRule{From: orderMax + 1})},
		"lowest TTL":      {rules(core.TTLRule{Ms: -1}), rules(core.TTLRule{Ms: -2})},
		"highest TTL":     {rules(core.TTLRule{Ms: 1<<noteBits - 2}), rules(core.TTLRule{Ms: 1<<noteBits - 1})},
		"number of rules": {rules(manyRules[1:]...), rules(manyRules...)},
		"annotations": {tracked(core.TrackedMessage{Order: 1, Annotations: make([]byte, core.AnnotationsMax)}),
			tracked(core.TrackedMessage{Order: 1, Annotations: make([]byte, core.AnnotationsMax+1)})},
	} {
		for i, want := range []core.Kind{core.OK, core.Invalid} {
			s := validAndInvalid[i]
			s.Known = 9
			equal(t, name, core.KindOf(CheckState(&s, 9).OrNil()), want)
		}
	}
	equal(t, "state beyond the end of the queue", core.KindOf(CheckState(&state{Known: 10}, 9).OrNil()), core.OutOfRange)
}

func TestTTLRulesAreAdoptedUpToTheEndOfTheQueue(t *testing.T) {
	q, rules := followerOf(10), []core.TTLRule{{From: 0, Ms: 5}, {From: 10, Ms: 6}, {From: 11, Ms: 7}}
	adoptState(t, q, &core.QueueState{TTLRules: rules})
	equal(t, "rules", q.TTLRules(), rules[:2])
	equal(t, "entries for later rules, or none", adoptState(t, q, &core.QueueState{TTLRules: rules[2:]})+adoptState(t, q, &core.QueueState{}), 0)
}
