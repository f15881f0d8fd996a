package ledger

import (
	"slices"
	"testing"

	"trine/internal/core"
)

var key = Key{"group", 9}

func seek(k Key, next core.Offset) []byte {
	s := Seek{Key: k, From: Anywhere, Next: next}
	return s.Encode()
}

func apply(t *testing.T, l *Ledger, e []byte) Outcome {
	t.Helper()
	out, ok := l.Apply(l.At(), e)
	if !ok {
		t.Fatalf("entry %x cannot be read", e)
	}
	return out
}

func TestWhoSawAnOlderStateIsRefused(t *testing.T) {
	l := New(0)
	first := Take{Key: key, ID: 1, From: -1, Next: 3, New: []core.Offset{0, 2}, At: 10, Until: 20}
	if out := apply(t, l, first.Encode()); !out.Taken || out.ID != 1 || out.Key != key {
		t.Errorf("the first was answered %+v", out)
	}
	for name, late := range map[string]Take{
		"who knows no queue":             {From: -1, Next: 3, New: []core.Offset{0}},
		"who takes what is taken":        {From: 0, Next: 3, New: []core.Offset{0}},
		"who takes what was passed over": {From: 3, Next: 4, New: []core.Offset{1}},
		"who takes beyond what he saw":   {From: 3, Next: 4, New: []core.Offset{4}},
		"who takes one twice":            {From: 3, Next: 5, New: []core.Offset{3, 3}},
		"who goes back":                  {From: 3, Next: 2},
		"who saw another holder":         {From: 3, Next: 3, Again: []Held{{0, 9}}},
		"who takes again what is gone":   {From: 3, Next: 3, Again: []Held{{1, 10}}},
		"who takes in the same moment":   {From: 3, Next: 3, Again: []Held{{0, 10}}, At: 10},
	} {
		late.Key, late.ID, late.At = key, 2, max(late.At, 30)
		if name == "who takes in the same moment" {
			late.At = 10
		}
		if out := apply(t, l, late.Encode()); out.Taken {
			t.Errorf("%s was not refused", name)
		}
	}
	if l.Next(key) != 3 || l.Live(key) != 2 || l.Low(key) != 0 {
		t.Errorf("the refused changed something: next %d, %d held, low %d", l.Next(key), l.Live(key),
			l.Low(key))
	}
}

func TestAnAttemptThatIsMadeAgainIsNotCounted(t *testing.T) {
	l := New(0)
	one := Take{Key: key, ID: 1, From: -1, Next: 1, New: []core.Offset{0}, At: 10, Until: 20, Attempt: "a"}
	apply(t, l, one.Encode())
	again := Take{Key: key, ID: 2, From: 1, Next: 1, Again: []Held{{0, 10}}, At: 12, Until: 30, Attempt: "a",
		Same: true}
	apply(t, l, again.Encode())
	if hs, _ := l.Held(key, 12, false, 9); len(hs) != 1 || hs[0].Count != 0 || l.Attempt(key) != "a" {
		t.Errorf("held %+v, attempt %q", hs, l.Attempt(key))
	}
	again.Again[0].At, again.At, again.Same, again.Attempt = 12, 40, false, "b"
	apply(t, l, again.Encode())
	if hs, _ := l.Held(key, 40, false, 9); hs[0].Count != 1 || l.Attempt(key) != "b" {
		t.Errorf("held %+v, attempt %q", hs, l.Attempt(key))
	}
}

func TestWhoHoldsLongerIsLeftAlone(t *testing.T) {
	l := New(0)
	two := Take{Key: key, ID: 1, From: -1, Next: 2, New: []core.Offset{0, 1}, At: 10, Until: 20}
	apply(t, l, two.Encode())
	e := Extend{Key: key, Held: Held{0, 10}, Now: 15, Until: 50}
	apply(t, l, e.Encode())
	hs, soonest := l.Held(key, 20, true, 9)
	if len(hs) != 1 || hs[0].Offset != 1 || soonest != 50 {
		t.Errorf("due at 20: %+v, the next at %d", hs, soonest)
	}
	apply(t, l, Settle(key, []Held{{0, 10}, {1, 10}})) // the first under its old name
	if l.Live(key) != 1 || l.Low(key) != 0 {
		t.Errorf("%d held, all settled below %d", l.Live(key), l.Low(key))
	}
	apply(t, l, Settle(key, []Held{{0, 15}}))
	if _, soonest := l.Held(key, 60, true, 9); l.Low(key) != 2 || soonest != 0 {
		t.Errorf("all settled below %d, the next at %d", l.Low(key), soonest)
	}
}

