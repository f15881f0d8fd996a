package journal

import (
	"fmt"
	"path"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// IsLogFile reports whether name is the path of a file of the write-ahead log.
func IsLogFile(name string) bool { return path.Ext(name) == ".wal" }

// logFile is one file of the log. Fields below the line are guarded by journal.mu.
type logFile struct {
	name string
	gen  uint64
	f    vfs.File
	end  int64 // of its writes; guarded by wal.mu while it is the current one
	size int64 // up to which writes do not grow the current file; guarded by wal.mu

	streams  []*stream // that have something in it
	inflight int       // writes not yet applied
	pins     int       // readers
	retired  bool      // nothing in it is needed
}

// wal writes the log. Who writes holds mu; who flushes holds flushMu, so that one
// flush runs at a time and covers all that was written before it began.
type wal struct {
	fs    vfs.FS
	dir   string
	disk  core.DiskID
	limit int64
	grow  int64 // see Options.LogGrowBytes

	mu    sync.Mutex
	cur   *logFile
	gen   uint64   // of the last file begun
	seq   uint64   // of the last write
	meat  uint64   // of the last write that was not empty
	said  uint64   // the highest flushed sequence that a write names
	free  []string // files to overwrite
	slots int      // the next file's number

	flushMu sync.Mutex
	flushed uint64 // guarded by mu

	// The counters have their own lock because mu is held while the disk is written.
	countMu sync.Mutex
	wrote   int64 // bytes
	writes  int64
	flushes int64
	took    FlushTimes
}

func (w *wal) countWrite(bytes int64) {
	w.countMu.Lock()
	defer w.countMu.Unlock()
	w.wrote += bytes
	w.writes++
}

func (w *wal) countFlush(took time.Duration) {
	w.countMu.Lock()
	defer w.countMu.Unlock()
	w.took.add(took)
	w.flushes++
}

// logWrite is one write on its way to the log.
type logWrite struct {
	Write
	seq  uint64
	file *logFile
	pos  int64 // of the head
	of   []*core.Write
}

// write puts b at the end of the log, not yet flushed. An error that is Full
// leaves the log as it was; after any other it must not be used again.
func (w *wal) write(b *logWrite, taken func(*logFile)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cur == nil || (w.cur.end > LogDataStart && w.cur.end+b.Size() > w.limit) {
		if err := w.roll(); err != nil {
			return err
		}
	}
	f := w.cur
	b.seq, b.pos = w.seq+1, f.end
	if _, err := f.f.WriteAt(b.Seal(f.gen, b.seq, w.flushed, b.pos), b.pos); err != nil {
		b.Unseal()
		if vfs.Full(err) { // what was written in part is of no use, and takes room
			if e := f.f.Truncate(f.end); e != nil && !vfs.Full(e) {
				err = e
			}
			f.size = f.end
		}
		return fmt.Errorf("write log %q at byte offset %d: %w", f.name, f.end, err)
	}
	b.file = f
	taken(f)
	f.end += b.Size()
	w.seq++
	w.said = w.flushed
	if !b.Empty() {
		w.meat = w.seq
	}
	w.countWrite(b.Size())
	w.extend(f, b.Size())
	return nil
}

// extend fills the file with zeros beyond a small write that has reached its end. The following writes then change
// neither the file's size nor its allocation, so that their flushes need not write the file system's metadata.
// After a large write, the zeros would cost more than they save.
func (w *wal) extend(f *logFile, wrote int64) {
	if f.end <= f.size || f.end >= w.limit || wrote*smallWritesMin > w.grow {
		return
	}
	f.size = min((f.end/w.grow+1)*w.grow, w.limit)
	// A full disk only costs the optimization. Any other error fails the journal, and thus the flush that follows.
	_, _ = f.f.WriteAt(zeros[:f.size-f.end], f.end)
}

// smallWritesMin is how many writes must fit into Options.LogGrowBytes to count as small.
const smallWritesMin = 8

// zeros is never modified, so it occupies no physical memory.
var zeros [LogGrowBytesMax]byte

// end lets the next write begin another file, where this one has any.
func (w *wal) end() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cur == nil || w.cur.end == LogDataStart {
		return nil
	}
	return w.roll()
}

// roll begins the next generation, in a file that is free or in a new one. All of
// the file before is flushed first: the new one's head says so.
func (w *wal) roll() error {
	if w.cur != nil && w.flushed < w.seq {
		began := time.Now()
		if err := w.cur.f.Sync(); err != nil {
			return err
		}
		w.countFlush(time.Since(began))
		w.flushed = w.seq
	}
	f, err := w.begin(w.gen, w.seq)
	if err != nil {
		return err
	}
	w.cur, w.gen = f, f.gen
	return nil
}

func (w *wal) begin(before, last uint64) (*logFile, error) {
	f := &logFile{gen: before + 1, end: LogDataStart}
	head := make([]byte, LogDataStart)
	PutLogHead(head, w.disk, f.gen, last+1, before, last)
	PutLogHead(head[LogHeadAgain:], w.disk, f.gen, last+1, before, last)
	var err error
	if n := len(w.free); n > 0 {
		f.name = w.free[n-1]
		if f.f, err = w.fs.Open(f.name); err == nil {
			w.free = w.free[:n-1]
			f.size, err = f.f.Size()
		}
	} else {
		f.name = path.Join(w.dir, fmt.Sprintf("%08d.wal", w.slots))
		if f.f, err = w.fs.Create(f.name); err == nil {
			w.slots++
			err = w.fs.SyncDir(w.dir)
		}
	}
	if err == nil {
		_, err = f.f.WriteAt(head, 0)
	}
	if err != nil {
		if f.f != nil {
			if e := f.f.Truncate(0); e != nil && !vfs.Full(e) { // no second file may claim its generation
				err = e
			}
			f.f.Close()
			w.free = append(w.free, f.name)
		}
		return nil, fmt.Errorf("create log %q: %w", f.name, err)
	}
	return f, nil
}

// flush returns once write seq is on the disk. Whatever was written while the last
// flush ran goes with this one.
func (w *wal) flush(seq uint64) error {
	w.flushMu.Lock()
	defer w.flushMu.Unlock()
	w.mu.Lock()
	if w.flushed >= seq {
		w.mu.Unlock()
		return nil
	}
	f, through := w.cur, w.seq
	w.mu.Unlock()
	began := time.Now()
	err := f.f.Sync()
	took := time.Since(began)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		return err
	}
	w.countFlush(took)
	w.flushed = max(w.flushed, through)
	return nil
}

// rested says whether the last write has its witness.
func (w *wal) rested() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.said >= w.meat
}
