package stats

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/counters"
)

// Figures are one node's. Safe for any goroutine.
type Figures struct {
	mu      sync.RWMutex
	counts  map[key]*count
	brokers map[string]*Broker                    // by the names that clients know
	ticks   [spanCount]counters.Series[core.Time] // when the samples of each span were taken
	began   core.Now                              // the first Tick
	now     core.Now                              // the last one
}

// key says what is counted: what one consumer group gets of a queue, or with "" what is sent to it.
type key struct {
	queue uint32 // its number
	group string
}

// count is what was counted since the node began, and at the samples of each span.
type count struct {
	broker *Broker
	total  counters.Volume
	next   atomic.Int64 // behind the last message that a consumer was given
	past   [spanCount]counters.Series[counters.Sum]
}

// The spans of time that are looked back on.
const (
	Minute = iota
	Hour
	Day
	spanCount
)

// spans has the time between the samples of each span, and its length.
var spans = [spanCount]struct{ every, length time.Duration }{
	Minute: {10 * time.Second, time.Minute}, Hour: {10 * time.Minute, time.Hour}, Day: {time.Hour, 24 * time.Hour}}

// New makes Figures of nothing.
func New() *Figures { return &Figures{counts: map[key]*count{}, brokers: map[string]*Broker{}} }

// Sent counts messages that a queue took from a client, and how long it was until they held.
func (f *Figures) Sent(q *topology.Queue, messages, bytes int, took core.Time) {
	f.add(q, "", messages, bytes).stored(messages, bytes, took)
}

// Got counts messages of a queue that clients of a consumer group were given.
func (f *Figures) Got(group string, q *topology.Queue, messages, bytes int) {
	b := f.add(q, group, messages, bytes)
	b.given.count.Add(int64(messages))
	b.found.count.Add(1)
}

// Reached notes how far a consumer group was given the messages of a queue, acknowledged or not.
func (f *Figures) Reached(group string, q *topology.Queue, next core.Offset) {
	f.count(q, group).next.Store(int64(next))
}

// Next gives how far a group was given the messages of a queue here; 0: it was given none.
func (f *Figures) Next(group string, q *topology.Queue) core.Offset {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if c := f.counts[key{q.Number, group}]; c != nil {
		return core.Offset(c.next.Load())
	}
	return 0
}

func (f *Figures) add(q *topology.Queue, group string, messages, bytes int) *Broker {
	c := f.count(q, group)
	c.total.Add(messages, bytes)
	return c.broker
}

func (f *Figures) count(q *topology.Queue, group string) *count {
	k := key{q.Number, group}
	f.mu.RLock()
	c := f.counts[k]
	f.mu.RUnlock()
	if c == nil {
		b := f.Broker(q.Group)
		f.mu.Lock()
		if c = f.counts[k]; c == nil {
			c = &count{broker: b}
			f.counts[k] = c
		}
		f.mu.Unlock()
	}
	return c
}

// Tick takes the samples that are due, and forgets queues that are gone and what was idle for a day.
func (f *Figures) Tick(now core.Now, there func(queue uint32) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.began.Mono == 0 {
		f.began = now
	}
	f.now = now
	for _, b := range f.brokers {
		b.sample(now)
	}
	at := int64(now.Mono / core.Millisecond)
	for i, span := range spans {
		ticks := &f.ticks[i]
		if n := len(*ticks); n > 0 && now.Mono < (*ticks)[n-1].Value+core.Time(span.every) {
			continue
		}
		begins, keep := len(*ticks) == 0, span.length-span.every // the current interval completes the span
		ticks.Add(at, now.Mono, keep)
		for k, c := range f.counts {
			sum, past, dayAgo := c.total.Read(), c.past[i], at-span.length.Milliseconds()
			if !there(k.queue) || i == Day && len(past) > 0 && past[0].At <= dayAgo && past.At(dayAgo) == sum {
				delete(f.counts, k)
				continue
			}
			if begins {
				sum = counters.Sum{} // what was counted already came within the span
			}
			c.past[i].Add(at, sum, keep)
		}
	}
}

// Forget removes the counts of a consumer group.
func (f *Figures) Forget(group string) {
	back := BackFrom(group)
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.counts, func(k key, _ *count) bool { return k.group == group || k.group == back })
}

// Within is what was counted within a span, and how long that was so far.
type Within struct {
	counters.Sum
	Seconds float64
}

// Of gives what was sent to some queues, or what a consumer group got of them, within each
// span; false where nothing ever was.
func (f *Figures) Of(group string, qs []*topology.Queue) (sums []Within, known bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	var cs []*count
	for _, q := range qs {
		if c := f.counts[key{q.Number, group}]; c != nil {
			cs = append(cs, c)
		}
	}
	return f.within(cs)
}

// Consumed does so for what all consumer groups got.
func (f *Figures) Consumed(qs []*topology.Queue) (sums []Within, known bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	in := map[uint32]bool{}
	for _, q := range qs {
		in[q.Number] = true
	}
	var cs []*count
	for k, c := range f.counts {
		if in[k.queue] && k.group != "" && k.group[0] >= ' ' {
			cs = append(cs, c)
		}
	}
	return f.within(cs)
}

// within sums up what some counts counted.
func (f *Figures) within(cs []*count) (sums []Within, known bool) {
	sums = make([]Within, spanCount)
	for _, c := range cs {
		total := c.total.Read()
		for i := range sums {
			var before counters.Sum // nothing, where the count is younger than the span
			if past := c.past[i]; len(past) > 0 && past[0].At <= f.ticks[i][0].At {
				before = past.At(f.ticks[i][0].At)
			}
			sums[i].Messages += total.Messages - before.Messages
			sums[i].Bytes += total.Bytes - before.Bytes
		}
	}
	for i := range sums {
		if ticks := f.ticks[i]; len(ticks) > 0 {
			sums[i].Seconds = float64(f.now.Mono-ticks[0].Value) / float64(core.Second)
		}
	}
	return sums, len(cs) > 0
}

// BackFrom is under what name is counted what a consumer group sends back. No group can have it.
func BackFrom(group string) string { return "\x01back " + group }

// SentBack counts a message of a queue that a consumer group sent back, to have it again.
func (f *Figures) SentBack(group string, q *topology.Queue) { f.add(q, BackFrom(group), 1, 0) }

// Rate gives the messages a second.
func (w *Within) Rate() float64 {
	if w.Seconds <= 0 {
		return 0
	}
	return float64(w.Messages) / w.Seconds
}

// Began gives when the node began to count.
func (f *Figures) Began() core.Now {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.began
}
