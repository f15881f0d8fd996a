package wal

import (
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// GrowBytesMax is the largest step in which a file is extended with zeros.
const GrowBytesMax = 256 << 10

// Log is a write-ahead log. It is safe for concurrent use. mu is held during a write, and flushMu during a flush, so
// writes continue during a flush and share the next one.
type Log struct {
	Files FileSet

	fs    vfs.FS
	dir   string
	disk  core.DiskID
	limit int64
	grow  int64 // see extend

	mu           sync.Mutex
	active       *File
	gen          uint64   // of the last file begun
	seq          uint64   // of the last write
	lastNonEmpty uint64   // of the last write that was not empty
	recorded     uint64   // the highest sequence number that a write records as flushed
	unconfirmed  bool     // no write records where the recovered log ends
	spares       []string // files to overwrite
	nextName     int      // the next file's number

	flushMu sync.Mutex
	flushed uint64 // guarded by mu

	// The counters have their own lock because mu is held while the disk is written.
	statsMu sync.Mutex
	stats   Stats
}

// New returns an empty log in dir. A file ends at fileBytes. Small writes extend it in steps of growBytes, unless that is 0.
func New(fs vfs.FS, dir string, disk core.DiskID, fileBytes, growBytes int64) *Log {
	return &Log{Files: FileSet{byGen: map[uint64]*File{}}, fs: fs, dir: dir, disk: disk, limit: fileBytes,
		grow: min(growBytes, GrowBytesMax)}
}

// State is the position of a log, and the files that it can reuse.
type State struct {
	Gen      uint64 // of the newest file
	Seq      uint64 // of the last write
	NextName int    // the number in the name of the next new file
	Spares   []string
}

// Resume continues a recovered log, whose writes must be durable. unconfirmed means that no write records where it ends.
func (l *Log) Resume(s State, unconfirmed bool) {
	l.gen, l.nextName, l.spares = s.Gen, s.NextName, s.Spares
	l.seq, l.flushed, l.recorded, l.lastNonEmpty = s.Seq, s.Seq, s.Seq, s.Seq
	l.unconfirmed = unconfirmed
}

// State returns the log's current state.
func (l *Log) State() State {
	l.mu.Lock()
	defer l.mu.Unlock()
	return State{l.gen, l.seq, l.nextName, slices.Clone(l.spares)}
}

// Close closes the log's files without flushing them. No other call may be running.
func (l *Log) Close() {
	files := l.Files.All()
	if l.active != nil && !slices.Contains(files, l.active) { // its first write has failed
		files = append(files, l.active)
	}
	for _, f := range files {
		if f.Data != nil {
			f.Data.Close()
		}
	}
}

// Active returns the file that the log appends to, or nil if this process has not begun one.
func (l *Log) Active() *File {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.active
}

// Append writes a batch without flushing it. If the disk is full, the log is unchanged. After any other error it must not
// be used.
func (l *Log) Append(b *Batch) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.active == nil || (l.active.End > DataStart && l.active.End+b.Size() > l.limit) {
		if err := l.rotateLocked(); err != nil {
			return err
		}
	}
	f := l.active
	b.Seq, b.Pos = l.seq+1, f.End
	b.Seal(f.Gen, b.Seq, l.flushed, b.Pos)
	if err := f.write(&b.Buffer); err != nil {
		b.Unseal()
		if vfs.Full(err) { // free the space of a partial write
			if e := f.Data.Truncate(f.End); e != nil && !vfs.Full(e) {
				err = e
			}
			f.size, f.staleEnd = f.End, 0
		}
		return fmt.Errorf("write log %q at byte offset %d: %w", f.Name, f.End, err)
	}
	b.File = f
	l.Files.beginWrite(f)
	f.End += b.Size()
	f.Writes++
	l.seq++
	l.recorded, l.unconfirmed = l.flushed, false
	if !b.Empty() {
		l.lastNonEmpty = l.seq
	}
	l.countWrite(b.Size())
	l.extend(f, b.Size())
	return nil
}

// extend fills the file with zeros beyond a small write that has reached its end. The following writes then change
// neither the file's size nor its allocation, so that their flushes need not write the file system's metadata.
// After a large write, the zeros would cost more than they save.
func (l *Log) extend(f *File, wrote int64) {
	if f.End <= f.size || f.End >= l.limit || wrote*smallWritesMin > l.grow {
		return
	}
	f.size = min((f.End/l.grow+1)*l.grow, l.limit)
	// A full disk only costs the optimization. Any other error fails the journal, and thus the flush that follows.
	_, _ = f.Data.WriteAt(zeros[:f.size-f.End], f.End)
}

