package queue

import (
	"bytes"
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

func led(set core.QueueSettings) *Queue {
	q := New(set)
	q.Lead(core.Now{Mono: 1, Wall: 1})
	return q
}

var plain = core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}

func TestLargeDecisionIsSeveralEntries(t *testing.T) {
	q, other := led(plain), New(plain)
	var b record.Builder
	const n = 3 * rangesMax
	apply := func(e *core.Entry) {
		for _, x := range []*Queue{q, other} {
			if err := x.Apply(e); err != nil {
				t.Fatal(err)
			}
		}
	}
	for base := core.Offset(0); base < 2*n; base += 1024 {
		apply(batch(&b, 1024, 1, base, 1))
	}
	q.Attach(core.Consumer{Incarnation: 1, ID: 1}, 1, &core.Attach{Messages: -1, Bytes: 1 << 40}, nil)
	var out Effects
	turns := func() (proposals int) {
		for {
			q.Turn(core.Now{Mono: 1, Wall: 1}, &out)
			if out.Propose == nil {
				return proposals
			}
			proposals++
			left := out.WakeAt == 1
			apply(&core.Entry{Kind: core.EntryQueue, Data: out.Propose})
			if through := q.SettledThrough(core.SessionOf(1)); left && through != 0 {
				t.Fatalf("settled through %d, and not all is in the log", through)
			}
		}
	}
	turns()
	s := core.Settle{Consumer: 1}
	for o := core.Offset(0); o < 2*n; o += 2 {
		s.Verdicts = append(s.Verdicts, core.Verdict{From: o, To: o, Outcome: core.Accept})
	}
	q.Settle(core.SessionOf(1), 1, 1, []core.Settle{s})
	if got := turns(); got != 3 {
		t.Errorf("%d entries", got)
	}
	if live, _ := q.Live(); live != n || q.SettledThrough(core.SessionOf(1)) != 1 {
		t.Errorf("%d live, settled through %d", live, q.SettledThrough(core.SessionOf(1)))
	}
	if !bytes.Equal(q.encodeLists(), other.encodeLists()) {
		t.Error("the copies differ")
	}
}

// A leader that began before it had applied all of its predecessor's entries lends
// what they settle; when they come, it takes that back.
func TestEntryOfAnEarlierLeaderOverrides(t *testing.T) {
	var b record.Builder
	old, q := led(plain), New(plain)
	e := batch(&b, 3, 1, 0, 1)
	var out Effects
	apply := func(e *core.Entry, to ...*Queue) {
		for _, x := range to {
			if err := x.Apply(e); err != nil {
				t.Fatal(err)
			}
		}
	}
	apply(e, old, q)
	old.Attach(core.Consumer{Incarnation: 1, ID: 1}, 1, &core.Attach{Messages: 2}, nil)
	old.Turn(core.Now{Mono: 1, Wall: 1}, &out)
	apply(&core.Entry{Kind: core.EntryQueue, Data: out.Propose}, old, q)
	old.Turn(core.Now{Mono: 1, Wall: 1}, &out)
	old.Settle(core.SessionOf(1), 1, 1, []core.Settle{{Consumer: 1,
		Verdicts: []core.Verdict{{From: 0, To: 1, Outcome: core.Accept}}}})
	old.Turn(core.Now{Mono: 1, Wall: 1}, &out)
	late := &core.Entry{Kind: core.EntryQueue, Data: out.Propose}

	q.Lead(core.Now{Mono: 1, Wall: 1})
	q.Attach(core.Consumer{Incarnation: 2, ID: 1}, 2, &core.Attach{Messages: 1, Renew: true}, nil)
	q.Turn(core.Now{Mono: 1, Wall: 1}, &out)
	if len(out.Lends) != 1 || out.Lends[0].Offset != 0 {
		t.Fatalf("%+v", out.Lends)
	}
	apply(late, q)
	q.Turn(core.Now{Mono: 1, Wall: 1}, &out)
	if len(out.Lends) != 1 || out.Lends[0].Offset != 2 {
		t.Errorf("%+v", out.Lends)
	}
	if i := q.Inspect(); i.Lent != 1 || i.Ready != 0 {
		t.Errorf("%+v", i)
	}
}

// A run that is held dead is forgotten, and goes on: also where the leader writes down both
// in one entry.
func TestARunThatWasHeldDeadGoesOn(t *testing.T) {
	q, session := led(plain), core.SessionOf(1)
	var out Effects
	turn := func() {
		q.Turn(core.Now{Mono: 1, Wall: 1}, &out)
		if out.Propose == nil {
			return
		}
		if err := q.Apply(&core.Entry{Kind: core.EntryQueue, Data: out.Propose}); err != nil {
			t.Fatal(err)
		}
	}
	for seq := int64(1); seq <= 3; seq++ {
		q.Settle(session, seq, 1, nil)
		turn()
	}
	for _, apart := range []bool{true, false} {
		through := q.SettledThrough(session)
		q.Over(1)
		if apart {
			turn()
		}
		if q.Settle(session, through+1, 1, nil) {
			t.Error("a settlement is taken though those before it are not known to hold")
		}
		if q.Resume(session, through); !q.Settle(session, through+1, 1, nil) {
			t.Error("what follows on what the session knows to hold is not taken")
		}
		if turn(); q.SettledThrough(session) != through+1 {
			t.Errorf("it holds through %d of %d", q.SettledThrough(session), through+1)
		}
	}
}

