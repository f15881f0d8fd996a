package rocketmq

import (
	"testing"

	"trine/internal/core"
)

func answer(batches ...string) (r core.ReadAnswer, all [][]byte) {
	for _, b := range batches {
		all = append(all, []byte(b))
	}
	return core.ReadAnswer{Committed: 99}, all
}

func TestTheRestOfAReadAnswersTheNextPull(t *testing.T) {
	var b readAheadBudget
	a := readAhead{Budget: &b}
	r, all := answer("one", "two")
	if due := a.Put(10, 7, 32, r, all); due != 10+keep {
		t.Fatalf("due at %d", due)
	}
	for _, wrong := range []struct {
		stream core.StreamID
		from   core.Offset
		now    core.Time
	}{{8, 32, 11}, {7, 31, 11}, {7, 33, 11}, {7, 32, 10 + keep}} {
		if _, ok := a.Take(wrong.now, wrong.stream, wrong.from); ok {
			t.Errorf("something was kept for %+v", wrong)
		}
	}
	got, ok := a.Take(11, 7, 32)
	if !ok || got.Committed != 99 || len(got.Batches) != 2 || string(got.Batches[0]) != "one" {
		t.Fatalf("took %+v, %v", got, ok)
	}
	if _, ok := a.Take(11, 7, 32); ok {
		t.Error("it was taken twice")
	}
	if a.Put(12, 7, 64, r, nil) != 0 || b.rests.Load() != 0 {
		t.Error("nothing was kept as something")
	}
}

func TestWhatNobodyComesForIsDropped(t *testing.T) {
	var b readAheadBudget
	a, other := readAhead{Budget: &b}, readAhead{Budget: &b}
	r, all := answer("one")
	if a.Put(0, 1, 0, r, all) == 0 || a.Put(5, 2, 0, r, all) != 0 {
		t.Fatal("there is one timer, from the first on")
	}
	if due := a.Expire(keep); due != 5+keep || len(a.rests) != 1 {
		t.Fatalf("due at %d, %d left", due, len(a.rests))
	}
	if due := a.Expire(5 + keep); due != 0 || b.rests.Load() != 0 {
		t.Fatalf("due at %d, %d left", due, b.rests.Load())
	}
	for i := range core.StreamID(restsMax) {
		a.Put(0, i, 0, r, all)
	}
	if other.Put(0, 1, 0, r, all); len(other.rests) != 0 {
		t.Error("a node keeps more than it may")
	}
	a.Close()
	if other.Put(0, 1, 0, r, all); len(other.rests) != 1 {
		t.Error("a closed connection still keeps something")
	}
}

func TestALargeReadIsNotKept(t *testing.T) {
	var b readAheadBudget
	a := readAhead{Budget: &b}
	r, all := answer("one", "two")
	r.Batches = [][]byte{make([]byte, restBytesMax), all[0]} // the rest keeps alive what was read with it
	if a.Put(0, 1, 0, r, all[:1]); len(a.rests) != 0 {
		t.Error("a node keeps more than it may")
	}
}
