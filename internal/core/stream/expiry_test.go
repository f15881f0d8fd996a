package stream

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

const idleMs = 1000

// expire checks for idle producers as a leader does, and reports whether that appended an entry.
func (l *log) expire(now core.Now) bool {
	entries := l.m.ExpiryEntries(now, idleMs)
	for _, e := range entries {
		l.index++
		e.Index, e.Base = l.index, l.next
		l.m.Append(&e)
	}
	return len(entries) > 0
}

func (l *log) producerIDs() (ids []int64) {
	for p := range l.m.producers.all() {
		ids = append(ids, p.id)
	}
	return ids
}

func TestProducersExpireByTheClusterTime(t *testing.T) {
	const session, past, future, inTransaction, active = -2, 1, 2, 3, 4
	at := func(wall core.Stamp) core.Now { return core.Now{Wall: wall} }
	all := []int64{session, past, future, inTransaction, active}
	for _, restarts := range []bool{false, true} {
		l := &log{m: NewMemory()}
		for _, id := range all {
			l.append(1, batch(id, 0, 0, 1, id == inTransaction, map[int64]core.Stamp{future: 1 << 50}[id]))
		}
		for _, step := range []struct {
			name    string
			write   []byte
			now     core.Now
			appends bool
			want    []int64
		}{
			{"unknown time", nil, core.Now{Wall: 1, Clock: &core.Clock{Doubt: core.ClockUnknown}}, false, all},
			{"first check", nil, at(5000), true, all},
			{"too early", nil, at(5999), false, all},
			{"forward step", nil, at(5999).Stepped(1 << 30), false, all},
			{"disputed time", nil, core.Now{Wall: 9000, Clock: &core.Clock{Doubt: core.ClockDisputed}}, false, all},
			{"due", batch(active, 0, 1, 1, false, 0), at(6000), true, []int64{session, inTransaction, active}},
			{"backward step", nil, at(2000), true, []int64{session, inTransaction, active}},
			{"due after the step", nil, at(3000), true, []int64{session, inTransaction}},
			{"open transaction", batch(session, 0, 1, 1, false, 0), at(8000), false, []int64{session, inTransaction}},
			{"commit", record.NewMarker(record.Commit, inTransaction, 0, 0, 0), at(8000), true, []int64{session, inTransaction}},
			{"due after the commit", nil, at(9000), true, []int64{session}},
		} {
			l.append(1, step.write)
			if restarts {
				l.m = restored(t, l.m)
			}
			appended := l.expire(step.now)
			if got := l.producerIDs(); appended != step.appends || !slices.Equal(got, step.want) {
				t.Fatalf("%s, restarts %v: appended is %v, and the producers are %v; want %v and %v",
					step.name, restarts, appended, got, step.appends, step.want)
			}
		}
	}
}

func TestClonesOfManyProducersAreIndependent(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	l, sequences, lastRound := &log{m: NewMemory()}, map[int64]int32{}, map[int64]int{}
	for round := 1; round <= 60; round++ {
		other := l.m.Clone()
		if round%2 == 0 {
			l.m, other = other, l.m
		}
		before := other.Encode()
		l.expire(core.Now{Wall: core.Stamp(round * idleMs / 2)})
		maps.DeleteFunc(lastRound, func(_ int64, last int) bool { return last < round-2 })
		for range random.IntN(1 << (round % 12)) {
			id := random.Int64N(600)
			l.append(1, batch(id, 0, sequences[id], 1, false, 0))
			sequences[id]++
			lastRound[id] = round
		}
		if got, want := l.producerIDs(), slices.Sorted(maps.Keys(lastRound)); !slices.Equal(got, want) {
			t.Fatalf("round %d: got the producers %v, want %v", round, got, want)
		}
		if !bytes.Equal(other.Encode(), before) {
			t.Fatalf("round %d changed the other copy", round)
		}
		if got, want := l.m.Bytes(), restored(t, l.m).Bytes(); got != want {
			t.Fatalf("round %d: %d bytes are counted, but %d after a restart", round, got, want)
		}
	}
}

func TestProducersAreCountedSharedAndFreed(t *testing.T) {
	const producers = 30_000
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	l, empty := &log{m: NewMemory()}, heap()
	for sequence := range int32(2) {
		for id := range int64(producers) {
			l.append(1, batch(id, 0, sequence, 1, false, 0))
		}
		fork := l.m.Fork()
		used, counted := heap()-empty, l.m.Bytes()
		t.Logf("%d bytes per producer with %d batches", used/fork.Producers(), sequence+1)
		if used > counted*5/4 || used < counted*3/4 {
			t.Errorf("the producers and their fork use %d bytes, but %d are counted", used, counted)
		}
	}
	l.expire(core.Now{Wall: 1})
	l.expire(core.Now{Wall: 1 + idleMs})
	if used := heap() - empty; used > 4*producers || l.m.Producers() != 0 {
		t.Errorf("%d bytes and %d producers remain", used, l.m.Producers())
	}
}

func TestForkCountsAbortedTransactions(t *testing.T) {
	m := &Memory{forked: true, unlisted: AbortedMax - 2, aborted: make([]aborted, 1)}
	l, begin := &log{m: m.Fork()}, &core.TxnAppend{Begin: true, Marker: -1}
	if got := l.send(1, batch(1, 0, 0, 1, true, 0), begin); got != "at 0" {
		t.Fatalf("below the limit: got %q", got)
	}
	l.append(1, record.NewMarker(record.Abort, 1, 0, 0, 0))
	if got := l.send(1, batch(2, 0, 0, 1, true, 0), begin); got != Crowded.String() {
		t.Errorf("at the limit: got %q", got)
	}
}
