package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/counters"
	"trine/internal/util/background"
)

const sampleEvery = counters.Interval

// How much is remembered: samples of the node and of one stream, and of all streams together. A stream
// that rests needs two.
const (
	momentsMax = 120
	pointsMax  = 120
	pointsMin  = 6
	pointsAll  = 200_000
)

// retention returns how long samples are kept if there are so many streams.
func retention(streams int) time.Duration {
	return time.Duration(min(pointsMax, max(pointsMin, pointsAll/max(1, streams)))-1) * sampleEvery
}

// rateOver is the time over which rates are worked out: shorter ones jump.
const rateOver = 3 * sampleEvery

// sampler remembers how the streams were that this node leads, at the last whole multiples of
// sampleEvery.
type sampler struct {
	core  front.Core
	given *counters.Tally // counts deliveries to this node's clients; optional

	mu      sync.Mutex // guards all below
	led     map[core.StreamID]*track
	former  map[core.StreamID][]*track // of earlier leaderships within historyFor, oldest first
	moments []Moment                   // the newest last

	setAside map[core.StreamID]int64 // replaced instead of modified

	delivered      counters.SeriesMap[core.StreamID, uint64] // messages, to this node's clients
	deliveredTotal counters.Series[uint64]
}

// track is one stream that this node leads.
type track struct {
	core.Figures
	seen     int64
	internal bool
	entered  int64 // messages up to Committed; summed by sample, because a takeover replaces Gap
	points   counters.Series[point]

	// The backlog has been growing since the time since, when it had low messages. It reached its maximum, high, at the
	// time highAt.
	low, since   int64
	high, highAt int64
}

// point is how a stream was at one moment.
type point struct {
	length int64 // messages that wait and that consumers have; of a log all that it stores
	lent   int64 // those that consumers have
	end    int64 // track.entered
}

// Moment is how much there was, and came and went a second, at one moment.
type Moment struct {
	At      int64    `json:"at"` // ms since 1970
	In      float64  `json:"in"`
	Out     *float64 `json:"out,omitempty"`
	Waiting int64    `json:"waiting"`           // of a topic: what it stores
	Partial bool     `json:"partial,omitempty"` // the sample of some node is missing from the sum
}

// ask asks the node for what it leads.
func (s *sampler) ask(ctx context.Context) ([]core.Figures, error) {
	ctx, cancel := context.WithTimeout(ctx, sampleEvery/2)
	defer cancel()
	return ledFigures(ctx, s.core.Log())
}

// sample takes one. A node that does not answer in time has none for that moment.
func (s *sampler) sample(ctx context.Context, now time.Time) {
	all, err := s.ask(ctx)
	if err != nil {
		return
	}
	var internal map[core.StreamID]bool
	s.take(now.UnixMilli(), all, func(id core.StreamID) bool {
		if internal == nil {
			internal = map[core.StreamID]bool{}
			for _, st := range background.All(s.core.Streams().List("")) {
				internal[st.ID] = sharing.ObjectOf(st).Internal
			}
		}
		return internal[id]
	})
	if s.given != nil {
		s.sampleDeliveries(now.UnixMilli(), s.given.Streams())
	}
}

