package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// LogGrowBytesMax is the largest value of Options.LogGrowBytes.
const LogGrowBytesMax = 256 << 10

// Options bound a journal. Zero fields take the defaults.
type Options struct {
	NewDiskID    func() core.DiskID // draws the id of an empty directory; required
	LogBytes     int64              // 64 MiB, or less with little memory: size at which a file of the log ends
	LogFiles     int                // 2: full files of the log that Clean leaves alone
	SegmentBytes int64              // 64 MiB: where a stream's rules name none
	SmallBytes   int64              // 64 KiB: remains of a stream below that share a pack
	LargeBytes   int64              // 4 MiB: size from which an entry bypasses the log, and is written in pieces
	ReserveBytes int64              // 64 MiB: kept for settlements, trims and checkpoints
	FilesMax     int                // 512: segments and packs held open while unused
	PurgeMs      int64              // 10 minutes: how long deleted records may stay in the log and in packs

	// MemoryBytes is the memory limit of the process, from which the journal derives its own (memory.go). 0 means unknown.
	MemoryBytes int64

	// CountMemory, if not nil, receives each change in the memory that the cleaner uses. It must not block.
	CountMemory func(bytes int)

	// Spill, if not nil, is called like vfs.Spill with the recovered entries that exceed their share of MemoryBytes.
	Spill func(data [][]byte) error

	// LogGrowBytes is the step in which small writes extend a file of the log with zeros, which makes their
	// flushes cheaper. With 0, a file grows with each write.
	LogGrowBytes int64

	// FlushesAtOnce is how many files Open, Close and flush limits flush at a time, each in a goroutine of its
	// own; 0 or 1: one after the other, in the caller's.
	FlushesAtOnce int

	// ConfirmRules suspends each stream's retention and compaction after Open until its rules are written
	// again: they may have been relaxed while the node was down. Retention still runs if the disk is full.
	ConfirmRules bool

	DrawRun func() uint64 // names the runs of the disk; nil: this is none, but a look at it

	// Began is told, by the cleaner and with nothing held, where a stream begins from now
	// on because its rules let go what is older or too much; nil: nobody is.
	Began func(core.StreamID, core.Offset)

	// Aged, if not nil, replaces retention by age unless the disk is full. The cleaner calls it with the offset below which
	// a stream's records have expired, and repeats that until the stream is trimmed.
	Aged func(core.StreamID, core.Offset)

	// Now returns the cluster time, which determines the age of records. If it is nil, the argument of Clean does.
	Now func() core.Now

	// Damaged is told, with nothing held, of the first damage that is met in a stream after
	// Open; nil: nobody is.
	Damaged func(core.StreamID, error)

	// Undecodable, if not nil, is called when a batch that cannot be decoded suspends a stream's compaction.
	Undecodable func(id core.StreamID, at core.Offset, cause error)

	// Failed is told, once, why the journal takes nothing more. It may be called from within
	// any call that writes, and must return at once; nil: nobody is.
	Failed func(error)
}