// What was proposed and not appended is proposed again in the order in which it was decided.
func TestWhatWasLostTwiceKeepsItsOrder(t *testing.T) {
	q, session := led(plain), core.SessionOf(1)
	now := core.Now{Mono: 1, Wall: 1}
	var out Effects
	apply := func() {
		if err := q.Apply(&core.Entry{Kind: core.EntryQueue, Data: out.Propose}); err != nil {
			t.Fatal(err)
		}
	}
	q.Settle(session, 1, 1, nil)
	q.Turn(now, &out)
	apply()
	q.Over(1)
	q.Turn(now, &out)
	over := out.Propose != nil
	q.Resume(session, 1)
	q.Settle(session, 2, 1, nil)
	q.Turn(now, &out)
	if !over || out.Propose == nil {
		t.Fatal("two entries are to be proposed")
	}
	q.Lost()
	q.Lost()
	for range 3 {
		now.Mono += core.Second
		if q.Turn(now, &out); out.Propose != nil {
			apply()
		}
	}
	if n := q.SettledThrough(session); n != 2 {
		t.Errorf("what a run settled after it was held dead holds through %d, not 2", n)
	}
}

func TestEntriesOfTheFutureAreRefused(t *testing.T) {
	for name, data := range map[string][]byte{
		"nothing":           {},
		"version":           {2},
		"section":           {1, 99, 0},
		"length":            {1, tagCeiling, 200, 1},
		"fate":              {1, tagSettled, 1, byte(fates)},
		"why":               {1, tagGiven, 3, 0, 0, byte(reasons)},
		"offset below zero": {1, tagReturned, 3, 1, 0, 1},
	} {
		if err := New(plain).Apply(&core.Entry{Kind: core.EntryQueue, Data: data}); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
	skipped := []byte{1, tagSkip, 2, 7, 7, tagCeiling, 1, 9}
	q := New(plain)
	if err := q.Apply(&core.Entry{Kind: core.EntryQueue, Data: skipped}); err != nil || q.state.ceiling != 9 {
		t.Errorf("%v, ceiling %d", err, q.state.ceiling)
	}
}

func FuzzFacts(f *testing.F) {
	var x facts
	x.ceiling = 5000
	x.settle(Accepted, 1, 3)
	x.settle(Expired, 9, 9)
	x.give(core.ForwardRejected, 4, 4)
	x.giveBack(5, 6, 2)
	x.contribute(-7, 3)
	x.over = append(x.over, -9)
	x.extended = append(x.extended, extended{core.OffsetRange{From: 10, To: 20}, 100, 7})
	x.delayed = append(x.delayed, delayed{core.OffsetRange{From: 7, To: 7}, 99})
	f.Add(x.encode(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var x, y facts
		if x.parse(b) != nil {
			return
		}
		again := x.encode(nil)
		if err := y.parse(again); err != nil {
			t.Fatalf("what was read is written, and not read: %v", err)
		}
		if third := y.encode(nil); !bytes.Equal(again, third) {
			t.Fatalf("%x is read as %x", again, third)
		}
		for _, r := range x.extended {
			if r.To-r.From > fuzzMessagesMax {
				return
			}
		}
		q := New(plain)
		var rb record.Builder
		if err := q.Apply(batch(&rb, 30, 1, 0, 1)); err != nil {
			t.Fatal(err)
		}
		if err := q.Apply(&core.Entry{Kind: core.EntryQueue, Data: b}); err != nil {
			t.Fatal(err)
		}
	})
}

// fuzzMessagesMax excludes inputs that are valid, but describe a queue that needs much memory.
const fuzzMessagesMax = 1 << 20

func FuzzCheckpoint(f *testing.F) {
	q := New(plain)
	var b record.Builder
	for base := core.Offset(0); base < 30; base += 10 {
		if err := q.Apply(batch(&b, 10, int(base), base, core.Stamp(base))); err != nil {
			f.Fatal(err)
		}
	}
	var x facts
	x.settle(Accepted, 3, 5)
	x.give(core.ForwardRejected, 7, 8)
	x.giveBack(9, 12, 1)
	x.contribute(-5, 7)
	x.ceiling = 4096
	if err := q.Apply(&core.Entry{Kind: core.EntryQueue, Data: x.encode(nil)}); err != nil {
		f.Fatal(err)
	}
	f.Add(q.encodeLists())
	f.Add(sampleCheckpoint.bytes())
	f.Add(sampleBlocks(sampleRows))
	f.Fuzz(func(t *testing.T, b []byte) {
		header := newInput(b)
		version, next := header.Byte(), header.Uint()
		if next > fuzzMessagesMax {
			return
		}
		encode := (*Queue).encodeLists
		if version == stateVersionBlocks {
			encode = func(q *Queue) []byte { return q.Snapshot().Encode() }
		}
		q, err := Decode(b, plain)
		if err != nil {
			return
		}
		again := encode(q)
		other, err := Decode(again, plain)
		if err != nil {
			t.Fatalf("what was read is written, and not read: %v", err)
		}
		if !bytes.Equal(again, encode(other)) {
			t.Fatal("it is not read as it was written")
		}
		q.Lead(core.Now{Mono: 1, Wall: 1})
	})
}

func TestUnsettledMessagesAreToldInParts(t *testing.T) {
	q := New(core.QueueSettings{TTLMs: -1, DeliveryLimit: -1})
	q.extend(extended{OffsetRange: core.OffsetRange{From: 0, To: 9}, bytes: 10, stamp: 1})
	for _, o := range []core.Offset{2, 3, 6} {
		q.settle(0, o, o)
	}
	all, next := q.Unsettled(1, 10)
	if got := fmt.Sprint(all, next); got != "[{1 1} {4 5} {7 9}] 10" {
		t.Errorf("unsettled are %s", got)
	}
	some, next := q.Unsettled(0, 2)
	if got := fmt.Sprint(some, next); got != "[{0 1} {4 5}] 7" {
		t.Errorf("the first two parts are %s", got)
	}
}
