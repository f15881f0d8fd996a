package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// timeline records the acknowledgments of some producers, and other events. It is safe for concurrent use.
type timeline struct {
	mu        sync.Mutex
	origin    time.Time // second 0 of the printed timeline
	producers []string
	seconds   map[string]map[int64][]acknowledgment // by producer and Unix time
	notes     []timedNote
}

type acknowledgment struct {
	at      int64 // Unix time in nanoseconds
	latency time.Duration
}

type timedNote struct {
	at   time.Time
	text string
}

// periodFigures describe the acknowledgments that a producer received in a period.
type periodFigures struct {
	rate float64 // per second
	p99  time.Duration
}

func (p periodFigures) String() string {
	if p.rate == 0 {
		return "0/s"
	}
	return fmt.Sprintf("%.0f/s, p99 %.1f ms", p.rate, ms(p.p99))
}

func newTimeline() *timeline {
	return &timeline{origin: time.Now(), seconds: map[string]map[int64][]acknowledgment{}}
}

// start starts a flow, and records its acknowledgments and its first failure under a name.
func (t *timeline) start(ctx context.Context, producer string, f *flow) {
	f.observe = func(latency time.Duration, err error) {
		if err == nil {
			t.add(producer, time.Now(), latency)
		} else if ctx.Err() == nil {
			f.firstError.Do(func() { t.note("%s: first failed message: %v", producer, err) })
		}
	}
	f.start(ctx)
}

func (t *timeline) add(producer string, at time.Time, latency time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.seconds[producer] == nil {
		t.producers, t.seconds[producer] = append(t.producers, producer), map[int64][]acknowledgment{}
	}
	t.seconds[producer][at.Unix()] = append(t.seconds[producer][at.Unix()], acknowledgment{at.UnixNano(), latency})
}

func (t *timeline) setOrigin(origin time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.origin = origin
}

func (t *timeline) note(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.notes = append(t.notes, timedNote{time.Now(), fmt.Sprintf(format, args...)})
}

// period returns a producer's figures for the acknowledgments that arrived in a period.
func (t *timeline) period(producer string, from time.Time, length time.Duration) periodFigures {
	t.mu.Lock()
	defer t.mu.Unlock()
	var latencies delays
	until := from.Add(length)
	for second := from.Unix(); second <= until.Unix(); second++ {
		for _, a := range t.seconds[producer][second] {
			if a.at >= from.UnixNano() && a.at < until.UnixNano() {
				latencies.add(a.latency)
			}
		}
	}
	return periodFigures{float64(len(latencies.all)) / length.Seconds(), latencies.at(0.99)[0]}
}

// String returns the events, and at the end of each second the producers' figures for that second.
func (t *timeline) String() string {
	t.mu.Lock()
	origin, lines, producers := t.origin, slices.Clone(t.notes), slices.Sorted(slices.Values(t.producers))
	first := origin.Unix()
	for _, seconds := range t.seconds {
		for second := range seconds {
			first = min(first, second)
		}
	}
	t.mu.Unlock()
	for end := origin.Add(time.Duration(first-origin.Unix()+1) * time.Second); end.Before(time.Now()); end = end.Add(time.Second) {
		var columns []string
		for _, producer := range producers {
			columns = append(columns, fmt.Sprintf("%s: %-24v", producer, t.period(producer, end.Add(-time.Second), time.Second)))
		}
		lines = append(lines, timedNote{end, strings.TrimSpace(strings.Join(columns, " "))})
	}
	slices.SortStableFunc(lines, func(a, b timedNote) int { return cmp.Compare(a.at.UnixNano(), b.at.UnixNano()) })
	var text strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&text, "%s %+6.1f s  %s\n", line.at.UTC().Format("15:04:05.000"), line.at.Sub(origin).Seconds(), line.text)
	}
	return text.String()
}
