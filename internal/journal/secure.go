package journal

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"trine/internal/journal/vfs"
)

// Unless there is a sign of a failed flush, a start secures only this many intact segments and bytes, so that it does
// not wait for the writeback of the whole cache. The others stay unflushed, and are verified with their first flush.
const (
	secureSegmentsMax = 16
	secureBytesMax    = 1 << 20
)

// fileTail is what follows the recorded flush of a log or an open segment.
type fileTail struct {
	inheritedRange // the valid bytes
	name           string
	log            *logFile // nil for a segment
	stream         *stream  // nil for a log
	segment        fileKey
	truncate       bool // invalid bytes follow the range
	headerLost     bool

	notStored error // why the range had to be repaired
	replaced  bool  // by a copy
}

// secure stores everything that the journal will treat as flushed.
func (rc *recovery) secure() error {
	names, err := rc.fs.List(rc.dir)
	if err != nil {
		return fmt.Errorf("open journal %q: %w", rc.dir, err)
	}
	flushFailed := slices.Contains(names, flushFailedName)
	for _, name := range rc.leftovers {
		rc.fs.Remove(name) // an I/O error stops the journal
	}
	urgent, rest := rc.splitTails()
	err = rc.secureAll(urgent)
	if err == nil && (flushFailed || slices.ContainsFunc(urgent, func(t *fileTail) bool { return t.notStored != nil })) {
		err = rc.secureAll(rest)
		rest = nil
	}
	if err != nil {
		return err
	}
	for _, t := range rest {
		rc.unverified[t.segment] = t.inheritedRange
	}
	// This process or the previous one may have renamed a file without flushing its directory.
	dirs := []string{logDir, packDir, segmentDir}
	err = forEach(len(dirs), rc.opt.FlushesAtOnce, func(i int) error { return rc.fs.SyncDir(path.Join(rc.dir, dirs[i])) })
	if err == nil && flushFailed {
		err = rc.fs.Remove(path.Join(rc.dir, flushFailedName))
	}
	return err
}

// splitTails separates the tails that every start secures from those that can wait.
func (rc *recovery) splitTails() (urgent, rest []*fileTail) {
	segments, bytes := 0, int64(0)
	for i := range rc.tails {
		t := &rc.tails[i]
		switch size := t.to - t.from; {
		case t.log != nil || t.truncate || t.headerLost || t.stream.damage != "": // damage can close a segment
			urgent = append(urgent, t)
		case segments < secureSegmentsMax && bytes+size <= secureBytesMax:
			urgent, segments, bytes = append(urgent, t), segments+1, bytes+size
		default:
			rest = append(rest, t)
		}
	}
	return urgent, rest
}

// secureAll secures tails in parallel, and then applies the results to the journal.
func (rc *recovery) secureAll(tails []*fileTail) error {
	err := forEach(len(tails), rc.opt.FlushesAtOnce, func(i int) error {
		if err := tails[i].secure(rc.Journal); err != nil {
			return fmt.Errorf("store the unflushed end of %q: %w", tails[i].name, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, t := range tails {
		if t.notStored != nil {
			rc.report.Owes = true // other pages may have been evicted
			rc.report.Damage = append(rc.report.Damage, fmt.Sprintf("repaired %q: %v", t.name, t.notStored))
		}
		if t.headerLost && t.stream.open(false) != nil { // the disk has no space for the header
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

// secure truncates the file after its valid bytes if necessary, and makes sure that those are on the disk.
func (t *fileTail) secure(j *Journal) error {
	f, err := j.fs.Open(t.name)
	if err != nil {
		return err
	}
	defer f.Close()
	if t.truncate {
		err = cutOff(f, t.to)
	} else if !t.headerLost {
		err = f.Sync()
	}
	if err != nil {
		return err
	}
	if t.headerLost {
		_, err = f.WriteAt(fileHead(segmentMagic, j.disk, t.segment.number, t.stream.id), 0)
		if vfs.Full(err) {
			return nil
		}
		t.headerLost = false
		return err
	}
	err = t.verify(f)
	if !errors.Is(err, errNotStored) {
		return err
	}
	t.notStored = err
	return t.repair(j.fs, f)
}

// repair stores the cached bytes: in place, which needs no space, or else in a copy of the file.
func (t *fileTail) repair(fs vfs.FS, f vfs.File) error {
	err := t.rewrite(f)
	if err == nil {
		err = t.verify(f)
	}
	if !errors.Is(err, errNotStored) {
		return err
	}
	t.replaced = true
	return t.replace(fs, t.name, f)
}

// reopen makes the journal use the copy that has replaced a file.
func (rc *recovery) reopen(t *fileTail) (err error) {
	if t.log != nil {
		t.log.f.Close()
		t.log.f, err = rc.fs.Open(t.name)
	} else if h := rc.files.open[t.segment]; h != nil && h.f != nil {
		h.f.Close()
		h.f = nil
	}
	return err
}
