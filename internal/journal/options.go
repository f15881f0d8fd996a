package journal

import "trine/internal/core"

// Options configures a journal. A zero field has the default that its comment begins with.
type Options struct {
	NewDiskID    func() core.DiskID // generates the ID of an empty directory; required
	LogBytes     int64              // 64 MiB, or less with little memory: size at which a file of the log ends
	LogFiles     int                // 2: full files of the log that Clean leaves alone
	SegmentBytes int64              // 64 MiB: size of a segment, unless the stream specifies one
	SmallBytes   int64              // 64 KiB: less live data of a stream is moved to a pack, not to a segment
	LargeBytes   int64              // 4 MiB: size from which an entry bypasses the log, and is written in pieces
	ReserveBytes int64              // 64 MiB: reserved for acknowledgments, trims and checkpoints
	FilesMax     int                // 512: segments and packs held open while unused
	PurgeMs      int64              // 10 minutes: how long deleted records may stay in the log and in packs

	// MemoryBytes is the memory limit of the process, from which the journal derives its own. 0 means unknown.
	MemoryBytes int64

	// CountMemory, if not nil, receives each change in the memory that the cleaner uses. It must not block.
	CountMemory func(bytes int)

	// Spill, if not nil, is called like vfs.Spill with the recovered entries that exceed their share of MemoryBytes.
	Spill func(data [][]byte) error

	// LogGrowBytes is the step in which small writes extend a file of the log with zeros, which makes their
	// flushes cheaper. With 0, a file grows with each write.
	LogGrowBytes int64

	// FlushesAtOnce is how many files are flushed in parallel. With 0 or 1, the journal starts no goroutine.
	FlushesAtOnce int

	// Writeback enables the scheduler of package volume, which starts goroutines and reads the system clock.
	Writeback bool

	// ConfirmRules suspends each stream's retention and compaction after Open until its rules are written
	// again: they may have been relaxed while the node was down. Retention still runs if the disk is full.
	ConfirmRules bool

	DrawRun func() uint64 // generates the ID of a run; nil for an inspection, which records no run

	// Began, if not nil, receives a stream's new start offset after retention has trimmed it. No lock is held.
	Began func(core.StreamID, core.Offset)

	// Aged, if not nil, replaces retention by age unless the disk is full. The cleaner calls it with the offset below which
	// a stream's records have expired, and repeats that until the stream is trimmed.
	Aged func(core.StreamID, core.Offset)

	// Now returns the cluster time, which determines the age of records. If it is nil, the argument of Clean does.
	Now func() core.Now

	// Damaged, if not nil, receives the first corruption that is found in a stream after Open. No lock is held.
	Damaged func(core.StreamID, error)

	// Undecodable, if not nil, is called when a batch that cannot be decoded suspends a stream's compaction.
	Undecodable func(id core.StreamID, at core.Offset, cause error)

	// Failed, if not nil, is called once when an error stops the journal. Any write may call it, so it must not block.
	Failed func(error)
}

func (o *Options) setDefaults() {
	for _, d := range []struct {
		p *int64
		v int64
	}{{&o.LogBytes, o.memoryShare(logFileShare, 64<<20)}, {&o.SegmentBytes, 64 << 20}, {&o.SmallBytes, 64 << 10},
		{&o.LargeBytes, 4 << 20}, {&o.ReserveBytes, 64 << 20}, {&o.PurgeMs, 10 * 60_000}} {
		if *d.p == 0 {
			*d.p = d.v
		}
	}
	if o.LogFiles == 0 {
		o.LogFiles = 2
	}
	if o.FilesMax == 0 {
		o.FilesMax = 512
	}
}

// The cleaner and recovery never wait for memory, because writers depend on them. Instead, each use is limited to
// Options.MemoryBytes divided by its share.
const (
	keyTableShare = 16
	logFileShare  = 8 // recovery reads a whole file, and the index of the log's entries grows with the files
)

// Unsynced writes that wait for the disk stay below the share of dirty pages at which Linux pauses every writer.
const (
	backlogShare    = 16
	backlogBytesMax = 1 << 30
)

// memoryShare returns a share of the process's memory, but no more than limit.
func (o *Options) memoryShare(share, limit int64) int64 {
	if o.MemoryBytes == 0 {
		return limit
	}
	return min(o.MemoryBytes/share, limit)
}

// clock returns the time that determines the age of records, given the argument of Clean.
func (o *Options) clock(now core.Stamp) core.Now {
	if o.Now == nil {
		return core.Now{Wall: now}
	}
	return o.Now()
}
