package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/counters"
	"trine/internal/service/timeseries"
	"trine/internal/util/background"
	"trine/internal/util/prom"
)

// The kinds of time series. These numbers and the positions below are stored on disk and sent to other nodes.
const (
	seriesCluster = iota + 1
	seriesNode
	seriesStream
	seriesGroup
	seriesExchange
)

// The positions in timeseries.Values.
const (
	valueIn      = 0 // messages per second
	valueOut     = 1
	valueBacklog = 2 // ready or stored messages, or a group's lag
	// valueObserved is 1 while this node measures the subject, for example as a stream's leader. It tells a value of
	// zero from one that is unknown.
	valueObserved = 3

	valueMemory   = 0 // of seriesNode, in bytes
	valueDiskFree = 1
)

const (
	lagEvery   = 2 * sampleEvery
	pruneEvery = 5 * time.Minute
)

// ExchangeSource is implemented by the Queues of a protocol that has exchanges.
type ExchangeSource interface {
	// ExchangeRates calls visit with the messages per second that this node's clients published to each exchange,
	// and that it routed, in the sampling interval that ended at now.
	ExchangeRates(now time.Time, visit func(vhost, name string, in, out float64))
}

// recorder copies each sample into the long-term store.
type recorder struct {
	store     *timeseries.Store
	diskFree  func() int64
	exchanges ExchangeSource                       // optional
	values    map[timeseries.Key]timeseries.Values // reused for each sample

	mu        sync.Mutex // guards the fields below
	lags      map[groupKey]int64
	lagsAt    time.Time
	freeSpace counters.Series[int64] // of the disk; -1 if unknown
}

// Record starts to keep the samples of the last 24 hours for Chart, until Close. They are saved to the file
// unless its path is empty. queues may be nil. Call Record once, before the first request.
func (s *Survey) Record(file timeseries.File, queues Queues) {
	r := &recorder{store: s.charts.store, diskFree: file.DiskFree, values: map[timeseries.Key]timeseries.Values{}}
	r.exchanges, _ = queues.(ExchangeSource)
	if file.Path != "" {
		s.stops = append(s.stops, r.store.Persist(file))
	}
	s.recorder.Store(r)
}

// sample takes the periodic sample of the streams, and records it.
func (s *Survey) sample(ctx context.Context, now time.Time) {
	s.sampler.sample(ctx, now)
	r := s.recorder.Load()
	if r == nil || ctx.Err() != nil || !now.Equal(now.Truncate(sampleEvery)) { // the first sample is not aligned
		return
	}
	clear(r.values)
	s.sampler.export(now.UnixMilli(), r.values)
	r.exportLags(now)
	free := r.diskFree()
	r.mu.Lock()
	r.freeSpace.Add(now.UnixMilli(), free, diskTrendMax)
	r.mu.Unlock()
	r.values[timeseries.Key{Kind: seriesNode}] = timeseries.Values{
		valueMemory: float32(prom.Resident()), valueDiskFree: float32(max(0, free)), valueObserved: 1}
	if r.exchanges != nil {
		r.exchanges.ExchangeRates(now, func(vhost, name string, in, out float64) {
			r.values[exchangeSeries(vhost, name)] = timeseries.Values{valueIn: float32(in), valueOut: float32(out)}
		})
	}
	r.store.Record(now, r.values)
	// Outdated metadata, as after a restart, would lack streams that exist.
	if now.Equal(now.Truncate(pruneEvery)) && front.Refresh(ctx, s.core.Cluster()) == nil {
		exists := map[core.StreamID]bool{}
		for _, st := range background.All(s.core.Streams().List("")) {
			exists[st.ID] = true
		}
		r.store.Retain(func(k timeseries.Key) bool { return k.Kind != seriesStream || exists[core.StreamID(k.ID)] })
	}
}

func streamSeries(id core.StreamID) timeseries.Key {
	return timeseries.Key{Kind: seriesStream, ID: uint64(id)}
}

