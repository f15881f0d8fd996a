package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"trine/internal/journal"
)

// diskCollector shows what the journal counts.
type diskCollector struct {
	stats   func() journal.Stats
	figures []diskFigure
}

type diskFigure struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
	of   func(*journal.Stats) int64
}

func newDiskCollector(stats func() journal.Stats) *diskCollector {
	c := &diskCollector{stats: stats}
	add := func(kind prometheus.ValueType, name, help string, of func(*journal.Stats) int64) {
		c.figures = append(c.figures, diskFigure{prometheus.NewDesc("trine_disk_"+name, help, nil, nil), kind, of})
	}
	const total, now = prometheus.CounterValue, prometheus.GaugeValue
	add(total, "flushes_total", "Flushes of the write-ahead log.", func(s *journal.Stats) int64 { return s.Flushes })
	add(total, "log_writes_total", "Writes to the write-ahead log; several share a flush.",
		func(s *journal.Stats) int64 { return s.LogWrites })
	add(total, "log_bytes_total", "Bytes written to the write-ahead log.", func(s *journal.Stats) int64 { return s.LogBytes })
	add(total, "segment_bytes_total", "Bytes written to segments without a flush of their own.",
		func(s *journal.Stats) int64 { return s.SegmentBytes })
	add(now, "unflushed_bytes", "Bytes in segments that are not known to be flushed.",
		func(s *journal.Stats) int64 { return s.Unflushed })
	add(total, "copied_bytes_total", "Bytes that the cleaner copied on.", func(s *journal.Stats) int64 { return s.CopiedBytes })
	add(now, "log_files", "Files of the write-ahead log that are needed.", func(s *journal.Stats) int64 { return int64(s.LogFiles) })
	add(now, "files_open", "Open files of the data directory.", func(s *journal.Stats) int64 { return int64(s.FilesOpen) })
	add(now, "streams_damaged", "Streams of which this node's copy lacks bytes that were flushed.",
		func(s *journal.Stats) int64 { return int64(s.Damaged) })
	return c
}

// Describe tells the figures.
func (c *diskCollector) Describe(out chan<- *prometheus.Desc) {
	for _, f := range c.figures {
		out <- f.desc
	}
}

// Collect reads them.
func (c *diskCollector) Collect(out chan<- prometheus.Metric) {
	s := c.stats()
	for _, f := range c.figures {
		out <- prometheus.MustNewConstMetric(f.desc, f.kind, float64(f.of(&s)))
	}
}
