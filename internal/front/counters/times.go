package counters

import (
	"sync/atomic"

	"trine/internal/core"
)

// TimeBounds are the seconds up to which the classes go in which times are counted; the last class is
// above them all.
var TimeBounds = [13]float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10}

var bounds = func() (all [len(TimeBounds)]core.Time) {
	for i, s := range TimeBounds {
		all[i] = core.Time(s * float64(core.Second))
	}
	return all
}()

// Times are how long something took, each time.
type Times struct {
	Counts  [len(TimeBounds) + 1]uint64
	Seconds float64 // all together
}

// Count gives how often it was.
func (t *Times) Count() (n uint64) {
	for _, c := range t.Counts {
		n += c
	}
	return n
}

// Within gives the seconds in which a share of the times was over, as Prometheus works it out.
func (t *Times) Within(share float64) float64 {
	all, below, from := share*float64(t.Count()), 0.0, 0.0
	for i, n := range t.Counts {
		if i == len(TimeBounds) {
			break
		}
		if n > 0 && below+float64(n) >= all {
			return from + (TimeBounds[i]-from)*(all-below)/float64(n)
		}
		below, from = below+float64(n), TimeBounds[i]
	}
	if t.Count() == 0 {
		return 0
	}
	return from
}

// since gives the times that came after others.
func (t Times) since(o *Times) Times {
	for i := range t.Counts {
		t.Counts[i] -= o.Counts[i]
	}
	t.Seconds -= o.Seconds
	return t
}

// Clock counts times. Its methods may be called from any goroutine.
type Clock struct {
	counts [len(TimeBounds) + 1]atomic.Uint64
	sum    atomic.Int64
}

// Took counts one more.
func (c *Clock) Took(d core.Time) {
	i := 0
	for i < len(bounds) && d > bounds[i] {
		i++
	}
	c.counts[i].Add(1)
	c.sum.Add(int64(max(d, 0)))
}

// Read gives what was counted.
func (c *Clock) Read() (t Times) {
	for i := range t.Counts {
		t.Counts[i] = c.counts[i].Load()
	}
	t.Seconds = float64(c.sum.Load()) / float64(core.Second)
	return t
}

// request counts one kind of request.
type request struct {
	took   Clock
	failed atomic.Uint64
	was    Times // at the last Sample, and since the one before: guarded by Tally.mu
	late   Times
}

// Requests are what clients of a protocol asked for, of one kind.
type Requests struct {
	Protocol Protocol
	Code     int // by which the protocol knows them
	Took     Times
	Late     Times // within the last seconds
	Failed   uint64
}

// Answered counts a request, when it is answered.
func (t *Tally) Answered(p Protocol, code int, took core.Time, failed bool) {
	if t == nil {
		return
	}
	r := t.requests.of(uint64(code), p)
	r.took.Took(took)
	if failed {
		r.failed.Add(1)
	}
}

// Requests gives all kinds of requests that there were, in no order.
func (t *Tally) Requests() (all []Requests) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requests.each(func(e *entry[request]) {
		all = append(all, Requests{e.protocol, int(e.number), e.v.took.Read(), e.v.late, e.v.failed.Load()})
	})
	return all
}

// Held counts how long it took until what a client sent was as safe as its stream promises.
func (t *Tally) Held(p Protocol, took core.Time) {
	if t != nil {
		t.held[p].Took(took)
	}
}

// Commits gives what Held counted, and of that what came within the last seconds.
func (t *Tally) Commits(p Protocol) (all, late Times) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.held[p].Read(), t.heldLate[p]
}
