package management

import (
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/counters"
	"trine/internal/util/uptime"
)

// lengths remembers what queues said of their lengths when they were asked, to tell
// how fast they change, and what all of them said together, which is asked for at
// most every five seconds.
type lengths struct {
	mu     sync.Mutex // guards all below
	queues map[core.StreamID]*lengthSeries
	swept  time.Time

	sweep  sync.Mutex        // held while all queues are asked
	totals map[string]length // by virtual host
	asked  time.Time
	before map[string]length
	older  time.Time
}

// length counts the messages that are ready, unacknowledged and delayed.
type length [3]int64

// lengthSeries is a queue's last lengths, the newest last: each value holds those of lengthOf.
type lengthSeries struct {
	samples series
	seen    time.Time
}

// The counts of a lengthSeries: ready messages, and those that are not acknowledged.
var lengthOf = [2][]topology.Count{{0}, {1}}

// lengthSamplesMax is the number of samples kept for a queue. They are taken on request, at irregular times.
const lengthSamplesMax = 13

// forgetAfter is when a queue that nobody asked for is forgotten.
const forgetAfter = 2 * time.Minute

// take takes what a queue says, and gives what it said before with it.
func (l *lengths) take(id core.StreamID, now time.Time, i *core.QueueInfo) series {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.swept).Abs() > forgetAfter {
		for id, s := range l.queues {
			if now.Sub(s.seen).Abs() > forgetAfter {
				delete(l.queues, id)
			}
		}
		l.swept = now
	}
	s := l.queues[id]
	if s == nil {
		s = &lengthSeries{}
		l.queues[id] = s
	}
	s.seen = now
	if n, at := len(s.samples), now.UnixMilli(); n == 0 || at < s.samples[n-1].At-counters.Interval.Milliseconds() || at-s.samples[n-1].At >= counters.Interval.Milliseconds() {
		if n == lengthSamplesMax {
			s.samples = slices.Delete(s.samples, 0, 1)
		}
		s.samples = append(s.samples, sample{At: at, Value: topology.Tallied{uint64(i.Ready), uint64(i.Lent)}})
	}
	return slices.Clone(s.samples)
}

// lengthDetails says how a queue's length changes, with the samples that are asked for.
func lengthDetails(samples series, want span, of []topology.Count) object {
	rate := 0.0
	if first, last, seconds := samples.Window(counters.Interval); seconds > 0 {
		rate = (float64(sum(last, of)) - float64(sum(first, of))) / seconds
	}
	return details(rate, want, samples, of)
}

// totals gives what all queues hold together: those of one virtual host, or all.
func (s *Server) totals(c *call, host *string) object {
	l := &s.lengths
	l.sweep.Lock()
	defer l.sweep.Unlock()
	if now := uptime.Now(); now.Sub(l.asked) >= counters.Interval {
		var all []*core.Stream
		of := map[core.StreamID]string{}
		seen := s.outlook()
		for _, q := range s.f.View().Queues("") {
			if seen.Service(q.Stream) == forecast.Stopped { // it would not answer
				continue
			}
			all = append(all, q.Stream)
			of[q.Stream.ID] = q.VHost
		}
		l.before, l.older = l.totals, l.asked
		l.totals, l.asked = map[string]length{}, now
		for id, i := range s.ops.Inspect(c.Context(), all, operations.InspectTimeout) {
			t := l.totals[of[id]]
			l.totals[of[id]] = length{t[0] + i.Ready, t[1] + i.Lent, t[2] + i.Delayed + i.Forwarding}
		}
	}
	now, before := summed(l.totals, host), summed(l.before, host)
	var r [3]float64
	if t := l.asked.Sub(l.older).Seconds(); !l.older.IsZero() && t > 0 {
		for i := range r {
			r[i] = float64(now[i]-before[i]) / t
		}
	}
	return object{"messages": now[0] + now[1] + now[2], "messages_ready": now[0],
		"messages_unacknowledged": now[1], "messages_details": object{"rate": r[0] + r[1] + r[2]},
		"messages_ready_details":          object{"rate": r[0]},
		"messages_unacknowledged_details": object{"rate": r[1]}}
}

func summed(all map[string]length, host *string) (t length) {
	if host != nil {
		return all[*host]
	}
	for _, one := range all {
		for i, n := range one {
			t[i] += n
		}
	}
	return t
}
