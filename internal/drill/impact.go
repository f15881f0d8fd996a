package drill

import (
	"cmp"
	"slices"
	"time"
)

// Impact is what the clients of one mode experienced while a partial fault was in place. The times
// end at the repair, so a mode that waits for the repair shows the duration of the fault.
type Impact struct {
	PublisherGap  time.Duration `json:"publisher_gap_ns"` // longest time without an acknowledgement
	ConsumerGap   time.Duration `json:"consumer_gap_ns"`  // longest time without a new message
	Delayed       time.Duration `json:"delayed_ns"`       // total time in which some message took over delayThreshold
	Latency       time.Duration `json:"latency_ns"`       // median time to an acknowledgement, in the last third
	Interruptions int           `json:"interruptions"`    // gaps over interruptionThreshold, of publishers or consumers
	Publishing    bool          `json:"publishing"`       // messages were acknowledged in the last third
	Consuming     bool          `json:"consuming"`        // and delivered

	PublisherGapOpen bool `json:"publisher_gap_open,omitempty"` // PublisherGap lasted until the repair
	ConsumerGapOpen  bool `json:"consumer_gap_open,omitempty"`  // ConsumerGap lasted until the repair
}

const (
	delayThreshold        = 250 * time.Millisecond // below slowFlush, so that a slow disk shows
	interruptionThreshold = 500 * time.Millisecond
)

// liveConsumer is the name of the reader that runs during partial faults.
const liveConsumer = "default"

// Impact measures the part of a window in which the fault was in place.
func (l *Ledger) Impact(w Window) *Impact {
	l.mu.Lock()
	defer l.mu.Unlock()
	var deliveries []time.Duration
	if r := l.readers[liveConsumer]; r != nil {
		deliveries = r.deliveries
	}
	return measureImpact(l.allSends(), deliveries, w)
}

// measureImpact requires sorted deliveries.
func measureImpact(sends []Send, deliveries []time.Duration, w Window) *Impact {
	lastThird := w.Heal - (w.Heal-w.Fault)/3
	var acks, latencies []time.Duration
	var slow []interval
	for _, s := range sends {
		acked := s.Outcome == Acked || s.Outcome == Soft
		if acked {
			acks = append(acks, s.At)
		}
		if acked && s.At >= lastThird && s.At < w.Heal {
			latencies = append(latencies, s.At-s.sent)
		}
		if end := cmp.Or(s.At, w.Heal); end-s.sent > delayThreshold {
			slow = append(slow, interval{max(s.sent, w.Fault), min(end, w.Heal)})
		}
	}
	slices.Sort(acks)
	im := &Impact{Publishing: len(latencies) > 0,
		Consuming: slices.ContainsFunc(deliveries, func(at time.Duration) bool { return at >= lastThird && at < w.Heal })}
	im.Latency, _ = middle(latencies)
	for _, i := range merge(slow) {
		im.Delayed += i.to - i.from
	}
	var publishers, consumers []interval
	im.PublisherGap, publishers = silences(acks, w)
	im.ConsumerGap, consumers = silences(deliveries, w)
	im.PublisherGapOpen = slices.Contains(publishers, interval{w.Heal - im.PublisherGap, w.Heal})
	im.ConsumerGapOpen = slices.Contains(consumers, interval{w.Heal - im.ConsumerGap, w.Heal})
	im.Interruptions = len(merge(append(publishers, consumers...)))
	return im
}

type interval struct{ from, to time.Duration }

// silences returns the longest time without an event during the fault, and all such times that
// count as interruptions. events must be sorted.
func silences(events []time.Duration, w Window) (longest time.Duration, interruptions []interval) {
	first, _ := slices.BinarySearch(events, w.Fault)
	end, _ := slices.BinarySearch(events, w.Heal)
	last := w.Fault
	for _, at := range append(slices.Clone(events[first:end]), w.Heal) {
		longest = max(longest, at-last)
		if at-last > interruptionThreshold {
			interruptions = append(interruptions, interval{last, at})
		}
		last = at
	}
	return longest, interruptions
}

// merge joins overlapping intervals and drops empty ones.
func merge(all []interval) (merged []interval) {
	slices.SortFunc(all, func(a, b interval) int { return cmp.Compare(a.from, b.from) })
	for _, i := range all {
		switch last := len(merged) - 1; {
		case i.to <= i.from:
		case last >= 0 && i.from < merged[last].to:
			merged[last].to = max(merged[last].to, i.to)
		default:
			merged = append(merged, i)
		}
	}
	return merged
}

// verdictAfter is how long a partial fault must last before missing progress or a missing cause in
// status counts as a broken promise.
const verdictAfter = 8 * time.Second

// brokenDuring returns the promises that were broken while a partial fault was in place.
func (m *Mode) brokenDuring(fault string, in *Injection) (what []string) {
	o := in.Observation
	if o != nil && fault == "disk-slow-all" && o.Moves > 0 {
		what = append(what, "leadership was transferred although all disks were equally slow")
	}
	if faultNamed(fault).Bucket && in.Errors > 0 {
		what = append(what, "writes failed, or the reader of history was reset")
	}
	if in.Impact == nil || in.Heal-in.Fault < verdictAfter {
		return what
	}
	if o != nil && fault != "disk-slow-all" && o.Named == 0 {
		what = append(what, "trine status did not report the cause of the fault")
	}
	if m.Unconfirmed && (faultNamed(fault).Zone || fault == "cut-inbound") {
		return what // nothing tells the producer that it sends to a lost leader
	}
	if m.failsOver() && !in.Impact.Publishing {
		what = append(what, "publishers stopped")
	}
	if m.failsOver() && !in.Impact.Consuming {
		what = append(what, "consumers stopped")
	}
	return what
}

// failsOver reports whether the mode elects a new leader, and its clients have timeouts short
// enough to find it during a drill.
func (m *Mode) failsOver() bool { return m.Copies >= nodes && !m.Refuses && !m.Patient }
