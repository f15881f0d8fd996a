package journal

import (
	"trine/internal/journal/format"
	"trine/internal/journal/overlay"
	"trine/internal/journal/recovery"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
	"trine/internal/journal/writer"
)

// Refusal is a write that had no effect, and the reason.
type Refusal = writer.Rejection

// LogGrowBytesMax is the largest value of Options.LogGrowBytes.
const LogGrowBytesMax = wal.GrowBytesMax

var (
	// Castagnoli is the table for all checksums in a data directory.
	Castagnoli = format.Castagnoli
	// FlushBounds are the upper bounds of the buckets of Stats.FlushTimes, in seconds.
	FlushBounds = wal.FlushBounds
)

// IsLogFile reports whether name is the path of a file of the write-ahead log.
func IsLogFile(name string) bool { return wal.IsLogFile(name) }

// IsTornWrite reports whether an element of core.DiskReport.Damage describes a write that an unclean shutdown can explain.
func IsTornWrite(damage string) bool { return recovery.IsTornWrite(damage) }

// UntouchedFS returns a view of base that keeps all changes in memory, for inspecting a journal without modifying it.
func UntouchedFS(base vfs.FS) vfs.FS { return overlay.New(base) }
