package quick

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"trine/internal/journal"
)

// A write goes to the kernel's memory, which takes some microseconds; where the disk does not
// keep up, the kernel has the writer wait for it. Then files are written the ordinary way.
//
// A flush waits for the disk always. It may keep a processor for as long where nobody else wants
// one: there is little to flush, the last flush was soon over, and the node did little else
// meanwhile.
const (
	writeMax   = 64 << 10 // more is written and flushed the ordinary way, always
	writeLate  = 20 * time.Millisecond
	flushLate  = 5 * time.Millisecond
	lateFor    = time.Second
	littleElse = 4 // requests and turns of the node's loop
)

// Files gives the machine's files. done counts what the node did so far, from any goroutine.
func Files(done func() int64) journal.FS {
	return &files{FS: journal.OSFS(), done: done, now: time.Now}
}

type files struct {
	journal.FS
	done   func() int64
	now    func() time.Time
	writes lateness
	calm   atomic.Bool  // as the last flush found it
	under  atomic.Int32 // flushes under way
}

// lateness is when a call was last late, in Unix nanoseconds.
type lateness struct{ last atomic.Int64 }

func (l *lateness) took(d time.Duration, now time.Time) {
	if d > writeLate {
		l.last.Store(now.UnixNano())
	}
}

func (l *lateness) lately(now time.Time) bool { return now.UnixNano()-l.last.Load() < int64(lateFor) }

func (fs *files) Create(name string) (journal.File, error) {
	f, err := fs.FS.Create(name)
	return fs.open(name, f, 0, err)
}

func (fs *files) Open(name string) (journal.File, error) {
	f, err := fs.FS.Open(name)
	return fs.open(name, f, writeMax+1, err) // nobody knows how much
}

func (fs *files) open(name string, f journal.File, unflushed int64, err error) (journal.File, error) {
	if err != nil {
		return nil, err
	}
	g := &file{File: f, fd: f.(interface{ Fd() uintptr }).Fd(), fs: fs, name: name}
	g.unflushed.Store(unflushed)
	return g, nil
}

type file struct {
	journal.File
	fs        *files
	name      string
	unflushed atomic.Int64 // bytes

	sync.RWMutex // held for reading by who uses fd: once closed it may be another file's
	fd           uintptr
	closed       bool
}

// WriteAt is io.WriterAt's.
func (f *file) WriteAt(b []byte, at int64) (int, error) {
	f.unflushed.Add(int64(len(b)))
	if len(b) > writeMax {
		return f.File.WriteAt(b, at)
	}
	began := f.fs.now()
	n := 0
	if !f.fs.writes.lately(began) {
		n = f.quickly(b, at)
	}
	var err error
	if n < len(b) { // what stands in the way is said by the ordinary call
		var k int
		k, err = f.File.WriteAt(b[n:], at+int64(n))
		n += k
	}
	now := f.fs.now()
	f.fs.writes.took(now.Sub(began), now)
	return n, err
}

func (f *file) quickly(b []byte, at int64) int {
	f.RLock()
	defer f.RUnlock()
	if f.closed {
		return 0
	}
	n, _ := writeAt(f.fd, b, at)
	return max(n, 0)
}

// Sync is journal.File's. An error is never asked for twice: the second flush may say that all
// is well, though what the first was to flush is gone.
func (f *file) Sync() error {
	fs := f.fs
	began, before := fs.now(), fs.done()
	var err error
	others := fs.under.Add(1) > 1
	defer fs.under.Add(-1)
	if fs.mayKeep(f.unflushed.Swap(0)) && !others { // several shall wait for the disk together
		err = f.flushQuickly()
	} else {
		err = f.File.Sync()
	}
	fs.calm.Store(fs.now().Sub(began) <= flushLate && fs.done()-before <= littleElse)
	return err
}

// mayKeep says whether a flush of so many bytes may keep a processor.
func (fs *files) mayKeep(unflushed int64) bool {
	return unflushed <= writeMax && fs.calm.Load() && runtime.GOMAXPROCS(0) > 1
}

func (f *file) flushQuickly() error {
	f.RLock()
	defer f.RUnlock()
	if f.closed {
		return &os.PathError{Op: "fdatasync", Path: f.name, Err: os.ErrClosed}
	}
	for {
		err := flush(f.fd)
		if err == nil {
			return nil
		}
		if err != syscall.EINTR {
			return &os.PathError{Op: "fdatasync", Path: f.name, Err: err}
		}
	}
}

// Close is io.Closer's.
func (f *file) Close() error {
	f.Lock()
	defer f.Unlock()
	if f.closed {
		return os.ErrClosed
	}
	f.closed = true
	return f.File.Close()
}