// take adds a sample. internal is asked of streams that were not led before.
func (s *sampler) take(at int64, all []core.Figures, internal func(core.StreamID) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keep := retention(len(all))
	var pacer background.Pacer
	s.setAside = map[core.StreamID]int64{}
	for i := range all {
		pacer.Step()
		if all[i].SetAside > 0 {
			s.setAside[all[i].Stream] = all[i].SetAside
		}
		t := s.led[all[i].Stream]
		if t == nil {
			t = &track{internal: internal(all[i].Stream), since: at, low: all[i].Ready}
			s.led[all[i].Stream] = t
		}
		t.entered += all[i].Gap.Count(t.Committed, all[i].Committed)
		t.Figures, t.seen = all[i], at
		t.add(at, keep)
	}
	m, settled := Moment{At: at}, 0.0
	for id, t := range s.led {
		pacer.Step()
		if t.seen != at {
			s.retire(id, t) // gone, or another node leads it
			continue
		}
		if !t.internal {
			r := t.rates(sampleEvery)
			m.In, settled, m.Waiting = m.In+r.in, settled+r.settled, m.Waiting+t.Ready
		}
	}
	for id, tracks := range s.former {
		if s.former[id] = slices.DeleteFunc(tracks, func(t *track) bool { return at-t.seen > historyFor.Milliseconds() }); len(s.former[id]) == 0 {
			delete(s.former, id)
		}
	}
	if s.given != nil {
		s.deliveredTotal.Add(at, s.given.Total().Out.Messages, sampleEvery)
		settled = counters.Rate(s.deliveredTotal, sampleEvery)
	}
	out := round(settled)
	m.In, m.Out = round(m.In), &out
	if at%sampleEvery.Milliseconds() != 0 { // the first one
		return
	}
	if s.moments = append(s.moments, m); len(s.moments) > momentsMax {
		s.moments = slices.Delete(s.moments, 0, 1)
	}
}

// formerMax limits the streams whose samples are kept after their leadership has moved, or they were deleted.
const formerMax = pointsAll / pointsMax

// retire keeps the samples of a stream that this node no longer leads. Lock held.
func (s *sampler) retire(id core.StreamID, t *track) {
	delete(s.led, id)
	if s.former == nil {
		s.former = map[core.StreamID][]*track{}
	}
	if len(t.points) > 1 && len(s.former) < formerMax {
		s.former[id] = append(s.former[id], t)
	}
}

func (t *track) length() int64 {
	if t.Queue {
		return t.Ready + t.Lent + t.Delayed + t.Forwarding
	}
	return t.Gap.Count(t.Start, t.Committed)
}

// add adds the point of the last sample.
func (t *track) add(at int64, keep time.Duration) {
	if t.Ready > t.high {
		t.high, t.highAt = t.Ready, at
	}
	if t.Ready <= t.low || at-t.highAt >= growsFor.Milliseconds() { // the growth has ended, or has not begun
		t.low, t.high, t.since = t.Ready, t.Ready, at
	}
	t.points.Add(at, point{t.length(), t.Lent, t.entered}, keep)
}

// rates is what changed a second; known is false where one sample is all that there is.
type rates struct {
	in, settled, change float64
	known               bool
}

// rates gives those over about so long before the last sample.
func (t *track) rates(over time.Duration) rates {
	first, last, past := t.points.Window(over)
	if past <= 0 {
		return rates{}
	}
	r := rates{in: float64(last.end-first.end) / past, change: float64(last.length-first.length) / past, known: true}
	if t.Queue {
		r.settled = max(0, r.in-r.change)
	}
	return r
}

// history gives what is remembered of a stream, a moment for each sample.
func (s *sampler) history(id core.StreamID) (all []Moment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.former[id] {
		all = append(all, s.expand(t)...)
	}
	if t := s.led[id]; t != nil {
		all = append(all, s.expand(t)...)
	}
	return all
}

// expand returns a moment for each sample of a track. Lock held.
func (s *sampler) expand(t *track) (all []Moment) {
	points := t.points.Expand(retention(1))
	for i := 1; i < len(points); i++ {
		if points[i-1].At%sampleEvery.Milliseconds() != 0 {
			continue // the first sample is not aligned with those of other nodes
		}
		a, b, past := points[i-1].Value, points[i].Value, float64(points[i].At-points[i-1].At)/1000
		m := Moment{At: points[i].At, In: round(float64(b.end-a.end) / past), Waiting: b.length - b.lent}
		if t.Queue {
			out := round(max(0, m.In-float64(b.length-a.length)/past))
			m.Out = &out
		} else if s.given != nil {
			m.Out = new(float64) // see deliveryHistory
		}
		all = append(all, m)
	}
	return all
}

// SetAside returns the number of messages that the queues led by this node had set aside at the latest sample.
func (s *Survey) SetAside() map[core.StreamID]int64 {
	if s.sampler == nil {
		return nil
	}
	s.sampler.mu.Lock()
	defer s.sampler.mu.Unlock()
	return s.sampler.setAside
}
