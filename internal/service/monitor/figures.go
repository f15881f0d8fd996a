package monitor

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/background"
)

// report is what one node tells of the streams that it leads.
type report struct {
	Led     []figure                  `json:"led"`
	Given   map[core.StreamID]float64 `json:"given,omitempty"` // messages that its clients get, a second
	Moments []Moment                  `json:"moments"`
	HasLags bool                      `json:"has_lags,omitempty"` // older releases do not report figure.StoredLag
}

// figure is one stream. Where nothing is known of its past, Rates is nil.
type figure struct {
	Stream    core.StreamID `json:"s"`
	Start     core.Offset   `json:"f,omitempty"`
	Committed core.Offset   `json:"e,omitempty"`
	Bytes     int64         `json:"b,omitempty"`
	Queue     bool          `json:"q,omitempty"`
	Ready     int64         `json:"w,omitempty"`
	Lent      int64         `json:"u,omitempty"`
	Waiting   int64         `json:"wb,omitempty"`
	Consumers int           `json:"c,omitempty"`
	Rates     *[3]float64   `json:"r,omitempty"` // in, settled, change
	Low       int64         `json:"l,omitempty"` // see track
	Since     int64         `json:"t,omitempty"`
	Tier      *Tier         `json:"tier,omitempty"`

	Gap core.OffsetGap `json:"g,omitzero"` // older releases do not send it

	StoredLag *int64 `json:"sl,omitempty"` // of the stored offset that is furthest behind; nil if there is none
	knowsLag  bool   // see report.HasLags
}

// report tells how the streams are now that this node leads, and what its clients get.
func (s *Survey) report(ctx context.Context) (*report, error) {
	r, err := s.sampler.report(ctx)
	if err != nil || s.traffic == nil {
		return r, err
	}
	r.Given = s.sampler.deliveryRates()
	return r, nil
}

// report tells of the streams.
func (s *sampler) report(ctx context.Context) (*report, error) {
	all, err := s.ask(ctx)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &report{Led: make([]figure, len(all)), Moments: slices.Clone(s.moments), HasLags: true}
	for i, f := range background.All(all) {
		r.Led[i] = figure{Stream: f.Stream, Start: f.Start, Committed: f.Committed, Bytes: f.Bytes, Queue: f.Queue, Ready: f.Ready,
			Lent: f.Lent, Waiting: f.Waiting, Consumers: f.Consumers, Tier: TierOf(&f), Gap: f.Gap}
		if f.HasOffsets {
			r.Led[i].StoredLag = new(lagAfter(f.LowestOffset, f.Start, f.Committed, f.Gap))
		}
		t := s.led[f.Stream]
		if t == nil {
			continue
		}
		if x := t.rates(rateOver); x.known {
			r.Led[i].Rates = &[3]float64{round(x.in), round(x.settled), round(x.change)}
		}
		r.Led[i].Low, r.Led[i].Since = t.low, t.since
	}
	return r, nil
}

// round leaves two digits of a rate: more mean nothing.
func round(rate float64) float64 { return math.Round(rate*100) / 100 }

// figures are those of all nodes.
type figures struct {
	of      map[core.StreamID]*figure
	tiers   map[core.StreamID]*Tier
	given   map[core.StreamID]float64 // nil: nobody counts it
	moments []Moment
	silent  []core.NodeID
}

func (s *Survey) askFigures(ctx context.Context) (*figures, error) {
	parts, silent := Gather[report](ctx, s.core.Cluster(), s.nodes, PartPath+"?of="+ofFigures)
	own, err := s.report(ctx)
	if err != nil {
		return nil, err
	}
	all := &figures{of: make(map[core.StreamID]*figure, len(own.Led)*(1+len(parts))), tiers: map[core.StreamID]*Tier{}, silent: silent}
	if s.traffic != nil {
		all.given = map[core.StreamID]float64{}
	}
	add := func(r *report) {
		for id, n := range r.Given {
			if all.given != nil {
				all.given[id] += n
			}
		}
		for i := range background.All(r.Led) {
			f := &r.Led[i]
			f.knowsLag = r.HasLags
			if old := all.of[f.Stream]; old == nil || old.Committed <= f.Committed { // it may have moved meanwhile
				if all.of[f.Stream] = f; f.Tier != nil {
					all.tiers[f.Stream] = f.Tier
				}
			}
		}
	}
	add(own)
	reports := map[core.NodeID][]Moment{s.core.Self().Node: own.Moments}
	for i := range parts {
		add(&parts[i].V)
		reports[parts[i].Node] = parts[i].V.Moments
	}
	now := front.Time(s.core.Cluster())
	byNode := s.totals.merge(reports, now)
	all.moments = total(byNode, reports, now)
	markPartial(all.moments, byNode, s.core.Cluster().Nodes())
	return all, nil
}

// latest is which moments are known where each node tells of the time that it led. The last ones have to come from all.
func latest(of [][]Moment, now time.Time) func(int64, int) bool {
	return func(at int64, tellers int) bool {
		return tellers == len(of) || now.UnixMilli()-at > 2*sampleEvery.Milliseconds()
	}
}

// sum adds what several tell of the same moments, and keeps those that count.
func sum(of [][]Moment, counts func(at int64, tellers int) bool) []Moment {
	at, told := map[int64]*Moment{}, map[int64]int{}
	for _, ms := range of {
		for _, m := range ms {
			told[m.At]++
			if have := at[m.At]; have != nil {
				have.In, have.Waiting = round(have.In+m.In), have.Waiting+m.Waiting
				if m.Out != nil && have.Out != nil {
					both := round(*have.Out + *m.Out)
					have.Out = &both
				}
			} else {
				at[m.At] = &m
			}
		}
	}
	all := make([]Moment, 0, len(at))
	for t, m := range at {
		if counts(t, told[t]) {
			all = append(all, *m)
		}
	}
	slices.SortFunc(all, func(a, b Moment) int { return cmp.Compare(a.At, b.At) })
	return all[max(0, len(all)-momentsMax):]
}
