package wal

import "time"

// FlushBounds are the upper bounds of the buckets of FlushTimes, in seconds. The last bucket is unbounded.
var FlushBounds = [13]float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10}

// FlushTimes is a histogram of the durations of flushes.
type FlushTimes struct {
	Counts  [len(FlushBounds) + 1]uint64
	Seconds float64 // their sum
}

func (t *FlushTimes) add(d time.Duration) {
	s, class := d.Seconds(), 0
	for class < len(FlushBounds) && s > FlushBounds[class] {
		class++
	}
	t.Counts[class]++
	t.Seconds += s
}

// Stats counts the work of a log since it was created.
type Stats struct {
	Bytes, Writes, Flushes int64
	Recycled               int64 // files
	FlushTimes             FlushTimes
}

// Stats returns the counters. It never waits for the disk.
func (l *Log) Stats() Stats {
	l.statsMu.Lock()
	defer l.statsMu.Unlock()
	return l.stats
}

func (l *Log) countWrite(bytes int64) {
	l.statsMu.Lock()
	defer l.statsMu.Unlock()
	l.stats.Bytes += bytes
	l.stats.Writes++
}

func (l *Log) countFlush(took time.Duration) {
	l.statsMu.Lock()
	defer l.statsMu.Unlock()
	l.stats.FlushTimes.add(took)
	l.stats.Flushes++
}
