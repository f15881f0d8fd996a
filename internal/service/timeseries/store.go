package timeseries

import (
	"slices"
	"sort"
	"sync"
	"time"

	"trine/internal/util/background"
)

// Resolution is the length of the intervals over which samples are averaged, and how many intervals are kept.
type Resolution struct {
	Step      time.Duration
	Intervals int
}

// Resolutions lists the resolutions of every series, finest first. They are part of the file format.
var Resolutions = [...]Resolution{{5 * time.Second, 120}, {time.Minute, 60}, {5 * time.Minute, 288}}

// Interval returns the number of the interval that contains t, counted from 1970.
func (r Resolution) Interval(t time.Time) uint32 { return uint32(t.Unix() / int64(r.Step/time.Second)) }

// Limits of a Store.
const (
	seriesMax = 50_000
	pointsMax = 1_000_000

	unlimitedLength = 300 // more points than any resolution needs
)

// Key identifies a series. Kind must not be 0. A series that has neither an ID nor a name is never shortened.
type Key struct {
	Kind uint8
	ID   uint64
	Name string
}

// countsKey identifies the series that has a point with the number of samples for each interval in which the node ran.
var countsKey = Key{}

// Values are the measurements of one series at one time. The caller defines their meaning.
type Values [4]float32

// point holds the averages of an interval. They also apply to later intervals, until the next point.
type point struct {
	interval uint32
	values   Values
}

// track is a series at one resolution. Its values are zero before the first point.
type track struct {
	points []point
	since  uint32 // earlier intervals were dropped to save memory, so they are unknown
}

type series struct {
	tracks [len(Resolutions)]track
	dirty  bool // changed since it was saved
}

// Store holds all series of a node. It is safe for concurrent use.
type Store struct {
	mu        sync.Mutex
	series    map[Key]*series
	last      time.Time // of the latest sample
	unsaved   time.Time // of the earliest sample that is not saved; zero if there is none
	pointsMax int
	lengthMax int // points per track; lowered while the store is full
}

// New returns an empty Store.
func New() *Store {
	return &Store{series: map[Key]*series{}, pointsMax: pointsMax, lengthMax: unlimitedLength}
}

// Record adds a sample of every series. Series that are not in values are zero.
func (s *Store) Record(at time.Time, values map[Key]Values) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at.Equal(s.last) {
		return
	}
	s.last = at
	if s.unsaved.IsZero() || at.Before(s.unsaved) {
		s.unsaved = at
	}
	var pacer background.Pacer
	for key, v := range values {
		pacer.Step()
		if s.series[key] == nil && v != (Values{}) && len(s.series) < seriesMax {
			s.series[key] = &series{}
		}
	}
	var intervals [len(Resolutions)]uint32
	for i, r := range Resolutions {
		intervals[i] = r.Interval(at)
	}
	counts, total := s.count(intervals), 0
	for key, one := range s.series {
		if pacer.Step(); key == countsKey {
			continue
		}
		v, points := values[key], 0
		for i := range one.tracks {
			t := &one.tracks[i]
			one.dirty = t.average(intervals[i], v, counts[i]) || one.dirty
			t.expire(intervals[i] - uint32(Resolutions[i].Intervals))
			points += len(t.points)
		}
		if total += points; points == 0 && !one.dirty {
			delete(s.series, key)
		}
	}
	s.enforceLimit(total)
}

// count adds one to the number of samples in the given intervals, and returns these numbers.
func (s *Store) count(intervals [len(Resolutions)]uint32) (counts [len(Resolutions)]float32) {
	one := s.series[countsKey]
	if one == nil {
		one = &series{}
		s.series[countsKey] = one
	}
	one.dirty = true
	for i, interval := range intervals {
		t := &one.tracks[i]
		counts[i] = t.samples(interval) + 1
		t.points = append(t.points[:t.search(interval)], point{interval, Values{counts[i]}})
		t.expire(interval - uint32(Resolutions[i].Intervals))
	}
	return counts
}

