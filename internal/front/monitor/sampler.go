package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/counters"
	"trine/internal/front/interop/sharing"
)

// sampleEvery is how far apart samples are. They are taken at whole multiples of it, so that the
// nodes' can be added.
const sampleEvery = 5 * time.Second

// How much is remembered: samples of the node and of one stream, and of all streams together. A stream
// that rests needs two.
const (
	momentsMax = 120
	pointsMax  = 120
	pointsMin  = 6
	pointsAll  = 200_000
)

// rateOver is the time over which rates are worked out: shorter ones jump.
const rateOver = 3 * sampleEvery

// sampler remembers how the streams were that this node leads, at the last whole multiples of
// sampleEvery.
type sampler struct {
	core  front.Core
	given *counters.Tally // what this node's clients get; nil: nobody counts it
	stop  context.CancelFunc
	done  sync.WaitGroup

	mu      sync.Mutex // guards all below
	led     map[core.StreamID]*track
	former  map[core.StreamID][]*track // of earlier leaderships within historyFor, oldest first
	moments []Moment                   // the newest last
	handed  []handed                   // likewise
}

// track is one stream that this node leads.
type track struct {
	core.Figures
	seen     int64
	internal bool
	points   []point // the newest last; of equal ones in a row the first and the last
	low      int64   // the least that waited since then
	since    int64   // when it was so low last
}

// point is how a stream was at one moment.
type point struct {
	at     int64
	length int64 // messages that wait and that consumers have; of a log all that it stores
	lent   int64 // those that consumers have
	end    core.Offset
}

// Moment is how much there was, and came and went a second, at one moment.
type Moment struct {
	At      int64    `json:"at"` // ms since 1970
	In      float64  `json:"in"`
	Out     *float64 `json:"out,omitempty"`
	Waiting int64    `json:"waiting"`           // of a topic: what it stores
	Partial bool     `json:"partial,omitempty"` // the sample of some node is missing from the sum
}

func newSampler(c front.Core, given *counters.Tally) *sampler {
	ctx, stop := context.WithCancel(context.Background())
	s := &sampler{core: c, given: given, stop: stop, led: map[core.StreamID]*track{}}
	s.done.Go(func() { s.run(ctx) }) // waited for by close
	return s
}

func (s *sampler) close() {
	s.stop()
	s.done.Wait()
}

func (s *sampler) run(ctx context.Context) {
	for at := time.Now(); ; {
		s.sample(ctx, at)
		at = time.Now().Truncate(sampleEvery).Add(sampleEvery)
		select {
		case <-time.After(time.Until(at)):
		case <-ctx.Done():
			return
		}
	}
}

// ask asks the node for what it leads.
func (s *sampler) ask(ctx context.Context) ([]core.Figures, error) {
	ctx, cancel := context.WithTimeout(ctx, sampleEvery/2)
	defer cancel()
	told := make(chan []core.Figures, 1)
	s.core.Log().Figures(func(all []core.Figures) { told <- all })
	select {
	case all := <-told:
		return all, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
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
			for _, st := range s.core.Streams().List("") {
				internal[st.ID] = sharing.ObjectOf(st).Internal
			}
		}
		return internal[id]
	})
	if s.given != nil {
		traffic := s.given.Streams()
		s.mu.Lock()
		s.note(now.UnixMilli(), traffic)
		s.mu.Unlock()
	}
}

// take adds a sample. internal is asked of streams that were not led before.
func (s *sampler) take(at int64, all []core.Figures, internal func(core.StreamID) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	most := min(pointsMax, max(pointsMin, pointsAll/max(1, len(all))))
	for i := range all {
		t := s.led[all[i].Stream]
		if t == nil {
			t = &track{internal: internal(all[i].Stream), since: at, low: all[i].Ready}
			s.led[all[i].Stream] = t
		}
		t.Figures, t.seen = all[i], at
		t.add(at, most)
	}
	m, settled := Moment{At: at}, 0.0
	for id, t := range s.led {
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
		total := s.given.Total()
		settled = total.All().OutRate.Messages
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
		return t.Ready + t.Lent
	}
	return int64(t.Committed - t.Start)
}

// add adds the point of the last sample.
func (t *track) add(at int64, most int) {
	if t.Ready <= t.low {
		t.low, t.since = t.Ready, at
	}
	p := point{at, t.length(), t.Lent, t.Committed}
	if n := len(t.points); n > 1 && t.points[n-1].same(p) && t.points[n-2].same(p) {
		t.points[n-1].at = at
		if n == 2 && cap(t.points) > 2 { // it rests
			t.points = append(make([]point, 0, 2), t.points...)
		}
		return
	}
	oldest := at - int64(most-1)*sampleEvery.Milliseconds()
	old := 0
	for old+1 < len(t.points) && t.points[old+1].at <= oldest {
		old++
	}
	t.points = append(slices.Delete(t.points, 0, old), p)
}

func (p point) same(o point) bool { return p.length == o.length && p.lent == o.lent && p.end == o.end }

// rates is what changed a second; known is false where one sample is all that there is.
type rates struct {
	in, settled, change float64
	known               bool
}

// rates gives those over about so long before the last sample.
func (t *track) rates(over time.Duration) rates {
	n := len(t.points)
	if n < 2 {
		return rates{}
	}
	last := t.points[n-1]
	from, i := last.at-over.Milliseconds(), n-2
	for i > 0 && t.points[i].at > from {
		i--
	}
	first := t.points[i]
	if first.same(t.points[i+1]) { // those between them were left out
		first.at = max(first.at, from)
	}
	past := float64(last.at-first.at) / 1000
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
	every := sampleEvery.Milliseconds()
	for i := 1; i < len(t.points); i++ {
		a, b := t.points[i-1], t.points[i]
		if a.at%every != 0 {
			continue // of the first sample, which had a time of its own
		}
		for ; a.same(b) && a.at+every < b.at; a.at += every { // those between were left out
			m := Moment{At: a.at + every, Waiting: a.length - a.lent}
			if t.Queue || s.given != nil {
				m.Out = new(float64)
			}
			all = append(all, m)
		}
		past := float64(b.at-a.at) / 1000
		m := Moment{At: b.at, In: round(float64(b.end-a.end) / past), Waiting: b.length - b.lent}
		if t.Queue {
			out := round(max(0, m.In-float64(b.length-a.length)/past))
			m.Out = &out
		} else if s.given != nil {
			m.Out = new(float64) // see givenThen
		}
		all = append(all, m)
	}
	return all
}
