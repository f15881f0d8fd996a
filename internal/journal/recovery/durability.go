package recovery

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// Unless there is a sign of a failed flush, a start persists only this many intact segments and bytes, so that it does not
// wait for the writeback of the whole cache. The others stay unflushed, and are verified with their first flush.
const (
	PersistSegmentsMax = 16
	persistBytesMax    = 1 << 20
)

var errFlushFailed = errors.New("a flush failed before the restart")

// fileTail is what follows the recorded flush of a log or an open segment.
type fileTail struct {
	datadir.InheritedRange // the valid bytes
	name                   string
	log                    *wal.File     // nil for a segment
	stream                 *index.Stream // nil for a log
	segment                format.FileID
	truncate               bool // invalid bytes follow the range
	headerLost             bool
	flushFailed            bool // an earlier process has recorded that

	notStored error // why the range had to be repaired
	replaced  bool  // by a copy
}

// persist stores everything that the journal will treat as flushed.
func (rc *recovery) persist() error {
	failed, err := rc.Dir.ReadFailedFlushes()
	if err != nil {
		return fmt.Errorf("open journal %q: %w", rc.Dir.Path, err)
	}
	for i := range rc.tails {
		t := &rc.tails[i]
		t.flushFailed = t.To > t.From && failed.Includes(t.name)
	}
	for _, name := range rc.leftovers {
		rc.Dir.Remove(name) // an I/O error stops the journal
	}
	urgent, rest := rc.splitTails()
	err = rc.persistAll(urgent)
	if err == nil && (len(failed) > 0 || slices.ContainsFunc(urgent, func(t *fileTail) bool { return t.notStored != nil })) {
		err = rc.persistAll(rest)
		rest = nil
	}
	if err != nil {
		return err
	}
	for _, t := range rest {
		rc.Files.VerifyOnSync(t.segment, t.InheritedRange)
	}
	// This process or the previous one may have renamed a file without flushing its directory.
	dirs := []string{vfs.LogDir, vfs.PackDir, vfs.SegmentDir}
	err = datadir.ForEach(len(dirs), rc.cfg.FlushesAtOnce, func(i int) error {
		return rc.Dir.SyncDir(path.Join(rc.Dir.Path, dirs[i]))
	})
	if err != nil {
		return err
	}
	return rc.Dir.ClearFailedFlushes(failed)
}

// splitTails separates the tails that every start persists from those that can wait.
func (rc *recovery) splitTails() (urgent, rest []*fileTail) {
	segments, bytes := 0, int64(0)
	for i := range rc.tails {
		t := &rc.tails[i]
		switch size := t.To - t.From; {
		case t.log != nil || t.truncate || t.headerLost || t.stream.Corruption != "": // corruption can close a segment
			urgent = append(urgent, t)
		case segments < PersistSegmentsMax && bytes+size <= persistBytesMax:
			urgent, segments, bytes = append(urgent, t), segments+1, bytes+size
		default:
			rest = append(rest, t)
		}
	}
	return urgent, rest
}

// persistAll persists tails in parallel, and then applies the results to the journal.
func (rc *recovery) persistAll(tails []*fileTail) error {
	err := datadir.ForEach(len(tails), rc.cfg.FlushesAtOnce, func(i int) error {
		if err := tails[i].persist(rc.Dir); err != nil {
			return fmt.Errorf("store the unflushed end of %q: %w", tails[i].name, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, t := range tails {
		if t.notStored != nil {
			rc.Identity.MarkUnclean() // other pages may have been evicted
			rc.Dir.Warn(fmt.Sprintf("repaired %q: %v", t.name, t.notStored))
		}
		if t.headerLost && t.stream.OpenSegment(false) != nil { // the disk has no space for the header
			rc.endSegment(t.stream)
		}
		if t.replaced {
			if err := rc.reopen(t); err != nil {
				return err
			}
		}
	}
	return nil
}

// persist truncates the file after its valid bytes if necessary, and makes sure that those are on the disk.
func (t *fileTail) persist(dir *datadir.Dir) error {
	f, err := dir.Open(t.name)
	if err != nil {
		return err
	}
	defer f.Close()
	if t.truncate {
		err = datadir.TruncateAndSync(f, t.To)
	} else if !t.headerLost {
		err = f.Sync()
	}
	if err != nil {
		return err
	}
	if t.headerLost {
		_, err = f.WriteAt(format.FileHeader(format.SegmentMagic, dir.ID, t.segment.Number, t.stream.ID), 0)
		if vfs.Full(err) {
			return nil
		}
		t.headerLost = false
		return err
	}
	if t.flushFailed {
		t.notStored = errFlushFailed
		return t.repairFailedFlush(dir, f)
	}
	err = t.Verify(f)
	if !errors.Is(err, datadir.ErrNotStored) {
		return err
	}
	t.notStored = err
	return t.repair(dir, f)
}

// repairFailedFlush replaces the file with a copy, because a direct read may come from a cache and so cannot prove that
// the file is intact. If the copy fails, for example on a full disk, it overwrites the range in place.
func (t *fileTail) repairFailedFlush(fs vfs.FS, f vfs.File) error {
	copyErr := t.Replace(fs, t.name, f)
	if copyErr == nil {
		t.replaced = true
		return nil
	}
	err := t.Rewrite(f)
	if err == nil {
		err = t.Verify(f)
	}
	if err != nil {
		return fmt.Errorf("%w, and the file can be neither copied (%w) nor overwritten (%w); check the disk and its free space",
			errFlushFailed, copyErr, err)
	}
	return nil
}

// repair stores the cached bytes: in place, which usually needs no space, or else in a copy of the file.
func (t *fileTail) repair(fs vfs.FS, f vfs.File) error {
	err := t.Rewrite(f)
	if err == nil {
		err = t.Verify(f)
	}
	if !errors.Is(err, datadir.ErrNotStored) {
		return err
	}
	t.replaced = true
	return t.Replace(fs, t.name, f)
}

// reopen makes the journal use the copy that has replaced a file.
func (rc *recovery) reopen(t *fileTail) (err error) {
	if t.log != nil {
		t.log.Data.Close()
		t.log.Data, err = rc.Dir.Open(t.name)
	} else {
		rc.Files.Invalidate(t.segment)
	}
	return err
}
