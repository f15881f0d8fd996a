package management

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/counters"
)

// How long samples are kept: of one object, and of the node's total.
const (
	objectHistory = time.Minute
	nodeHistory   = 10 * time.Minute
)

type (
	series = counters.Series[topology.Tallied]
	sample = counters.Sample[topology.Tallied]
)

// sampler keeps the recent history of the counts that RabbitMQ's API reports.
//
//	counters ──▶ Front.Tell ──▶ tallies ──▶ series, every 5 s ──▶ rates
type sampler struct {
	f    *amqp091.Front
	stop func()

	mu       sync.Mutex // guards all below
	tallies  counters.SeriesMap[*topology.Tally, topology.Tallied]
	channels counters.SeriesMap[channelKey, topology.Tallied]
	total    series
	churn    [churns]series
	last     int64 // when, in ms
}

type channelKey struct {
	conn   uint64
	number int
}

func newSampler(f *amqp091.Front) *sampler {
	s := &sampler{f: f}
	s.take(front.Time(f.Core().Cluster())) // before any client connects
	s.stop = counters.StartSampler(f.Core().Cluster(), func(_ context.Context, now time.Time) { s.take(now) })
	return s
}

// take takes a sample of everything.
func (s *sampler) take(now time.Time) {
	at := now.Truncate(counters.Interval).UnixMilli()
	s.mu.Lock()
	defer s.mu.Unlock()
	if at == s.last {
		return
	}
	s.last = at
	s.channels.Sample(at, objectHistory, func(add func(channelKey, topology.Tallied)) {
		s.f.CollectCounters(func(conn uint64, number int, all *topology.Tallied) { add(channelKey{conn, number}, *all) })
	})
	s.tallies.Sample(at, objectHistory, func(add func(*topology.Tally, topology.Tallied)) {
		read := func(_, _ string, t *topology.Tally) { add(t, t.Read()) }
		s.f.View().EachQueue(read)
		s.f.View().EachExchange(read)
	})
	s.total.Add(at, s.f.Counted(), nodeHistory)
	for i, n := range churnOf(s.f.Churn()) {
		s.churn[i].Add(at, topology.Tallied{n}, objectHistory)
	}
}

// stat is what is shown of something that is counted. Those of several nodes add up.
type stat struct {
	Counted topology.Tallied         `json:"counted"`
	Rates   [topology.Counts]float64 `json:"rates"` // per second
	Samples series                   `json:"samples,omitempty"`
}

// statOf combines the current counts with the rates of a series and, if requested, its samples of the last period.
func statOf(s series, now topology.Tallied, samples bool, period time.Duration) stat {
	st := stat{Counted: now}
	if first, last, seconds := s.Window(counters.Interval); seconds > 0 {
		for i := range st.Rates {
			st.Rates[i] = (float64(last[i]) - float64(first[i])) / seconds
		}
	}
	if samples {
		st.Samples = s.Expand(period)
	}
	return st
}

// stats returns the statistics of the used queues or exchanges that each visits, keyed by virtual host, NUL and name.
func (s *sampler) stats(each func(func(vhost, name string, t *topology.Tally)), samples bool) map[string]stat {
	s.mu.Lock() // before the lock that each takes, in the same order as take
	defer s.mu.Unlock()
	all := map[string]stat{}
	each(func(vhost, name string, t *topology.Tally) {
		if st := statOf(s.tallies.Series[t], t.Read(), samples, objectHistory); !st.Counted.Zero() {
			all[vhost+"\x00"+name] = st
		}
	})
	return all
}

func (s *sampler) channel(k channelKey, now topology.Tallied, samples bool) stat {
	s.mu.Lock()
	defer s.mu.Unlock()
	return statOf(s.channels.Series[k], now, samples, objectHistory)
}

func (s *sampler) node(samples bool) (total stat, churn [churns]stat) {
	s.mu.Lock()
	defer s.mu.Unlock()
	total = statOf(s.total, s.f.Counted(), samples, nodeHistory)
	for i, n := range churnOf(s.f.Churn()) {
		churn[i] = statOf(s.churn[i], topology.Tallied{n}, false, 0)
	}
	return total, churn
}

// churns is how many kinds of coming and going there are.
const churns = 7

// churnNames are their names, in the order of churnOf.
var churnNames = [churns]string{"connection_created", "connection_closed", "channel_created",
	"channel_closed", "queue_declared", "queue_created", "queue_deleted"}

func churnOf(c *topology.Churn) [churns]uint64 {
	return [churns]uint64{c.ConnectionsOpened.Load(), c.ConnectionsClosed.Load(),
		c.ChannelsOpened.Load(), c.ChannelsClosed.Load(), c.QueuesDeclared.Load(),
		c.QueuesCreated.Load(), c.QueuesDeleted.Load()}
}

// statSums adds up the statistics of several nodes by key.
type statSums map[string]*stat

func (m statSums) add(key string, st stat) {
	if m[key] == nil {
		m[key] = &stat{}
	}
	m[key].add(&st)
}

// add adds another node's.
func (st *stat) add(o *stat) {
	st.Counted.Add(&o.Counted)
	for i := range st.Rates {
		st.Rates[i] += o.Rates[i]
	}
	if len(st.Samples) == 0 || len(o.Samples) == 0 {
		st.Samples = slices.Concat(st.Samples, o.Samples)
		return
	}
	// A node that restarted has fewer samples than the others, so the sum covers the times of both series.
	all := slices.Concat(st.Samples, o.Samples)
	slices.SortFunc(all, func(a, b sample) int { return cmp.Compare(a.At, b.At) })
	all = slices.CompactFunc(all, func(a, b sample) bool { return a.At == b.At })
	for i := range all {
		all[i].Value = st.Samples.At(all[i].At)
		all[i].Value.Add(new(o.Samples.At(all[i].At)))
	}
	st.Samples = all
}
