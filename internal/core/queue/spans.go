package queue

import (
	"sort"

	"trine/internal/core"
)

// spansMax limits the memory for the times of arrival.
const spansMax = 4096

// span is a range of messages that arrived together, with the latest of their stamps.
type span struct {
	from, to core.Offset
	stamp    core.Stamp
}

func (n *span) count() int64 { return int64(n.to - n.from + 1) }

// spans has the times at which a queue's messages arrived. They are exact up to spansMax different times. Beyond that,
// neighbors are joined, which makes a stamp late by about a thousandth of the backlog's age, and never early.
type spans struct {
	list []span // ascending, without overlap
}

// append adds offsets after all others.
func (s *spans) append(n span) {
	if last := len(s.list) - 1; last >= 0 && s.list[last].stamp == n.stamp {
		s.list[last].to = n.to
	} else {
		s.list = append(s.list, n)
	}
}

// merge drops the spans without a live message, and joins neighbors if that is not enough.
func (s *spans) merge(live *ranges) {
	kept := s.list[:0]
	for _, n := range s.list {
		if o, ok := live.next(n.from); ok && o <= n.to {
			kept = append(kept, n)
		}
	}
	s.list = kept
	if len(s.list) <= spansMax/2 {
		return
	}
	lo, hi := s.list[0].stamp, s.list[0].stamp
	for _, n := range s.list {
		lo, hi = min(lo, n.stamp), max(hi, n.stamp)
	}
	near := (hi - lo) / (spansMax / 4)
	joined, since := s.list[:1], s.list[0].stamp
	for _, n := range s.list[1:] {
		if n.stamp-since > near || since-n.stamp > near {
			joined, since = append(joined, n), n.stamp
			continue
		}
		l := &joined[len(joined)-1]
		l.to, l.stamp = n.to, max(l.stamp, n.stamp)
	}
	s.list = joined
}

// trim forgets what lies below o.
func (s *spans) trim(o core.Offset) {
	n := 0
	for n < len(s.list) && s.list[n].to < o {
		n++
	}
	switch {
	case n == 0:
	case n > len(s.list)/2:
		s.list = s.list[:copy(s.list, s.list[n:])]
	default:
		s.list = s.list[n:]
	}
}

// find gives the span of o.
func (s *spans) find(o core.Offset) (span, bool) {
	i := sort.Search(len(s.list), func(i int) bool { return s.list[i].to >= o })
	if i == len(s.list) || s.list[i].from > o {
		return span{}, false
	}
	return s.list[i], true
}