func TestAStreamThatLostItsEndIsReadAnew(t *testing.T) {
	l := New(0)
	all := Take{Key: key, ID: 1, From: -1, Next: 9, Epoch: 3, New: []core.Offset{2, 5, 8}, At: 10, Until: 20}
	apply(t, l, all.Encode())
	other := Seek{Key: key, From: 7, Next: 1}
	apply(t, l, other.Encode()) // of somebody who saw an older state
	if l.Next(key) != 9 || l.Epoch(key) != 3 {
		t.Fatalf("next %d, epoch %d", l.Next(key), l.Epoch(key))
	}
	back := Seek{Key: key, From: 9, Next: 5, Epoch: 2}
	apply(t, l, back.Encode())
	hs, _ := l.Held(key, 99, true, 9)
	if l.Next(key) != 5 || l.Epoch(key) != 2 || len(hs) != 1 || hs[0].Offset != 2 {
		t.Errorf("next %d, epoch %d, held %+v", l.Next(key), l.Epoch(key), hs)
	}
	new := Take{Key: key, ID: 2, From: 5, Next: 6, New: []core.Offset{5}, At: 30, Until: 40}
	if out := apply(t, l, new.Encode()); !out.Taken || l.Live(key) != 2 {
		t.Errorf("what stands there now cannot be taken: %+v", out)
	}
}

func TestGroupsAndStreamsAreForgotten(t *testing.T) {
	l := New(0)
	for _, k := range []Key{{"a", 1}, {"a", 2}, {"b", 1}, {"b", 2}} {
		apply(t, l, seek(k, 5))
	}
	apply(t, l, Forget(Key{Group: "a"}))
	apply(t, l, Forget(Key{Stream: 2}))
	if ks := l.Keys(); !slices.Equal(ks, []Key{{"b", 1}}) || l.Next(Key{"b", 1}) != 5 {
		t.Errorf("left are %v", ks)
	}
}

// A sum of many queues, one of them with more than a part can have.
func TestASumHasParts(t *testing.T) {
	l := New(0)
	big := Take{Key: key, ID: 1, From: -1, Next: 50000, At: 10, Until: 20}
	for o := range core.Offset(50000) {
		big.New = append(big.New, o)
	}
	apply(t, l, big.Encode())
	for i := range 3000 {
		apply(t, l, seek(Key{"a group of some name", core.StreamID(i + 1)}, 5))
	}
	sum := l.Sum(1)
	other := New(l.At())
	for i, e := range sum {
		if other.Whole() || len(e) > 2*sumBytes {
			t.Fatalf("part %d of %d has %d bytes; whole %v", i, len(sum), len(e), other.Whole())
		}
		apply(t, other, e)
	}
	if len(sum) < 4 || !other.Whole() || other.Live(key) != 50000 || len(other.Keys()) != 3001 {
		t.Errorf("%d parts gave %d held, %d queues", len(sum), other.Live(key), len(other.Keys()))
	}
}

func FuzzNoEntryEndsTheProcess(f *testing.F) {
	l := New(0)
	take := Take{Key: key, ID: 1, From: -1, Next: 3, New: []core.Offset{0, 2}, At: 10, Until: 20}
	extend := Extend{Key: key, Held: Held{0, 10}, Now: 15, Until: 50}
	for _, e := range [][]byte{take.Encode(), Settle(key, []Held{{0, 10}}), extend.Encode(), seek(key, 1),
		Forget(key)} {
		_, _ = l.Apply(l.At(), e)
		f.Add(e)
	}
	_, _ = l.Apply(l.At(), take.Encode())
	for _, e := range l.Sum(3) {
		f.Add(e)
	}
	f.Fuzz(func(t *testing.T, e []byte) {
		for _, start := range []core.Offset{0, 1} {
			l := New(start)
			_, _ = l.Apply(start, take.Encode())
			_, _ = l.Apply(start+1, e)
			_, _ = l.Apply(start+2, e)
			_, _ = l.Held(key, 100, true, 10)
			_ = l.Sum(1)
		}
	})
}
