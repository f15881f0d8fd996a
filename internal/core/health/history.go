package health

import "trine/internal/core"

// history holds a node's measurements of the last few seconds, one sample per heartbeat.
type history struct {
	samples [64]sample
	count   int // of all samples ever added
}

// sample is the state of a node at a heartbeat. For a peer, only at and flush are known.
type sample struct {
	at     core.Time
	flush  core.Time // see flushCost
	totals counters

	// The time for which the oldest work has been waiting for each resource.
	disk, network, cpu core.Time
}

func (h *history) add(s sample) {
	h.samples[h.count%len(h.samples)] = s
	h.count++
}

// within yields the samples of a window, the latest first.
func (h *history) within(now, window core.Time) func(func(*sample) bool) {
	return func(yield func(*sample) bool) {
		for i := h.count - 1; i >= max(h.count-len(h.samples), 0); i-- {
			if s := &h.samples[i%len(h.samples)]; now-s.at > window || !yield(s) {
				return
			}
		}
	}
}

// longestFlush returns the highest flush cost in a window.
func (h *history) longestFlush(now, window core.Time) (longest core.Time) {
	for s := range h.within(now, window) {
		longest = max(longest, s.flush)
	}
	return longest
}

// summary describes the intervals between the samples of a window.
type summary struct {
	period  core.Time
	work    core.Work
	written int64 // the part of the disk's bytes that was written

	diskWaited, networkWaited core.Time // the parts of the period in which work was waiting for them
	pause                     core.Time // the longest wait for the CPU
}

func (h *history) summarize(now, window core.Time) (sum summary) {
	var last, next *sample
	for s := range h.within(now, window) {
		if last == nil {
			last = s
		} else {
			sum.diskWaited += min(next.disk, next.at-s.at)
			sum.networkWaited += min(next.network, next.at-s.at)
		}
		next, sum.pause = s, max(sum.pause, s.cpu)
	}
	if last != nil {
		sum.period, sum.work = last.at-next.at, last.totals.work(&next.totals)
		sum.written = last.totals.disk.Written - next.totals.disk.Written
	}
	return sum
}

// rates returns the rates over the whole period.
func (s *summary) rates() core.Work { return perSecond(s.work, s.period) }

// ratesWhileWaiting returns the rates that a resource delivers while work waits for it. Pauses between bursts would
// otherwise make a healthy resource look slow.
func (s *summary) ratesWhileWaiting(r core.Resource) core.Work {
	switch r {
	case core.DiskResource:
		return perSecond(s.work, s.diskWaited)
	case core.NetworkResource:
		return perSecond(s.work, s.networkWaited)
	default:
		return s.rates()
	}
}

// average is the mean of about the last second's samples.
type average struct {
	samples [10]core.Time
	count   int
}

// add records a sample, and returns the new mean.
func (a *average) add(sample core.Time) (mean core.Time) {
	a.samples[a.count%len(a.samples)] = sample
	a.count++
	for _, s := range a.samples {
		mean += s
	}
	return mean / core.Time(len(a.samples))
}
