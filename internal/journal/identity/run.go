package identity

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
)

// readRun determines how the previous run ended.
func (s *Store) readRun() error {
	boot, err := s.dir.BootID()
	if err != nil {
		return fmt.Errorf("open journal %q: read boot ID: %w", s.dir.Path, err)
	}
	s.boot = boot[:min(len(boot), bootMax)]
	b, err := s.readRecord(runName, runMagic)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil: // assume a power failure
		if d := (*format.CorruptionError)(nil); !errors.As(err, &d) {
			return err
		}
		s.report.Owes, s.earlierUnclean = true, true
	case binary.BigEndian.Uint32(b[4:]) != runVersion:
		return fmt.Errorf("open journal %q: file %q has unsupported version %d (this release supports %d)",
			s.dir.Path, runName, binary.BigEndian.Uint32(b[4:]), runVersion)
	default:
		s.report.Clean = b[8] == 1
		s.report.SameBoot = string(b[10:10+min(int(b[9]), bootMax)]) == s.boot
		s.earlierUnclean = b[58] == 1
		s.report.Owes = s.earlierUnclean || !s.report.Clean // a volume can lose its cache without a reboot
	}
	return nil
}

// EarlierUnclean reports whether the previous process already had an unclean shutdown to report to the cluster.
func (s *Store) EarlierUnclean() bool { return s.earlierUnclean }

// MarkUnclean records in memory that writes may have been lost. The next SaveRun stores that.
func (s *Store) MarkUnclean() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report.Owes = true
}

// SaveRun stores the state of this run. clean means that everything is flushed, and nothing more will be written.
func (s *Store) SaveRun(clean bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writeRun(clean)
}

func (s *Store) writeRun(clean bool) error {
	b := make([]byte, RecordBytes)
	binary.BigEndian.PutUint32(b, runMagic)
	binary.BigEndian.PutUint32(b[4:], runVersion)
	if clean {
		b[8] = 1
	}
	b[9] = byte(len(s.boot))
	copy(b[10:10+bootMax], s.boot)
	if s.report.Owes {
		b[58] = 1
	}
	if err := vfs.WriteFile(s.dir, s.dir.Path, path.Join(s.dir.Path, runName), s.addHistory(SealRecord(b))); err != nil {
		return fmt.Errorf("write run state of journal %q: %w", s.dir.Path, err)
	}
	return nil
}

// MarkRegistered records that the cluster knows this run, and every unclean shutdown before it. Until then, each Open
// reports the unclean shutdown again, because a node may be killed before it has registered.
func (s *Store) MarkRegistered() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.report.Runs.Now()
	if !s.report.Owes && now == 0 {
		return nil
	}
	s.report.Owes = false
	if now != 0 {
		s.report.Runs = core.DiskRuns{Last: now}
	}
	return s.writeRun(false)
}

// The run history is the second record of the file "run".
const (
	historyMagic = 0x54525252
	historyPos   = RecordBytes
)

// addHistory adds the run history to the contents of the file "run".
func (s *Store) addHistory(run []byte) []byte {
	b := make([]byte, RecordBytes)
	binary.BigEndian.PutUint32(b, historyMagic)
	binary.BigEndian.PutUint64(b[8:], uint64(s.report.Runs.Last))
	for i, r := range s.report.Runs.Tried {
		binary.BigEndian.PutUint64(b[16+8*i:], uint64(r))
	}
	b = SealRecord(b)
	out := append(run, make([]byte, RecordBytes)...)
	copy(out[historyPos:], b[:RecordBytes])
	copy(out[SecondCopyPos+historyPos:], b[SecondCopyPos:])
	return out
}

// readHistory reads the run history, and begins a run. Files of the first release have no history.
func (s *Store) readHistory() error {
	full, err := vfs.ReadFile(s.dir, path.Join(s.dir.Path, runName), 4096)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("open journal %q: %w", s.dir.Path, err)
	}
	if len(full) > SecondCopyPos+historyPos {
		b, err := s.parseRecord(full, runName, historyMagic, historyPos)
		if err != nil { // the directory may be an older copy
			s.report.Runs.Last = ^core.DiskRun(0)
			return nil
		}
		s.report.Runs.Last = core.DiskRun(binary.BigEndian.Uint64(b[8:]))
		for at := 16; at < 16+8*core.TriedMost; at += 8 {
			if r := core.DiskRun(binary.BigEndian.Uint64(b[at:])); r != 0 {
				s.report.Runs.Tried = append(s.report.Runs.Tried, r)
			}
		}
	}
	if s.cfg.NewRunID != nil {
		s.report.Runs = s.report.Runs.Begin(s.cfg.NewRunID())
	}
	return nil
}

// BeginRun begins a new run within this process, and returns the history. Earlier copies of the directory lack that run.
func (s *Store) BeginRun() (core.DiskRuns, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg.NewRunID == nil {
		return s.report.Runs, nil
	}
	previous := s.report.Runs
	s.report.Runs = previous.Begin(s.cfg.NewRunID())
	err := s.writeRun(false)
	if err != nil {
		s.report.Runs = previous
	}
	return s.report.Runs, err
}
