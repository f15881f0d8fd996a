package wal

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"sync"

	"trine/internal/journal/vfs"
)

// IsLogFile reports whether name is the path of a file of the write-ahead log.
func IsLogFile(name string) bool { return path.Ext(name) == ".wal" }

// File is one generation of the log.
type File struct {
	Name   string
	Gen    uint64
	Data   vfs.File
	End    int64 // of its writes; guarded by Log.mu while it is the current one
	Writes int   // that this process has appended; guarded like End
	size   int64 // up to which writes do not grow the current file; guarded by Log.mu

	staleEnd int64 // of the bytes that earlier generations have left; guarded by Log.mu

	// FileSet.mu guards these fields.
	unapplied int  // writes not yet applied
	pins      int  // readers
	retired   bool // the log no longer needs it
	kept      bool // it was retired, but must be neither reused nor removed
}

// FileSet tracks the files of a log that are in use. Its lock is never held during I/O.
type FileSet struct {
	mu      sync.Mutex
	byGen   map[uint64]*File
	current uint64
}

// Add adds a file that recovery has found.
func (s *FileSet) Add(f *File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byGen[f.Gen] = f
}

func (s *FileSet) beginWrite(f *File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byGen[f.Gen], s.current = f, f.Gen
	f.unapplied++
}

// Applied records that a write to f has been applied to the stream index.
func (s *FileSet) Applied(f *File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.unapplied--
}

// Current returns the generation of this process's last write, or 0.
func (s *FileSet) Current() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// All returns the files, including retired ones, oldest first.
func (s *FileSet) All() []*File {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sorted()
}

func (s *FileSet) sorted() []*File {
	return slices.SortedFunc(maps.Values(s.byGen), func(a, b *File) int { return cmp.Compare(a.Gen, b.Gen) })
}

// Live returns the files that are not retired, oldest first.
func (s *FileSet) Live() []*File {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.live()
}

func (s *FileSet) live() []*File {
	return slices.DeleteFunc(s.sorted(), func(f *File) bool { return f.retired })
}

// Recyclable returns the full files that are due, oldest first: all but the newest spared ones, and those whose generation is
// at most through. The result ends before a file with a write that has not been applied.
func (s *FileSet) Recyclable(spared int, through uint64) []*File {
	s.mu.Lock()
	defer s.mu.Unlock()
	full := s.live()
	if n := len(full); n > 0 && full[n-1].Gen == s.current {
		full = full[:n-1]
	}
	n := 0
	for n < len(full) && (n < len(full)-spared || full[n].Gen <= through) && full[n].unapplied == 0 {
		n++
	}
	return full[:n]
}

// Pin returns the file of a generation, or nil. The file is not reused before Unpin.
func (s *FileSet) Pin(gen uint64) *File {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.byGen[gen]
	if f != nil {
		f.pins++
	}
	return f
}

// Unpin undoes one call of Pin.
func (s *FileSet) Unpin(f *File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.pins--
}

// Users returns how often a file is pinned, and how many writes to it have not been applied.
func (s *FileSet) Users(f *File) (pins, writes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return f.pins, f.unapplied
}

// Retire records that no stream refers to a file any longer.
func (s *FileSet) Retire(f *File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.retired = true
}

// RetireKept is like Retire, for a file that has become a kept file.
func (s *FileSet) RetireKept(f *File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.retired, f.kept = true, true
}

func (s *FileSet) takeRetired() (retired []*File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.sorted() {
		if f.retired && f.pins == 0 {
			delete(s.byGen, f.Gen)
			retired = append(retired, f)
		}
	}
	return retired
}
