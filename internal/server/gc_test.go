package server

import (
	"slices"
	"testing"
	"time"
)

func TestABusyNodeCollectsLessOftenAndARestingOneGivesRoomBack(t *testing.T) {
	now := time.Now()
	p := &pacer{last: now, room: roomMin}
	step := func(d time.Duration, live uint64) int {
		now = now.Add(d)
		return p.next(now, live)
	}
	for range 10 {
		step(10*time.Millisecond, 8<<20)
	}
	if n := step(10*time.Millisecond, 8<<20); n != 800 {
		t.Errorf("8 MiB live and busy: %d %%, should be 800: 64 MiB of room", n)
	}
	if n := step(10*time.Millisecond, 1<<30); n != 100 {
		t.Errorf("1 GiB live: %d %%, should be the collector's own 100", n)
	}
	if n := step(time.Second, 8<<20); n != 800 {
		t.Errorf("once a second: %d %%, should stay at 800", n)
	}
	if n := step(4*time.Second, 8<<20); n != 100 {
		t.Errorf("at rest: %d %%, should be 100 again", n)
	}
	if n := step(400*time.Millisecond, 4<<20); n != 200 {
		t.Errorf("several runs per second: %d %%, should double to 200", n)
	}
}

func TestMemoryIsGivenBackOnceAfterABurst(t *testing.T) {
	var r rest
	at := uint64(0)
	look := func(allocated uint64) bool {
		at += allocated
		return r.look(at, 4<<20)
	}
	for range 3 {
		if look(50 << 20) {
			t.Fatal("in the middle of a burst")
		}
	}
	if look(1 << 20) {
		t.Fatal("after one calm look")
	}
	if !look(1 << 20) {
		t.Fatal("not after two calm looks")
	}
	r.gave(at, 4<<20)
	for range 7 {
		if look(1 << 20) {
			t.Fatal("again, with nothing to give")
		}
	}
	if look(1 << 20); !look(1 << 20) {
		t.Fatal("not after what a light load has left behind")
	}
}

func TestHeapThatABurstHasGrownIsCollectedOnceMore(t *testing.T) {
	var r rest
	allocated := uint64(0)
	for i, burst := range []struct {
		live uint64
		want []int
	}{
		{4 << 20, []int{2}},
		{80 << 20, []int{2, 2 + repeatLooks}},
		{80 << 20, []int{2}},
	} {
		allocated += 200 << 20
		var got []int
		for look := range 4 * repeatLooks {
			if r.look(allocated, burst.live) {
				got = append(got, look)
				r.gave(allocated, burst.live)
			}
		}
		if !slices.Equal(got, burst.want) {
			t.Errorf("burst %d: collected at looks %v, want %v", i, got, burst.want)
		}
	}
}

func TestPeriodicSamplesDoNotForceCollectionsOfALargeHeap(t *testing.T) {
	const live, sample = 400 << 20, 10 << 20
	var r rest
	allocated, collections := uint64(0), 0
	for range 22 {
		allocated += sample
		for range 3 {
			if r.look(allocated, live) {
				collections++
				r.gave(allocated, live)
			}
		}
	}
	if collections != 1 {
		t.Errorf("22 samples forced %d collections, want 1", collections)
	}
}

func TestOnlyAnIdleNodeReleasesItsCodeAfterTheStart(t *testing.T) {
	var busy, idle rest
	for n := 1; n <= codeLooks; n++ {
		busy.look(uint64(n)*2*restBytes, 0)
		idle.look(2*restBytes, 0)
		if got, want := busy.releasesCode(n), n == 1; got != want {
			t.Errorf("look %d of a busy node: got %v, want %v", n, got, want)
		}
		if got, want := idle.releasesCode(n), n <= startLooks || n == codeLooks; got != want {
			t.Errorf("look %d of an idle node: got %v, want %v", n, got, want)
		}
	}
}
