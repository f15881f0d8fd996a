package volume

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/journal/vfs"
)

const (
	// pageBytes is the largest page size. A piece ends at a multiple of it, so that no append modifies a page in flight.
	pageBytes = 64 << 10
	// directBytes is how much a flush may write without waiting for its turn.
	directBytes = 64 << 10
	// freeRounds is how often a flush waits for a file's backlog before it holds the writer.
	freeRounds = 3
	// backgroundShare is the number of pieces of which one is for background files, while live files are waiting.
	backgroundShare = 8
	// backgroundBytes is how far background writers may be ahead of the pieces in flight, in addition to a window.
	backgroundBytes = 1 << 20

	// The page cache absorbs bursts of live writes, up to what the disk writes in backlogTime, but at least backlogMin.
	backlogTime = 2 * time.Second
	backlogMin  = 16 << 20
)

// class is the priority of a file's pieces.
type class int

const (
	flushing class = iota
	live
	background
	classes
)

// Config has the settings for New.
type Config struct {
	BacklogMax int64       // bytes of live writes that may wait for the disk, however fast that is
	Fail       func(error) // receives a *vfs.FlushError for each piece that fails; no lock is held
}

// Scheduler is a file system that paces the writeback of segments and packs. It is safe for concurrent use. Congested,
// AwaitRoom, Pace and Close do nothing for a nil Scheduler.
type Scheduler struct {
	vfs.FS
	cfg Config

	mayHold atomic.Bool // false only if no file is congested; read without mu

	mu       sync.Mutex
	progress sync.Cond // signaled when a piece completes, or a file's range is dropped
	files    map[string]*dirtyFile
	queues   [classes][]*dirtyFile
	queued   [classes]int64 // the sum of the files' pending bytes
	turns    int            // pieces of live files since the last one of a background file
	window   window
	inFlight int64
	urgent   int64 // bytes of the running flushes that clients wait for
	err      error // of the first piece that failed
	closed   bool
}

// dirtyFile is a file that was written since its last flush.
type dirtyFile struct {
	name       string
	next, end  int64   // the range whose writeback has not begun
	inFlight   []int64 // the start of each piece
	flushes    int     // calls that wait in drain
	holds      int     // those of them that make the writer wait
	background bool
	burst      bool // it has received a write of the largest piece's size, as part of a large message

	isQueued bool
	class    class // of its queue
	counted  int64 // its part of Scheduler.queued
}

func (f *dirtyFile) pending() int64 { return f.end - f.next }

// piece is a range in flight.
type piece struct {
	file   *dirtyFile
	pos, n int64
}

// New returns a scheduler for the files of base.
func New(base vfs.FS, cfg Config) *Scheduler {
	s := &Scheduler{FS: base, cfg: cfg, files: map[string]*dirtyFile{}, window: window{bytes: windowMin}}
	s.progress.L = &s.mu
	return s
}

// Close waits for the pieces in flight, and starts no more.
func (s *Scheduler) Close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.progress.Broadcast()
	for s.inFlight > 0 {
		s.progress.Wait()
	}
}

// wrote records a write to the page cache.
func (s *Scheduler) wrote(name string, pos, end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.files[name]
	if f == nil {
		f = &dirtyFile{name: name, next: pos}
		s.files[name] = f
	}
	f.next, f.end = min(f.next, pos), max(f.end, end)
	f.burst = f.burst || end-pos >= pieceBytesMax
	if f.isQueued || f.pending() >= PieceBytesMin {
		s.requeue(f)
		s.dispatch()
	}
}

// forget drops the range of a file that no longer has its name.
func (s *Scheduler) forget(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.files[name]; f != nil {
		delete(s.files, name)
		s.drop(f)
	}
}

// drop leaves a file's pending bytes to the kernel. The caller holds mu.
func (s *Scheduler) drop(f *dirtyFile) {
	f.next = f.end
	if f.isQueued {
		s.requeue(f)
		s.progress.Broadcast()
	}
}

