package journal

import (
	"errors"
	"fmt"
	"path"

	"trine/internal/core"
	"trine/internal/core/varint"
)

// errUnreadable means that the cleaner must skip a segment, which is corrupt or has just been deleted.
var errUnreadable = errors.New("segment is unreadable")

// scan passes the entries of a segment to fn until that returns false or an error. It records any damage that it finds.
// Only the cleaner calls it.
func (j *Journal) scan(s *stream, p *part, fn func(*Head, []byte) (bool, error)) (failure error) {
	err := j.entriesOf(s, p, func(h *Head, data []byte) (more bool) {
		if len(data) > largeData {
			defer j.opt.countMemory(len(data))()
		}
		j.cleaner.read += h.Size()
		more, failure = fn(h, data)
		return more && failure == nil
	})
	if err == nil {
		return failure
	}
	d, damaged := err.(*Damage)
	if !damaged {
		return err
	}
	j.mu.Lock()
	present := s.anyIn(p.kind, p.file)
	j.mu.Unlock()
	if present {
		j.found(s.id, d)
	}
	return errUnreadable
}

// rewrite replaces consecutive segments with one that has the result of fn for each entry, unless that is nil. Indexes,
// offsets and counts stay the same. held is stored in the new part.
func (j *Journal) rewrite(s *stream, old []part, held core.Offset, fn func(*Head, []byte) ([]byte, error)) (err error) {
	r := &recycling{j: j}
	out := &copyOut{r: r, s: s, own: true}
	for i := 0; i < len(old) && err == nil && out.err == nil; i++ {
		err = j.scan(s, &old[i], func(h *Head, data []byte) (bool, error) {
			left, err := fn(h, data)
			if err == nil && left != nil {
				out.add(h, left)
			}
			return out.err == nil, err
		})
	}
	if err == nil {
		err = out.close()
	}
	if d, ok := err.(*Damage); ok { // the new segment cannot be opened
		j.found(s.id, d)
		err = errUnreadable
	}
	if err == nil {
		err = j.fs.SyncDir(path.Join(j.dir, segmentDir))
	}
	if err == nil {
		out.to.held = held
		err = j.replaceParts(s, old, out.to)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, n := range r.made {
		if err != nil || s.removed { // after a failure, guardFS keeps the files: the log may refer to them
			j.doom(fileKey{inSegment, n})
		}
	}
	if err == nil {
		j.stats.CopiedBytes += r.copied
		return nil
	}
	if err == errUnreadable {
		return err
	}
	return fmt.Errorf("rewrite segments of %s: %w", streamName(s.id), err)
}

// replaceParts records that segments are replaced by p, or by nothing if p is zero.
func (j *Journal) replaceParts(s *stream, old []part, p part) error {
	j.ownMu.Lock()
	defer j.ownMu.Unlock()
	j.own.Reset()
	j.own.Add(Head{Stream: s.id, Kind: NoteParts}, partsNote(old, p))
	return j.commit(&j.own)
}

func partsNote(old []part, p part) []byte {
	return varint.Of(func(e *varint.Encoder) {
		e.Uint(uint64(len(old)))
		for i := range old {
			e.Uint(old[i].file)
		}
		if p.kind == 0 {
			putParts(e, nil)
			return
		}
		p.flags |= partGaps
		putParts(e, []part{p})
	})
}
