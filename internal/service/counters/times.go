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

// histogram is a Times that is safe for concurrent use.
type histogram struct {
	counts [len(TimeBounds) + 1]atomic.Uint64
	sum    atomic.Int64
}

func (h *histogram) observe(d core.Time) {
	i := 0
	for i < len(bounds) && d > bounds[i] {
		i++
	}
	h.counts[i].Add(1)
	h.sum.Add(int64(max(d, 0)))
}

func (h *histogram) read() (t Times) {
	for i := range t.Counts {
		t.Counts[i] = h.counts[i].Load()
	}
	t.Seconds = float64(h.sum.Load()) / float64(core.Second)
	return t
}

// Answered counts a request when its response is sent.
func (m *Meter) Answered(took core.Time, failed bool) {
	if m == nil {
		return
	}
	m.requests.observe(took)
	if failed {
		m.failed.Add(1)
	}
}

// Requests returns the durations of all requests, and the number that failed.
func (m *Meter) Requests() (took Times, failed uint64) { return m.requests.read(), m.failed.Load() }

// Committed counts how long it took until a client's messages were as safe as their stream promises.
func (m *Meter) Committed(took core.Time) {
	if m != nil {
		m.commits.observe(took)
	}
}

// Commits returns the durations that were passed to Committed.
func (m *Meter) Commits() Times { return m.commits.read() }

// CommitLatency returns their average in seconds between the last two samples, or 0 if there were no commits.
func (m *Meter) CommitLatency() float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	first, last, _ := m.recentCommits.Window(Interval)
	n := uint64(0)
	for i := range last.Counts {
		n += last.Counts[i] - first.Counts[i]
	}
	return (last.Seconds - first.Seconds) / float64(max(n, 1))
}
