package metrics

import "trine/internal/util/prom"

// Storage holds the statistics of a node's journal.
type Storage struct {
	Flushes, LogWrites, LogBytes, SegmentBytes, CopiedBytes, Unflushed int64
	LogFiles, FilesOpen, Damaged                                       int

	FlushBounds  []float64 // the histogram of flush latencies
	FlushCounts  []uint64
	FlushSeconds float64
}

// AddTo adds the metrics to a page.
func (s *Storage) AddTo(p *prom.Page) {
	p.One("trine_disk_flushes_total", prom.Counter, "Total number of write-ahead log flushes.", float64(s.Flushes))
	p.One("trine_disk_log_writes_total", prom.Counter, "Total number of write-ahead log writes. Several writes can share one flush.", float64(s.LogWrites))
	p.One("trine_disk_log_bytes_total", prom.Counter, "Total bytes written to the write-ahead log.", float64(s.LogBytes))
	p.One("trine_disk_segment_bytes_total", prom.Counter, "Total bytes written to segments without an immediate flush.", float64(s.SegmentBytes))
	p.One("trine_disk_copied_bytes_total", prom.Counter, "Total bytes rewritten by the log cleaner.", float64(s.CopiedBytes))
	p.One("trine_disk_unflushed_bytes", prom.Gauge, "Bytes in segments that are not yet known to be flushed.", float64(s.Unflushed))
	p.One("trine_disk_log_files", prom.Gauge, "Number of write-ahead log files in use.", float64(s.LogFiles))
	p.One("trine_disk_files_open", prom.Gauge, "Number of open files in the data directory.", float64(s.FilesOpen))
	p.One("trine_disk_streams_damaged", prom.Gauge, "Number of replicas on this node that have lost flushed data.", float64(s.Damaged))
	p.Family("trine_flush_seconds", prom.Histogram, "Latency of write-ahead log flushes (fsync).")
	p.Buckets("", s.FlushBounds, s.FlushCounts, s.FlushSeconds)
}