// requeue puts a file into the queue that matches its state, or into none. It keeps its place if that is unchanged. The
// caller holds mu.
func (s *Scheduler) requeue(f *dirtyFile) {
	c, ready := live, f.pending() >= pieceBytes(s.window.bytes)
	switch {
	case f.flushes > 0:
		c, ready = flushing, f.pending() > directBytes
	case f.background:
		c = background
	}
	s.queued[f.class] -= f.counted
	f.counted = 0
	if f.isQueued && (!ready || c != f.class) {
		i := slices.Index(s.queues[f.class], f)
		s.queues[f.class], f.isQueued = slices.Delete(s.queues[f.class], i, i+1), false
	}
	if ready && !f.isQueued {
		s.queues[c], f.class, f.isQueued = append(s.queues[c], f), c, true
	}
	if ready {
		f.counted = f.pending()
		s.queued[c] += f.counted
	}
	s.mayHold.Store(s.queued[flushing] > 0 || s.overLimit())
}

// limit returns how many bytes may be in flight. A large flush that clients wait for raises it, because that flush delays all
// others anyway, and would otherwise leave almost nothing of the disk's throughput. The caller holds mu.
func (s *Scheduler) limit() int64 { return max(s.window.bytes, s.urgent) }

// dispatch starts as many pieces as the window allows. The caller holds mu.
func (s *Scheduler) dispatch() {
	for {
		p, ok := s.take()
		if !ok {
			return
		}
		go s.run(p)
	}
}

// take removes the next piece from the queues, if it fits into the window. The caller holds mu.
func (s *Scheduler) take() (piece, bool) {
	size := pieceBytes(s.limit())
	if s.stopped() || s.inFlight+size > s.limit() || !s.backlogged() {
		return piece{}, false
	}
	if now := time.Now(); s.window.baseExpired(now) {
		if s.inFlight > 0 {
			return piece{}, false
		}
		s.window.base, s.window.baseAt = 0, now
	}
	c := flushing
	switch {
	case len(s.queues[flushing]) > 0:
	case len(s.queues[live]) > 0 && (s.turns < backgroundShare-1 || len(s.queues[background]) == 0):
		c = live
		s.turns++
	default:
		c, s.turns = background, 0
	}
	f := s.queues[c][0]
	end := min(f.next+size, f.end) &^ (pageBytes - 1)
	p := piece{file: f, pos: f.next, n: end - f.next}
	f.next, f.inFlight = end, append(f.inFlight, p.pos)
	s.inFlight += p.n
	s.queues[c][0] = nil
	s.queues[c], f.isQueued = s.queues[c][1:], false
	s.requeue(f)
	return p, true
}

// run writes a piece, and further ones for as long as the window allows.
func (s *Scheduler) run(p piece) {
	for more := true; more; {
		began := time.Now()
		err := s.writeBack(p)
		now := time.Now()
		if err != nil {
			err = &vfs.FlushError{Name: p.file.name, Err: err}
			s.cfg.Fail(err)
		}
		s.mu.Lock()
		if s.err == nil {
			s.err = err
		}
		s.window.contended = s.window.contended || s.urgent > 0
		s.window.record(p, began, now, s.backlogged())
		s.inFlight -= p.n
		i := slices.Index(p.file.inFlight, p.pos)
		p.file.inFlight = slices.Delete(p.file.inFlight, i, i+1)
		p, more = s.take()
		s.dispatch()
		s.progress.Broadcast()
		s.mu.Unlock()
	}
}

// writeBack writes a piece through its own descriptor, because the writer may have closed the file.
func (s *Scheduler) writeBack(p piece) error {
	f, err := s.FS.Open(p.file.name)
	if err != nil {
		return nil // the file was removed, or its flush will write the piece
	}
	defer f.Close()
	return f.WriteBack(p.pos, p.n)
}

// backlogged reports whether any file waits for its turn. The caller holds mu.
func (s *Scheduler) backlogged() bool { return s.queued != [classes]int64{} }

// stopped reports whether no further piece will begin. The caller holds mu.
func (s *Scheduler) stopped() bool { return s.closed || s.err != nil }
