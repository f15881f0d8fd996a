package counters

import (
	"context"
	"slices"
	"sort"
	"time"

	"trine/internal/front"
	"trine/internal/util/ctxtime"
)

// Interval is the time between two samples, as in RabbitMQ.
const Interval = 5 * time.Second

// StartSampler calls sample at once, and then at every whole multiple of Interval in cluster time, so that the samples
// of different nodes can be added. stop cancels the context and waits for the current call.
func StartSampler(c front.Cluster, sample func(ctx context.Context, now time.Time)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for now := front.Time(c); ctx.Err() == nil; {
			sample(ctx, now)
			const early = 10 * time.Millisecond // a timer can end just before the cluster time reaches its target
			current := front.Time(c)
			now = current.Add(early).Truncate(Interval).Add(Interval)
			_ = ctxtime.Sleep(ctx, now.Sub(current))
		}
	}()
	return func() { cancel(); <-done }
}

// Sample is a value at a point in time. Nodes of different releases exchange its JSON form.
type Sample[V any] struct {
	At    int64 `json:"at"` // milliseconds
	Value V     `json:"counted"`
}

// Series holds samples, oldest first. It stores only the first and last of consecutive equal samples, so a value
// that does not change needs two.
type Series[V comparable] []Sample[V]

// Add appends a sample, and drops those that are not needed to cover the period keep before it.
func (s *Series[V]) Add(at int64, v V, keep time.Duration) {
	if n := len(*s); n > 0 && (*s)[n-1].At > at { // the cluster time has stepped back
		*s = nil
	}
	all := slices.Delete(*s, 0, s.index(at-keep.Milliseconds()))
	if n := len(all); n < 2 || all[n-1].Value != v || all[n-2].Value != v {
		all = append(all, Sample[V]{at, v})
	} else if all[n-1].At = at; n == 2 && cap(all) > 2 {
		all = Series[V]{all[0], all[1]} // releases the memory of an idle series
	}
	*s = all
}

// index returns the position of the last sample at or before a time, or 0 if there is none.
func (s Series[V]) index(at int64) int {
	return max(0, sort.Search(len(s), func(i int) bool { return s[i].At > at })-1)
}

// At returns the value at a time. Before the first sample it returns that sample's value, because zero would appear
// as a burst. The series must not be empty.
func (s Series[V]) At(at int64) V { return s[s.index(at)].Value }

// Window returns the values at both ends of about the last period, and the seconds between them. seconds is 0 if
// there are fewer than two samples.
func (s Series[V]) Window(period time.Duration) (first, last V, seconds float64) {
	if len(s) < 2 {
		return first, last, 0
	}
	end := s[len(s)-1]
	from := end.At - period.Milliseconds()
	i := s.index(from)
	if s[i].Value != s[i+1].Value || s[i].At > from { // otherwise an omitted sample was taken at from
		from = s[i].At
	}
	return s[i].Value, end.Value, float64(end.At-from) / 1000
}

// Rate returns the change per second of a counter over about the last period.
func Rate[V int64 | uint64](s Series[V], period time.Duration) float64 {
	first, last, seconds := s.Window(period)
	if seconds <= 0 {
		return 0
	}
	return float64(int64(last-first)) / seconds
}

// Expand returns the samples of the last period, including the equal ones that Add omitted. The samples must have
// been taken Interval apart.
func (s Series[V]) Expand(period time.Duration) (all Series[V]) {
	step := Interval.Milliseconds()
	for i, x := range s {
		all = append(all, x)
		if i+1 == len(s) || s[i+1].Value != x.Value {
			continue
		}
		x.At = max(x.At, min(s[len(s)-1].At-period.Milliseconds(), s[i+1].At-step))
		for all = all[:len(all)-1]; x.At < s[i+1].At; x.At += step {
			all = append(all, x)
		}
	}
	return all
}

// SeriesMap holds a Series for each of a changing set of counters. Counters that are still zero need no memory.
type SeriesMap[K, V comparable] struct {
	Series      map[K]Series[V]
	first, last int64 // times of the first and the latest sample
}

// Sample adds a sample of each counter that visit passes to add, and drops the series of all others.
func (m *SeriesMap[K, V]) Sample(at int64, keep time.Duration, visit func(add func(K, V))) {
	if m.Series == nil {
		m.Series, m.first, m.last = map[K]Series[V]{}, at, at-Interval.Milliseconds()
	}
	visit(func(k K, v V) {
		var zero V
		s := m.Series[k]
		if s == nil {
			if v == zero {
				return
			}
			s = slices.Compact(Series[V]{{At: min(m.first, m.last)}, {At: m.last}}) // it was zero until the previous sample
		}
		s.Add(at, v, keep)
		m.Series[k] = s
	})
	for k, s := range m.Series {
		if s[len(s)-1].At != at {
			delete(m.Series, k)
		}
	}
	m.last = at
}
