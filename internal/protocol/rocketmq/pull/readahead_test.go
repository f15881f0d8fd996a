package pull

import (
	"sync/atomic"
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
	var b atomic.Int32
	a := readAhead{nodeEntries: &b}
	r, all := answer("one", "two")
	if due := a.put(10, 7, 32, r, all); due != 10+readAheadLifetime {
		t.Fatalf("due at %d", due)
	}
	for _, wrong := range []struct {
		stream core.StreamID
		from   core.Offset
		now    core.Time
	}{{8, 32, 11}, {7, 31, 11}, {7, 33, 11}, {7, 32, 10 + readAheadLifetime}} {
		if _, ok := a.take(wrong.now, wrong.stream, wrong.from); ok {
			t.Errorf("something was kept for %+v", wrong)
		}
	}
	got, ok := a.take(11, 7, 32)
	if !ok || got.Committed != 99 || len(got.Batches) != 2 || string(got.Batches[0]) != "one" {
		t.Fatalf("took %+v, %v", got, ok)
	}
	if _, ok := a.take(11, 7, 32); ok {
		t.Error("it was taken twice")
	}
	if a.put(12, 7, 64, r, nil) != 0 || b.Load() != 0 {
		t.Error("nothing was kept as something")
	}
}

func TestWhatNobodyComesForIsDropped(t *testing.T) {
	var b atomic.Int32
	a, other := readAhead{nodeEntries: &b}, readAhead{nodeEntries: &b}
	r, all := answer("one")
	if a.put(0, 1, 0, r, all) == 0 || a.put(5, 2, 0, r, all) != 0 {
		t.Fatal("there is one timer, from the first on")
	}
	if due := a.expire(readAheadLifetime); due != 5+readAheadLifetime || len(a.entries) != 1 {
		t.Fatalf("due at %d, %d left", due, len(a.entries))
	}
	if due := a.expire(5 + readAheadLifetime); due != 0 || b.Load() != 0 {
		t.Fatalf("due at %d, %d left", due, b.Load())
	}
	for i := range core.StreamID(readAheadEntriesMax) {
		a.put(0, i, 0, r, all)
	}
	if other.put(0, 1, 0, r, all); len(other.entries) != 0 {
		t.Error("a node keeps more than it may")
	}
	a.clear()
	if other.put(0, 1, 0, r, all); len(other.entries) != 1 {
		t.Error("a closed connection still keeps something")
	}
}

func TestALargeReadIsNotKept(t *testing.T) {
	var b atomic.Int32
	a := readAhead{nodeEntries: &b}
	r, all := answer("one", "two")
	r.Batches = [][]byte{make([]byte, readAheadBytesMax), all[0]} // the rest keeps alive what was read with it
	if a.put(0, 1, 0, r, all[:1]); len(a.entries) != 0 {
		t.Error("a node keeps more than it may")
	}
}
