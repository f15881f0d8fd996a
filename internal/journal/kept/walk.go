package kept

import (
	"fmt"
	"io/fs"

	"trine/internal/core"
	"trine/internal/journal/format"
)

// Walk is a read of the sections of one span.
type Walk struct {
	Stream core.StreamID
	Span   *format.Part

	// Passed reports whether a range ends before the first entry that the read wants. If it is true for a section, it must
	// be true for all earlier ones.
	Passed func(*format.Part) bool

	// Visit receives the other sections in order, until it returns false or an error.
	Visit func(*Table, *Section) (more bool, err error)

	// Skips reports whether to continue after sections that are lost.
	Skips func(error) bool
}

// walker is the state of one call of Store.Walk.
type walker struct {
	Walk
	store *Store

	prevGen  uint64     // the file of the last section that was passed or visited, or 0
	prevLast core.Index // the last index in that section
	cause    error      // why the table of a file was ignored
}

// Walk finds the first wanted section by bisection, and visits the sections from there on. It returns a
// *format.CorruptionError if a wanted section is lost.
func (s *Store) Walk(walk Walk) error {
	w := walker{Walk: walk, store: s, prevLast: walk.Span.First - 1}
	gens, err := w.seek(s.files.Kept(w.Span.File, w.Span.LastFile()))
	if err != nil {
		return err
	}
	for _, gen := range gens {
		if w.prevLast >= w.Span.Last {
			return nil
		}
		if more, err := w.visit(gen); err != nil || !more {
			return err
		}
	}
	if w.prevLast >= w.Span.Last {
		return nil
	}
	return w.lost(w.Span.LastFile())
}

// seek returns the generations that follow the last passed section.
func (w *walker) seek(gens []uint64) ([]uint64, error) {
	if !w.Passed(&format.Part{Last: w.Span.First, Next: w.Span.Base + 1, MaxTime: -1}) { // no section ends earlier
		return gens, nil
	}
	low, high := 0, len(gens)
	for low < high {
		middle := (low + high) / 2
		at, section, err := w.firstSection(gens[middle:high])
		if err != nil {
			return nil, err
		}
		if section == nil || !w.Passed(section.Range()) {
			high = middle
			continue
		}
		low, w.prevGen, w.prevLast = middle+at+1, gens[middle+at], section.Last
	}
	return gens[low:], nil
}

// firstSection returns the span's first section in the given files, or nil.
func (w *walker) firstSection(gens []uint64) (int, *Section, error) {
	for i, gen := range gens {
		t, section, err := w.find(gen)
		if section != nil {
			t.Close()
		}
		if section != nil || err != nil {
			return i, section, err
		}
	}
	return 0, nil, nil
}

// find returns the span's section in a file together with the open table, or neither. A corrupt table counts as one without
// such a section, because the next section shows whether it had one.
func (w *walker) find(gen uint64) (*Table, *Section, error) {
	t, err := w.store.Open(gen)
	if err == nil {
		var section *Section
		section, err = t.Find(w.Stream, w.Span.First)
		if section != nil {
			return t, section, nil
		}
		t.Close()
	}
	if d, corrupt := err.(*format.CorruptionError); corrupt && d.Permanent() {
		w.cause = d
		return nil, nil, nil
	}
	return nil, nil, err
}

// visit visits the span's section in a file, if there is one.
func (w *walker) visit(gen uint64) (more bool, err error) {
	t, section, err := w.find(gen)
	if section == nil {
		return true, err
	}
	defer t.Close()
	earlier := format.Part{Last: section.First - 1, Next: section.Base, MaxTime: section.MaxTime}
	if section.Prev != w.prevGen && !w.Passed(&earlier) {
		if err := w.lost(section.Prev); err != nil {
			return false, err
		}
	}
	w.prevGen, w.prevLast = gen, section.Last
	return w.Visit(t, section)
}

// lost returns the error for a section that should be in the file of a generation, or nil if the walk skips it.
func (w *walker) lost(gen uint64) error {
	name := w.store.files.PartName(&format.Part{Kind: format.InKept, File: gen})
	var err error
	switch {
	case !w.store.files.HasKept(gen):
		err = format.Corrupt(name, 0, fs.ErrNotExist)
	case w.cause != nil:
		err = w.cause
	default:
		err = format.Corrupt(name, 0, fmt.Errorf("entries after %d are missing", w.prevLast))
	}
	if w.Skips != nil && w.Skips(err) {
		return nil
	}
	return err
}
