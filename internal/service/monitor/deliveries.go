package monitor

import (
	"trine/internal/core"
	"trine/internal/service/counters"
)

// sampleDeliveries records how many messages of each stream this node's clients have received.
func (s *sampler) sampleDeliveries(at int64, traffic map[core.StreamID]counters.Traffic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delivered.Sample(at, retention(len(s.delivered.Series)), func(add func(core.StreamID, uint64)) {
		for id, t := range traffic {
			add(id, t.Out.Messages)
		}
	})
}

// deliveryRates returns the messages per second, over rateOver, of the streams that had deliveries.
func (s *sampler) deliveryRates() map[core.StreamID]float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[core.StreamID]float64{}
	for id, series := range s.delivered.Series {
		if rate := counters.Rate(series, rateOver); rate > 0 {
			all[id] = round(rate)
		}
	}
	return all
}

// deliveryHistory returns a stream's delivery rate at each sample since its first delivery.
func (s *sampler) deliveryHistory(id core.StreamID) (all []Moment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	samples := s.delivered.Series[id].Expand(retention(1))
	for i := 1; i < len(samples); i++ {
		if samples[i].Value > 0 && samples[i-1].At%sampleEvery.Milliseconds() == 0 {
			out := round(counters.Rate(samples[i-1:i+1], sampleEvery))
			all = append(all, Moment{At: samples[i].At, Out: &out})
		}
	}
	return all
}