func (o *Options) fill() {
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

// Journal is everything that one data disk holds. WriteEach, WriteLazy, WriteFill, Clean and each [LazyWriter]
// have one caller at a time. They may run concurrently, but no two may write to the same stream at a time. Load,
// FindStamp, Rest, Bytes and Stats may be called from any goroutine.
//
// What is in memory is what is flushed: a write to the log is applied, in the
// order of its sequence, once its flush is done. Only what the lazy road wrote
// runs ahead, as far as its open segments go.
type Journal struct {
	fs         vfs.FS
	dir        string
	opt        Options
	lock       io.Closer
	disk       core.DiskID // as its files say
	alias      core.DiskID // as which it is known since Forget; 0: as before
	owedBefore bool        // report.Owes was already set in the previous process
	boot       string
	wal        wal

	each  group       // of WriteEach
	lazy  *LazyWriter // of WriteLazy
	fill  round       // of WriteFill
	ownMu sync.Mutex
	own   logWrite // and of everyone else

	shape     *shapeLocks
	appending atomic.Int64 // bytes that running calls append to segments; not counted as free space

	failed atomic.Pointer[core.Error] // why nothing is written any more
	cards  sync.Mutex                 // held by who writes the files disk and run
	format atomic.Int32               // see identity.go

	slabs [len(slabBytes)]sync.Pool // of *[]byte, lent to readers

	windows windows
	cleaner cleaner

	mu         sync.Mutex
	turn       *sync.Cond // applied has moved, or the log failed
	streams    map[core.StreamID]*stream
	logs       map[uint64]*logFile // by generation
	packs      []*pack             // by number
	files      files
	graves     []*handle
	waiting    []*stream // that have a checkpoint to note, or segments to flush
	applied    uint64    // the last write that streams show
	covered    uint64    // the last generation that packs cover
	begun      uint64    // the generation that is written to, 0: none in this run
	number     uint64    // of the last segment or pack
	turns      uint64
	closed     bool
	recovering bool
	report     core.DiskReport
	stats      Stats
	round      []core.StreamID          // that the cleaner has yet to look at; only it uses this field
	roundAt    core.Stamp               // when it began to look at all
	opened     map[core.StreamID]opened // of the cleaner alone
	soundRound uint32                   // what was found sound in an earlier one is checked again
	soundAt    core.Stamp               // when this one began
	tables     frameTables
	early      uint64     // up to this generation the log goes, however few its files are
	earlyAt    core.Stamp // since when
	purge      purge
	local      map[core.StreamID]core.LocalRules
	unflushed  map[core.StreamID]backlog // of streams with a flush limit
	flushClock core.Stamp                // when FlushOverdue last ran
	aging      flushQueue
	unverified map[fileKey]inheritedRange // segments that were not flushed since recovery
}

// Stats counts what a journal did since it was opened.
type Stats struct {
	Streams      int
	LogFiles     int   // live
	LogBytes     int64 // written to the log
	LogWrites    int64
	Flushes      int64 // of the log
	SegmentBytes int64 // written to segments by the lazy road
	Unflushed    int64 // bytes of those that are not known to be flushed, now
	CopiedBytes  int64 // copied on by the cleaner
	Recycled     int64 // files of the log
	Damaged      int   // streams
	FilesOpen    int
	FlushTimes   FlushTimes // of the log
}

// ErrClosed is what a closed journal answers.
var ErrClosed = errors.New("journal is closed")

// Open opens a directory, which it takes for this process alone, and gives what it
// holds. An empty directory becomes a new disk. It refuses another format version,
// a directory in use, and one whose own records are damaged beyond its copies.
func Open(fs vfs.FS, dir string, opt Options) (*Journal, *core.DiskReport, error) {
	opt.fill()
	j := &Journal{dir: dir, opt: opt, streams: map[core.StreamID]*stream{},
		logs: map[uint64]*logFile{}, files: newFiles(opt.FilesMax), opened: map[core.StreamID]opened{},
		local: map[core.StreamID]core.LocalRules{}, unflushed: map[core.StreamID]backlog{},
		unverified: map[fileKey]inheritedRange{}}
	j.fs, j.shape, j.lazy = guardFS{fs, j}, newShapeLocks(), j.NewLazyWriter()
	j.turn = sync.NewCond(&j.mu)
	j.wal = wal{fs: j.fs, dir: path.Join(dir, logDir), limit: opt.LogBytes, grow: min(opt.LogGrowBytes, LogGrowBytesMax)}
	for _, d := range []string{dir, path.Join(dir, logDir), path.Join(dir, packDir),
		path.Join(dir, segmentDir)} {
		if err := fs.MkdirAll(d); err != nil {
			return nil, nil, fmt.Errorf("open journal %q: %w", dir, err)
		}
	}
	lock, err := fs.Lock(path.Join(dir, lockName))
	if err != nil {
		return nil, nil, fmt.Errorf("open journal %q: %w", dir, err)
	}
	j.lock = lock
	for _, step := range []func() error{j.identify, j.readRun, j.readRuns, j.recover,
		func() error { return j.writeRun(false) }} {
		if err == nil {
			err = step()
		}
	}
	if err != nil {
		j.closeFiles()
		lock.Close()
		return nil, nil, err
	}
	for _, s := range j.streams {
		s.unconfirmed = opt.ConfirmRules
	}
	j.purge.wanted = len(j.streams) > 0 // the previous process may have stopped before its purge
	j.report.Anew = j.alias != 0 && j.report.Runs.Last == 0
	j.report.Version = int(j.format.Load())
	j.report.Disk = cmp.Or(j.alias, j.disk)
	r := j.report
	j.report.Streams = nil // it would keep the recovered tails in memory
	return j, &r, nil
}

// closeFiles closes all handles.
func (j *Journal) closeFiles() {
	if unpinned := j.windows.closeAll(); unpinned != nil {
		j.release(unpinned)
	}
	for _, f := range j.logs {
		if f.f != nil {
			f.f.Close()
		}
	}
	for _, h := range j.files.open {
		if h.f != nil {
			h.f.Close()
		}
	}
}

// Close stops in order: everything is flushed and has its witness, and the next
// Open reports Clean. Nobody may be in another call.
func (j *Journal) Close() error {
	j.mu.Lock()
	if j.closed {
		j.mu.Unlock()
		return nil
	}
	j.mu.Unlock()
	err := j.writable()
	if err == nil {
		err = j.settle()
	}
	if err == nil {
		err = j.Rest()
	}
	j.mu.Lock()
	j.closed = true
	j.turn.Broadcast()
	j.mu.Unlock()
	j.closeFiles()
	if err == nil {
		err = j.writeRun(true)
	}
	if e := j.lock.Close(); err == nil {
		err = e
	}
	return err
}

// Rest gives the last write its witness where it has none yet. The node calls it
// when nothing was written for 10 ms.
func (j *Journal) Rest() error {
	if j.wal.rested() {
		return nil
	}
	j.ownMu.Lock()
	defer j.ownMu.Unlock()
	j.own.Reset()
	return j.commit(&j.own)
}

// writable gives the reason why nothing may be written, or nil.
func (j *Journal) writable() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.closed {
		return ErrClosed
	}
	if e := j.failed.Load(); e != nil {
		return e
	}
	return nil
}