// search returns the position of the first point at or after an interval.
func (t *track) search(interval uint32) int {
	if n := len(t.points); n == 0 || t.points[n-1].interval < interval {
		return n
	}
	return sort.Search(len(t.points), func(i int) bool { return t.points[i].interval >= interval })
}

// at returns the values of an interval.
func (t *track) at(interval uint32) Values {
	if i := t.search(interval + 1); i > 0 {
		return t.points[i-1].values
	}
	return Values{}
}

// samples returns the number of samples in an interval. The track must belong to countsKey.
func (t *track) samples(interval uint32) float32 {
	if i := t.search(interval); i < len(t.points) && t.points[i].interval == interval {
		return t.points[i].values[0]
	}
	return 0
}

// average includes the nth sample of an interval in its averages, and reports whether the track changed. Points of
// later intervals, which exist after the clock was set back, are dropped.
func (t *track) average(interval uint32, sample Values, n float32) (changed bool) {
	old, mean := t.at(interval), sample
	if n > 1 {
		for i := range mean {
			mean[i] = old[i] + (sample[i]-old[i])/n
		}
	}
	if mean == old && t.search(interval+1) == len(t.points) {
		return false
	}
	t.points, t.since = t.points[:t.search(interval)], min(t.since, interval)
	if mean != t.at(interval) {
		t.points = append(t.points, point{interval, mean})
	}
	return true
}

// expire drops the points that are not needed for the intervals from oldest on.
func (t *track) expire(oldest uint32) {
	n := 0
	for n+1 < len(t.points) && t.points[n+1].interval <= oldest {
		n++
	}
	if n < len(t.points) && t.points[n].interval <= oldest && t.points[n].values == (Values{}) {
		n++
	}
	t.drop(n)
}

// drop removes the first n points, and releases memory that has become unused.
func (t *track) drop(n int) {
	if n == 0 {
		return
	}
	if t.points = slices.Delete(t.points, 0, n); cap(t.points) > 2*len(t.points)+2 {
		t.points = slices.Clone(t.points)
	}
}

// enforceLimit shortens the longest tracks until the store has at most pointsMax points.
func (s *Store) enforceLimit(total int) {
	if total < s.pointsMax/10*9 {
		s.lengthMax = min(s.lengthMax+1, unlimitedLength)
	}
	for total > s.pointsMax && s.lengthMax > 1 {
		total = 0
		for key, one := range s.series {
			for i := range one.tracks {
				t := &one.tracks[i]
				if excess := len(t.points) - s.lengthMax; excess > 0 && (key.ID != 0 || key.Name != "") {
					t.drop(excess)
					t.since = t.points[0].interval
				}
				total += len(t.points)
			}
		}
		if total > s.pointsMax {
			s.lengthMax = s.lengthMax * 9 / 10
		}
	}
}

// Retain deletes the series for which keep returns false.
func (s *Store) Retain(keep func(Key) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.series {
		if key != countsKey && !keep(key) {
			delete(s.series, key)
		}
	}
}

// Average is the mean of the samples that a node took in one interval. Nodes exchange its JSON form.
type Average struct {
	Interval uint32  `json:"interval"`
	Samples  float32 `json:"samples"`
	Values   Values  `json:"values"`
}

// Query returns the sum of some series for the intervals from first to last of Resolutions[resolution]. It omits
// the intervals in which the node took no samples, and those that were dropped to save memory.
func (s *Store) Query(keys []Key, resolution int, first, last uint32) []Average {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, counts := []Average{}, s.series[countsKey]
	if counts == nil {
		return all
	}
	var tracks []*track
	for _, key := range keys {
		if one := s.series[key]; one != nil {
			tracks = append(tracks, &one.tracks[resolution])
			first = max(first, one.tracks[resolution].since)
		}
	}
	for _, count := range counts.tracks[resolution].points {
		if count.interval < first || count.interval > last {
			continue
		}
		sum := Average{Interval: count.interval, Samples: count.values[0]}
		for _, t := range tracks {
			for i, v := range t.at(count.interval) {
				sum.Values[i] += v
			}
		}
		all = append(all, sum)
	}
	return all
}
