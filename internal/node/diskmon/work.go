package diskmon

import (
	"sync"
	"sync/atomic"

	"trine/internal/core"
)

const (
	// readBytesMin is the least that a read from the disk transfers.
	readBytesMin = 4 << 10
	// readPauseMax is for how many measurements after a read the kernel is asked for the bytes read.
	readPauseMax = 50
)

// workMeter counts the work that the disk completes. The zero value is ready to use.
type workMeter struct {
	written atomic.Int64 // bytes passed to the page cache, except those of files that were closed without a flush
	flushes atomic.Int64 // completed since the last measurement
	reads   atomic.Int64 // likewise, including those from the page cache

	mu        sync.Mutex
	files     map[string]*dirtyFile // by name
	confirmed int64                 // the part of written whose flush or writeback has returned
	counted   int64                 // the part of written that total includes
	total     core.DiskWork

	deviceWrites, processReads counter
	withoutReads               int // consecutive measurements before which no read has finished
}

// dirtyFile counts the bytes of one open file. All its descriptors share it, because any of them can write them back.
type dirtyFile struct {
	name    string
	written atomic.Int64

	// workMeter.mu guards these fields.
	confirmed   int64
	descriptors int
}

// counter follows one of the kernel's byte counters.
type counter struct {
	read  func() (bytes int64, ok bool) // nil if there is none
	last  int64
	valid bool // last is from the previous measurement
}

// advance returns the counter's increase since the previous measurement. It reads the counter only if needed is set, so
// that an idle node makes no system calls.
func (c *counter) advance(needed bool) int64 {
	before := *c
	if c.valid = needed && c.read != nil; c.valid {
		c.last, c.valid = c.read()
	}
	if !before.valid || !c.valid {
		return 0
	}
	return max(c.last-before.last, 0)
}

func (w *workMeter) setCounters(deviceWrites, processReads func() (int64, bool)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deviceWrites, w.processReads = counter{read: deviceWrites}, counter{read: processReads}
}

// open registers a descriptor of a file. Call close when it is closed.
func (w *workMeter) open(name string) *dirtyFile {
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.files[name]
	if f == nil {
		if w.files == nil {
			w.files = map[string]*dirtyFile{}
		}
		f = &dirtyFile{name: name}
		w.files[name] = f
	}
	f.descriptors++
	return f
}

// close unregisters a descriptor. The unflushed bytes of a closed file are forgotten, because they may never be written.
func (w *workMeter) close(f *dirtyFile) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if f.descriptors--; f.descriptors == 0 {
		delete(w.files, f.name)
		written := f.written.Load()
		w.written.Add(f.confirmed - written)
		f.confirmed = written
	}
}

// wrote records a write into the page cache.
func (w *workMeter) wrote(f *dirtyFile, bytes int64) {
	w.written.Add(bytes)
	f.written.Add(bytes)
}

// flushed records the end of a flush. covered is the value of f.written before it began.
func (w *workMeter) flushed(f *dirtyFile, covered int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.confirmLocked(f, covered)
	w.flushes.Add(1)
}

// wroteBack records the end of a range's writeback. It does not count as an operation, because pieces are small enough
// for a moderate load to look like one at an IOPS limit.
func (w *workMeter) wroteBack(f *dirtyFile, bytes int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.confirmLocked(f, min(f.confirmed+bytes, f.written.Load()))
}

func (w *workMeter) confirmLocked(f *dirtyFile, through int64) {
	bytes := max(through-f.confirmed, 0)
	f.confirmed += bytes
	w.confirmed += bytes
}

// measure returns the work that the disk has completed so far.
func (w *workMeter) measure() core.DiskWork {
	w.mu.Lock()
	defer w.mu.Unlock()
	written, reads := w.written.Load(), w.reads.Swap(0)
	progress := w.deviceWrites.advance(written > w.counted)
	counted := max(w.confirmed, min(w.counted+progress, written))
	w.total.Written += max(counted-w.counted, 0)
	w.counted = counted

	if w.withoutReads++; reads > 0 {
		w.withoutReads = 0
	}
	read := w.processReads.advance(w.withoutReads < readPauseMax)
	w.total.Read += read
	w.total.Operations += w.flushes.Swap(0) + min(reads, read/readBytesMin)
	return w.total
}
