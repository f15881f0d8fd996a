package server

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"

	"trine/internal/util/uptime"
)

// The collector runs when the heap has doubled. A broker's heap is small and its
// garbage plenty, so that it would run many times a second under load. pacer gives
// a busy node more room between two runs, and takes it back when the node rests.
//
//	less than collectSoon since the last run   room doubles, to roomMax
//	more than collectLate                      room is the collector's own again
//
// What a burst has left behind is given back to the machine once the node rests: the
// runtime itself would keep what it needed last. So are the program's code and constants,
// most of which only the start and bursts use.
const (
	collectSoon = time.Second // a run delays clients for some milliseconds, which should be under 1% of the time
	collectLate = 3 * time.Second
	roomMin     = 4 << 20
	roomMax     = 64 << 20

	restEvery = 2 * time.Second // between two looks whether the node rests
	restBytes = 3 << 19         // allocated between them at most, twice running
	restBurst = 8 << 20         // less than this allocated since: nothing to give back
	// A collection takes time in proportion to the live heap, so the garbage must also be this fraction of it.
	restBurstDivisor = 2
	// Tails, pooled buffers and pending timeouts keep memory alive for a while after a burst. Their release allocates
	// nothing, so a heap that has grown is collected again after this many looks.
	repeatLooks = 16

	startLooks = 4  // while a node starts, each look finds code that is not used again
	codeLooks  = 30 // from one time to the next that a resting node's code is taken out of its memory
)

// pacer is called after each run of the collector, by one goroutine of the runtime.
type pacer struct {
	last    time.Time
	room    uint64
	percent int
	live    []metrics.Sample
	stopped atomic.Bool
}

// paceCollector begins; stop leaves the collector as it was.
// Whoever sets GOGC has his way.
func paceCollector() (stop func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	p := &pacer{last: uptime.Now(), room: roomMin, percent: 100,
		live: []metrics.Sample{{Name: "/gc/heap/live:bytes"}}}
	p.watch()
	done := make(chan struct{})
	ended := make(chan struct{})
	go func() { // stop waits for its end
		defer close(ended)
		giveBack(done)
	}()
	return func() {
		p.stopped.Store(true)
		close(done)
		<-ended
	}
}

// giveBack looks now and then whether the node rests.
func giveBack(done <-chan struct{}) {
	tick := time.NewTicker(restEvery)
	defer tick.Stop()
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	var r rest
	for looks := 1; ; looks++ {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		metrics.Read(sample)
		burst := r.look(sample[0].Value.Uint64(), sample[1].Value.Uint64())
		if burst {
			debug.FreeOSMemory()
			metrics.Read(sample)
			r.gave(sample[0].Value.Uint64(), sample[1].Value.Uint64())
		}
		if burst || r.releasesCode(looks) {
			leaveCode()
		}
	}
}

// rest is what was allocated, ever, at the last looks.
type rest struct {
	last, given, calm uint64

	live     uint64 // after the last forced collection
	repeat   bool   // another collection is due when repeatIn is 0
	repeatIn int
}

// look says whether the node rests after a burst.
func (r *rest) look(allocated, live uint64) bool {
	if r.calm++; allocated-r.last > restBytes {
		r.calm = 0
	}
	r.last = allocated
	r.repeatIn = max(r.repeatIn-1, 0)
	repeatDue := r.repeat && r.repeatIn == 0
	return r.calm >= 2 && (repeatDue || allocated-r.given > max(restBurst, live/restBurstDivisor))
}

// releasesCode reports whether to call leaveCode at the nth look. Under load, the page faults that follow would delay
// clients. The first look cannot tell load from the node's start.
func (r *rest) releasesCode(n int) bool {
	return n == 1 || n <= startLooks && r.calm > 0 || n%codeLooks == 0 && r.calm >= 2
}

// gave records a forced collection, and the live heap after it.
func (r *rest) gave(allocated, live uint64) {
	if live > r.live+restBurst {
		r.repeatIn = repeatLooks
	}
	r.repeat = r.repeatIn > 0
	r.last, r.given, r.live = allocated, allocated, live
}

// watch leaves something behind that the next run finds unused.
func (p *pacer) watch() {
	type flag struct{ _ [4]uint64 }
	runtime.SetFinalizer(&flag{}, func(*flag) {
		if p.stopped.Load() {
			debug.SetGCPercent(100)
			return
		}
		metrics.Read(p.live)
		if n := p.next(uptime.Now(), p.live[0].Value.Uint64()); n != p.percent {
			p.percent = n
			debug.SetGCPercent(n)
		}
		p.watch()
	})
}

// next gives how much the heap may grow over what lives, in percent.
func (p *pacer) next(now time.Time, live uint64) int {
	since := now.Sub(p.last)
	p.last = now
	switch {
	case since < collectSoon:
		p.room = min(2*p.room, roomMax)
	case since > collectLate:
		p.room = roomMin
	}
	live = max(live, 1<<20)
	return int(max(100, min(100*p.room/live, 6400)) / 25 * 25)
}
