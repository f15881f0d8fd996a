package timer_test

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/timer"
)

// call is an entry of the model: a list in the order in which the calls were added.
type call struct {
	id  int
	due int64
}

// takeDue removes the calls that are due from the model, and returns them.
func takeDue(model *[]call, now int64) []call {
	due := slices.DeleteFunc(slices.Clone(*model), func(c call) bool { return c.due > now })
	*model = slices.DeleteFunc(*model, func(c call) bool { return c.due <= now })
	return due
}

func byTime(a, b call) int { return cmp.Compare(a.due, b.due) }

func TestTimersRunByTimeAndThenInTheOrderOfAddition(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	var timers timer.Timers
	var model, got []call
	for now, id := int64(0), 0; now < 500; now += random.Int64N(4) {
		for range random.IntN(6) {
			c := call{id, now + random.Int64N(20)}
			id, model = id+1, append(model, c)
			timers.Add(core.Time(c.due), func() { got = append(got, c) })
		}
		if at, ok := timers.Next(); ok != (len(model) > 0) || ok && int64(at) != slices.MinFunc(model, byTime).due {
			t.Fatalf("at %d: Next returned %d and %v with the timers %v", now, at, ok, model)
		}
		got = nil
		timers.Run(core.Time(now))
		if want := slices.SortedStableFunc(slices.Values(takeDue(&model, now)), byTime); !slices.Equal(got, want) {
			t.Fatalf("at %d: ran %v, want %v", now, got, want)
		}
	}
}

func TestTimerThatIsAddedDuringARunWaitsForTheNextOne(t *testing.T) {
	var timers timer.Timers
	calls := 0
	timers.Add(5, func() { timers.Add(5, func() { calls++ }) })
	for want := range 2 {
		if timers.Run(5); calls != want {
			t.Errorf("got %d calls after run %d, want %d", calls, want+1, want)
		}
	}
	if at, ok := timers.Next(); ok {
		t.Errorf("a timer remains for %d", at)
	}
}

func TestSoonestRunsOnceAtTheEarliestRequestedTime(t *testing.T) {
	var timers timer.Timers
	var by, now core.Time
	var got []core.Time
	requests := map[core.Time][]core.Time{1: {5, 3, 4}, 4: {7, 9}}
	for now = 1; now < 10; now++ {
		for _, at := range requests[now] {
			timers.Soonest(&by, at, func() { got = append(got, now) })
		}
		timers.Run(now)
	}
	if want := []core.Time{3, 7}; !slices.Equal(got, want) {
		t.Errorf("ran at %v, want %v", got, want)
	}
	timers.Soonest(&by, 20, func() {})
	if allocations := testing.AllocsPerRun(10, func() { timers.Soonest(&by, 20, nil) }); allocations > 0 {
		t.Error("a request for the same time added another timer")
	}
}

func TestWaitsRunInTheOrderOfAdditionOnceTheirIndexIsReached(t *testing.T) {
	random := rand.New(rand.NewPCG(2, 2))
	var waits timer.Waits
	var model, got []call
	for index, id := int64(0), 0; index < 200; index += random.Int64N(4) {
		for range random.IntN(4) {
			c := call{id, index + random.Int64N(10)}
			id, model = id+1, append(model, c)
			waits.Add(core.Index(c.due), func() { got = append(got, c) })
		}
		got = nil
		waits.Reached(core.Index(index))
		if want := takeDue(&model, index); !slices.Equal(got, want) {
			t.Fatalf("at index %d: ran %v, want %v", index, got, want)
		}
	}
}