func groupSeries(g groupKey) timeseries.Key {
	return timeseries.Key{Kind: seriesGroup, Name: string(g.protocol) + "\x00" + g.name}
}

func exchangeSeries(vhost, name string) timeseries.Key {
	return timeseries.Key{Kind: seriesExchange, Name: vhost + "\x00" + name}
}

// export adds the values of the streams and their totals, if the sample for that time succeeded.
func (s *sampler) export(at int64, values map[timeseries.Key]timeseries.Values) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.moments)
	if n == 0 || s.moments[n-1].At != at {
		return
	}
	total := s.moments[n-1]
	values[timeseries.Key{Kind: seriesCluster}] = timeseries.Values{
		valueIn: float32(total.In), valueOut: float32(*total.Out), valueBacklog: float32(total.Waiting), valueObserved: 1}
	var pacer background.Pacer
	for id, t := range s.led {
		pacer.Step()
		if r := t.rates(sampleEvery); r.known {
			values[streamSeries(id)] = timeseries.Values{valueIn: float32(max(0, r.in)),
				valueBacklog: float32(t.length() - t.Lent), valueObserved: 1}
		}
	}
	for id, delivered := range s.delivered.Series { // consumers may be connected to any node
		if rate := counters.Rate(delivered, sampleEvery); rate > 0 {
			v := values[streamSeries(id)]
			v[valueOut] = float32(rate)
			values[streamSeries(id)] = v
		}
	}
}

// exportLags adds the latest measurement of the groups' lag, unless it is outdated.
func (r *recorder) exportLags(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.lagsAt) > changeMax {
		return
	}
	for g, lag := range r.lags {
		r.values[groupSeries(g)] = timeseries.Values{valueBacklog: float32(lag), valueObserved: 1}
	}
}

// measureLags computes the lag of this node's groups for the recorder, at most once per lagEvery.
func (s *Survey) measureLags(ctx context.Context, now time.Time, groups []Group) {
	r := s.recorder.Load()
	if r == nil {
		return
	}
	r.mu.Lock()
	due := now.Sub(r.lagsAt) >= lagEvery
	r.mu.Unlock()
	if !due {
		return
	}
	lags := make(map[groupKey]int64, len(groups))
	if slices.ContainsFunc(groups, func(g Group) bool { return len(g.Partitions) > 0 }) {
		ends := s.logEnds(ctx)
		s.reportExpiries(ctx, groups, ends)
		for _, g := range groups {
			g.Partitions, g.Topics = slices.Clone(g.Partitions), nil // measure modifies them
			if g.measure(ends); g.Lag != nil {
				lags[g.key()] = *g.Lag
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lags, r.lagsAt = lags, now
}

// logEnds collects the first and end offsets of all partitions whose leaders respond.
func (s *Survey) logEnds(ctx context.Context) *figures {
	ctx, cancel := context.WithTimeout(ctx, sampleEvery/2)
	defer cancel()
	own, err := s.sampler.logReport(ctx)
	parts, _ := Gather[report](ctx, s.core.Cluster(), s.nodes, PartPath+"?of="+ofFigures+"&logs=1")
	if err == nil {
		parts = append(parts, Part[report]{V: *own})
	}
	all := &figures{of: map[core.StreamID]*figure{}}
	for _, p := range parts {
		for i := range p.V.Led {
			if f := &p.V.Led[i]; all.of[f.Stream] == nil || all.of[f.Stream].Committed < f.Committed {
				all.of[f.Stream] = f
			}
		}
	}
	return all
}

// logReport returns only the offsets of the streams that this node leads and that are not queues.
func (s *sampler) logReport(ctx context.Context) (*report, error) {
	all, err := s.ask(ctx)
	r := &report{}
	for i := range all {
		if f := &all[i]; !f.Queue {
			r.Led = append(r.Led, figure{Stream: f.Stream, Start: f.Start, Committed: f.Committed, Gap: f.Gap})
		}
	}
	return r, err
}