// smallWritesMin is how many writes must fit into Config.LogGrowBytes to count as small.
const smallWritesMin = 8

// zeros is never modified, so it occupies no physical memory.
var zeros [GrowBytesMax]byte

// Rotate begins another file, unless the active one is empty.
func (l *Log) Rotate() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.active == nil || l.active.End == DataStart {
		return nil
	}
	return l.rotateLocked()
}

// rotateLocked begins the next generation. It flushes the active file first, because the new header records that flush.
func (l *Log) rotateLocked() error {
	if l.active != nil && l.flushed < l.seq {
		if err := l.syncLocked(l.active); err != nil {
			return err
		}
		l.flushed = l.seq
	}
	f, err := l.openNext(l.gen, l.seq)
	if err != nil {
		return err
	}
	l.active, l.gen = f, f.Gen
	return nil
}

// syncLocked flushes a file while writes wait.
func (l *Log) syncLocked(f *File) error {
	began := time.Now()
	if err := f.Data.Sync(); err != nil {
		return err
	}
	l.countFlush(time.Since(began))
	return nil
}

func (l *Log) openNext(before, last uint64) (*File, error) {
	f := &File{Gen: before + 1, End: DataStart}
	header := make([]byte, DataStart)
	putFileHeader(header, l.disk, f.Gen, last+1, before, last)
	putFileHeader(header[SecondHeaderPos:], l.disk, f.Gen, last+1, before, last)
	var err error
	if n := len(l.spares); n > 0 {
		f.Name = l.spares[n-1]
		f.Data, err = l.fs.Open(f.Name)
		if err == nil {
			l.spares = l.spares[:n-1]
			f.size, err = f.Data.Size()
			f.staleEnd = f.size
		}
	} else {
		f.Name = path.Join(l.dir, fmt.Sprintf("%08d.wal", l.nextName))
		f.Data, err = l.fs.Create(f.Name)
		if err == nil {
			l.nextName++
			err = l.fs.SyncDir(l.dir)
		}
	}
	if err == nil {
		_, err = f.Data.WriteAt(header, 0)
	}
	if err == nil {
		// If a power failure kept writes but lost the header, the next process would use the same generation in this
		// file, and those writes could become valid.
		err = l.syncLocked(f)
	}
	if err != nil {
		if f.Data != nil {
			if e := f.Data.Truncate(0); e != nil && !vfs.Full(e) { // no second file may claim its generation
				err = e
			}
			f.Data.Close()
			l.spares = append(l.spares, f.Name)
		}
		return nil, fmt.Errorf("create log %q: %w", f.Name, err)
	}
	return f, nil
}

// Sync returns once the write seq is durable. One flush covers all writes that precede it.
func (l *Log) Sync(seq uint64) error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	l.mu.Lock()
	if l.flushed >= seq {
		l.mu.Unlock()
		return nil
	}
	f, through := l.active, l.seq
	l.mu.Unlock()
	began := time.Now()
	err := f.Data.Sync()
	took := time.Since(began)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		return err
	}
	l.countFlush(took)
	l.flushed = max(l.flushed, through)
	return nil
}

// FlushRecorded reports whether a later write records the flush of the last write that has frames.
func (l *Log) FlushRecorded() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.recorded >= l.lastNonEmpty && !l.unconfirmed
}

// FreeRetired closes the retired files that are not pinned. It keeps a file for reuse unless there are more than spares
// such files already, or its generation is at most purged.
func (l *Log) FreeRetired(spares int, purged uint64) {
	retired := l.Files.takeRetired()
	l.statsMu.Lock()
	l.stats.Recycled += int64(len(retired))
	l.statsMu.Unlock()
	for _, f := range retired {
		f.Data.Close()
		if f.kept {
			continue
		}
		l.mu.Lock()
		keep := len(l.spares) <= spares && f.Gen > purged
		if keep {
			l.spares = append(l.spares, f.Name)
		}
		l.mu.Unlock()
		if !keep {
			l.fs.Remove(f.Name)
		}
	}
}

// TakeSpares returns the names of the spare log files, which are not reused from then on.
func (l *Log) TakeSpares() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	free := l.spares
	l.spares = nil
	return free
}
