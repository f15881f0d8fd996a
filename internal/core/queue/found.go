package queue

import "trine/internal/core"

// Found gives the machine of a queue of which only the messages were found, from start up to
// next: those that were still wanted when the disk was last told are there again, in their order
// and as if they had been delivered before. bytes is what they take together, about; stamp counts
// as the time at which they came.
func Found(start, next core.Offset, wanted *core.Reclaim, bytes int64, stamp core.Stamp) *Queue {
	var live []core.OffsetRange
	if wanted != nil {
		for _, r := range wanted.Keep {
			live = append(live, core.OffsetRange{From: max(r.From, start), To: min(r.To, next-1)})
		}
		start = max(start, wanted.Below)
	}
	live = append(live, core.OffsetRange{From: start, To: next - 1})
	n := core.Offset(0)
	for _, r := range live {
		n += max(0, r.To+1-r.From)
	}
	q := New(core.QueueSettings{})
	var guesses []sizedSpan
	for _, r := range live {
		r.From = max(r.From, q.state.next)
		if r.From <= r.To {
			q.extend(extended{r, 0, stamp})
			guesses = append(guesses, sizedSpan{span{r.From, r.To, stamp}, bytes / int64(n) * int64(r.To+1-r.From)})
		}
	}
	if len(guesses) > 0 {
		q.state.estimates = &estimates{guesses, next}
		q.state.bytes = q.state.measure(q.state.live)
	}
	q.state.next, q.state.ceiling = next, next
	return q
}
