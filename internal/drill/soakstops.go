package drill

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// Stop is the longest time in which one client made no progress although a majority of the nodes was healthy.
type Stop struct {
	Client   string
	Timeouts clientTimeouts
	At       time.Duration // when it began, since the start of the load
	Length   time.Duration
	Limit    time.Duration
}

// clientTimeouts is how long a client's own settings can keep it waiting after the cluster has recovered.
type clientTimeouts struct {
	total time.Duration
	text  string
}

// plus returns the sum of t and another timeout.
func (t clientTimeouts) plus(d time.Duration, name string) clientTimeouts {
	if t.text != "" {
		t.text += " + "
	}
	return clientTimeouts{t.total + d, t.text + d.String() + " " + name}
}

// faultPeriod is the time during which a fault was in place.
type faultPeriod struct {
	*soakFault
	interval
}

// majorityLosses returns the sorted periods in which nodes of more than one zone were unhealthy. Replicas are in
// different zones, so only then can a queue or partition lack a majority.
func majorityLosses(periods []faultPeriod, t Topology) (losses []interval) {
	periods = slices.Clone(periods)
	slices.SortFunc(periods, func(a, b faultPeriod) int { return cmp.Compare(a.from, b.from) })
	for i, a := range periods {
		for _, b := range periods[i:] {
			if b.from >= a.to {
				break
			}
			nodes := slices.Concat(a.nodes, b.nodes)
			if slices.ContainsFunc(nodes, func(n int) bool { return t.zone(n) != t.zone(nodes[0]) }) {
				losses = append(losses, interval{b.from, min(a.to, b.to)})
			}
		}
	}
	return merge(losses)
}

// longestOutside returns the longest part of a gap that no excluded period interrupts. These must be sorted and disjoint.
func longestOutside(gaps, excluded []interval) (longest interval) {
	consider := func(i interval) {
		if i.to-i.from > longest.to-longest.from {
			longest = i
		}
	}
	for _, gap := range gaps {
		first := sort.Search(len(excluded), func(i int) bool { return excluded[i].to > gap.from })
		for _, e := range excluded[first:] {
			if e.from >= gap.to {
				break
			}
			consider(interval{gap.from, e.from})
			gap.from = e.to
		}
		consider(gap)
	}
	return longest
}

// gapsBetween returns the times without an event from the start of the load until end.
func gapsBetween(events []time.Duration, end time.Duration) (gaps []interval) {
	var last time.Duration
	for _, at := range append(slices.Sorted(slices.Values(events)), end) {
		gaps = append(gaps, interval{last, min(at, end)})
		last = at
	}
	return gaps
}

// producerGaps returns the times without an acknowledgment for one producer, until end.
func (l *Ledger) producerGaps(producer int, end time.Duration) []interval {
	l.mu.Lock()
	defer l.mu.Unlock()
	var acks []time.Duration
	for _, s := range l.sends[producer] {
		if s.Outcome == Acked {
			acks = append(acks, s.At)
		}
	}
	return gapsBetween(acks, end)
}

// consumerGaps returns the times until end in which the live consumer received nothing new although an acknowledged
// message was waiting for it. A stopped producer therefore does not count against the consumer.
func (l *Ledger) consumerGaps(end time.Duration) []interval {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.readers[liveConsumer]
	oldest := end // the earliest acknowledgment of a message that arrived after the current gap began
	for _, since := range r.owed {
		oldest = min(oldest, since)
	}
	gaps, next := gapsBetween(r.deliveries, end), len(r.waits)-1
	for i := len(gaps) - 1; i >= 0; i-- {
		for ; next >= 0 && r.waits[next].at > gaps[i].from; next-- {
			oldest = min(oldest, r.waits[next].at-r.waits[next].long)
		}
		gaps[i].from = max(gaps[i].from, oldest)
	}
	return gaps
}

// compareWithConsumer counts the stored messages that the live consumer has not received although they were
// acknowledged, and those that it has received although they are not stored.
func (l *Ledger) compareWithConsumer() (skipped, vanished int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.readers[liveConsumer]
	for _, sends := range l.sends {
		for _, s := range sends {
			switch came := r.came[message{s.Producer, s.Seq}]; {
			case s.got && !came && s.Outcome == Acked:
				skipped++
			case came && !s.got:
				vanished++
			}
		}
	}
	return skipped, vanished
}