// found notes damage that a read met, for Stats and the next Open.
func (j *Journal) found(id core.StreamID, d *Damage) {
	j.mu.Lock()
	s := j.streams[id]
	first := s != nil && s.damage == ""
	if first {
		s.damage = d.Error()
	}
	j.mu.Unlock()
	if first && j.opt.Damaged != nil {
		j.opt.Damaged(id, d)
	}
}

// Bytes gives how much a stream takes on the disk.
func (j *Journal) Bytes(id core.StreamID) int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	if s := j.streams[id]; s != nil {
		return s.bytes()
	}
	return 0
}

// Damage says what of a stream the disk lost; nothing where all of it is there.
func (j *Journal) Damage(id core.StreamID) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	if s := j.streams[id]; s != nil {
		return s.damageText()
	}
	return ""
}

// DamagedStreams returns the streams for which Damage returns a text, in ascending order.
func (j *Journal) DamagedStreams() (ids []core.StreamID) {
	j.scanStreams(func(s *stream) {
		if s.damageText() != "" {
			ids = append(ids, s.id)
		}
	})
	slices.Sort(ids)
	return ids
}

// scanStreams calls visit for each stream, with mu held. It releases mu regularly, because the event loops and the writers
// need it. A stream that is added or removed meanwhile may be omitted.
func (j *Journal) scanStreams(visit func(*stream)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	n := 0
	for _, s := range j.streams {
		visit(s)
		if n++; n%256 == 0 {
			j.mu.Unlock()
			runtime.Gosched() // otherwise this goroutine takes the lock again before a waiting one runs
			j.mu.Lock()
		}
	}
}

// Stats returns the journal's counters. It never waits for the disk.
func (j *Journal) Stats() Stats {
	streams, damaged := 0, 0
	j.scanStreams(func(x *stream) {
		if x.removed || !x.known {
			return
		}
		streams++
		if x.damageText() != "" {
			damaged++
		}
	})
	j.mu.Lock()
	s := j.stats
	s.Streams, s.Damaged = streams, damaged
	s.LogFiles, s.FilesOpen = len(j.logs), len(j.files.open)
	for _, x := range j.waiting {
		if p := x.open(false); p != nil {
			flushed := p.pos
			if x.durable != nil && x.durable.file == p.file {
				flushed = x.durable.end
			}
			s.Unflushed += p.end - flushed
		}
	}
	j.mu.Unlock()
	j.wal.countMu.Lock()
	defer j.wal.countMu.Unlock()
	s.LogBytes, s.LogWrites, s.Flushes, s.FlushTimes = j.wal.wrote, j.wal.writes, j.wal.flushes, j.wal.took
	return s
}

func streamName(s core.StreamID) string { return "stream " + strconv.FormatUint(uint64(s), 10) }

// streamOf gives a stream, known or not. Call it with mu held.
func (j *Journal) streamOf(id core.StreamID) *stream {
	s := j.streams[id]
	if s == nil {
		s = &stream{id: id}
		j.streams[id] = s
	}
	return s
}
