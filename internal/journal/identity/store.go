package identity

import (
	"cmp"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/journal/datadir"
)

// Config has the settings for Open.
type Config struct {
	NewDiskID func() core.DiskID // generates the ID of an empty directory
	NewRunID  func() uint64      // generates the ID of a run; if nil, no run is recorded
}

// Store maintains the identity files. It is safe for concurrent use.
type Store struct {
	dir            *datadir.Dir
	cfg            Config
	boot           string
	earlierUnclean bool // see EarlierUnclean
	version        atomic.Int32

	mu            sync.Mutex      // guards the two files and the following fields
	replacementID core.DiskID     // set by ReplaceDiskID, or 0
	report        core.DiskReport // without streams and warnings
}

// Open reads the identity of a directory, or creates one if the directory is empty. It sets dir.ID.
func Open(dir *datadir.Dir, cfg Config) (*Store, error) {
	s := &Store{dir: dir, cfg: cfg}
	for _, step := range []func() error{s.loadOrCreate, s.readRun, s.readHistory} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// Report returns the identity, and how the previous run ended.
func (s *Store) Report() core.DiskReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.report
	r.Anew = s.replacementID != 0 && r.Runs.Last == 0
	r.Version = int(s.version.Load())
	r.Disk = cmp.Or(s.replacementID, s.dir.ID)
	return r
}

// Version returns the format version of the directory. It never waits for the disk.
func (s *Store) Version() int { return int(s.version.Load()) }
