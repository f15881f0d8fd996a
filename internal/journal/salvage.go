package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/vfs"
)

// What a pack's directory says stands nowhere else in the pack, and at its end, which is what gets
// lost when a file is cut off. So the directory has a third copy in a file of its own, behind a copy
// of the footer. Packs of earlier releases have none: what their frames say is taken then.

// copyExt ends the name of that file.
const copyExt = ".dir"

func directoryCopy(pack string) string { return strings.TrimSuffix(pack, ".pack") + copyExt }

// copyDirectory writes the third copy.
func (w *packWriter) copyDirectory(foot, dir []byte) error {
	f, err := w.j.fs.Create(directoryCopy(w.name))
	if err != nil {
		return fmt.Errorf("write pack %q: %w", w.name, err)
	}
	defer f.Close()
	if _, err := f.WriteAt(append(slices.Clone(foot), dir...), 0); err != nil {
		return fmt.Errorf("write the directory of pack %q: %w", w.name, err)
	}
	return f.Sync()
}

// findUnusedCopies lists the copies that belong to no pack.
func (rc *recovery) findUnusedCopies(names []string) {
	for _, n := range names {
		if strings.HasSuffix(n, copyExt) && !slices.Contains(names, strings.TrimSuffix(n, copyExt)+".pack") {
			rc.leftovers = append(rc.leftovers, path.Join(rc.dir, packDir, n))
		}
	}
}

// readCopy gives the third copy: footer and directory. It is nil where there is none, or a bad one.
func (j *Journal) readCopy(p *pack) (foot, dir []byte, err error) {
	b, err := vfs.ReadFile(j.fs, directoryCopy(j.fileName(fileKey{inPack, p.number})), 1<<40)
	if err != nil {
		return nil, nil, err
	}
	if len(b) < footBytes || !isFoot(b) ||
		crc32.Checksum(b[footBytes:], Castagnoli) != binary.BigEndian.Uint32(b[52:]) {
		return nil, nil, errors.New("checksum mismatch")
	}
	return b[:footBytes], b[footBytes:], nil
}

// checkCopy reports a bad copy before it is needed. Packs of earlier releases have none.
func (rc *recovery) checkCopy(p *pack) {
	if _, _, err := rc.readCopy(p); err != nil && !errors.Is(err, fs.ErrNotExist) {
		rc.note(&Damage{directoryCopy(rc.fileName(fileKey{inPack, p.number})), 0, err})
	}
}

// salvage shows what is left of a pack whose own directory cannot be read.
func (rc *recovery) salvage(p *pack, why *Damage) (covered uint64, err error) {
	name := rc.fileName(fileKey{inPack, p.number})
	if foot, dir, err := rc.readCopy(p); err == nil {
		seq := binary.BigEndian.Uint64(foot[32:])
		if err := rc.showPack(p, dir, seq); err == nil {
			rc.note(why)
			rc.wal.seq = max(rc.wal.seq, seq)
			return binary.BigEndian.Uint64(foot[24:]), nil
		}
	}
	b, err := vfs.ReadFile(rc.fs, name, 1<<40)
	if err != nil {
		return 0, fmt.Errorf("read pack %q: %w", name, err)
	}
	rc.coverageUnknown = true
	at := int64(segmentHead)
	var frames []int64
	for at < int64(len(b)) {
		h, _, err := ParseFrame(b[at:])
		if err != nil {
			break
		}
		frames, at = append(frames, at), at+h.Size()
	}
	if at < int64(len(b)) {
		if dir := wholeDirectory(b[at:]); dir != nil && rc.showPack(p, dir, 0) == nil {
			rc.note(why)
			return 0, nil
		}
	}
	rc.blameAll(why)
	left := map[core.StreamID][]part{}
	for _, pos := range frames {
		h, data, _ := ParseFrame(b[pos:])
		s, at := rc.streamOf(h.Stream), place{inPack, p.number, pos}
		s.known, s.skip = true, 0 // all that the log still has comes on top
		if h.Entry() {
			ps := left[h.Stream]
			appendPart(&ps, &h, data, at, nil)
			left[h.Stream] = ps
		} else if err := s.note(&h, data, at, rc.gone); err != nil {
			rc.note(&Damage{name, pos, err})
		}
	}
	for id, ps := range left {
		s := rc.streamOf(id)
		for _, p := range ps {
			s.splice(p)
		}
	}
	return 0, nil
}

// splice puts a part in the place of what stood for the same entries.
func (s *stream) splice(p part) {
	before, _ := cutParts(slices.Clone(s.parts), p.first)
	after := slices.DeleteFunc(s.parts, func(o part) bool { return o.first <= p.last })
	s.parts = append(append(before, p), after...)
	s.last = max(s.last, p.last)
}

// wholeDirectory gives the first copy of a directory, where at least that is whole: what follows it
// is the beginning of the second.
func wholeDirectory(b []byte) []byte {
	d := varint.Decode(b)
	for n := d.Count(1); n > 0 && !d.Failed(); n-- {
		getMention(d)
	}
	if d.Failed() || d.Len() == len(b)-2 { // it says nothing
		return nil
	}
	dir, rest := b[:len(b)-d.Len()], b[len(b)-d.Len():]
	if n := min(len(dir), len(rest)); string(dir[:n]) != string(rest[:n]) {
		return nil
	}
	return dir
}

// newest leaves of the log's files, in order, those that follow upon each other up to the last. Where
// nobody knows which are covered, older ones may be there too, some of them written over.
func newest(live []found) (left, free []found) {
	i := len(live) - 1
	for i > 0 && live[i-1].h.Gen+1 == live[i].h.Gen {
		i--
	}
	return live[max(i, 0):], live[:max(i, 0)]
}

// cutPacks says of a stream that it has something behind the end of a pack.
func (rc *recovery) cutPacks(s *stream) {
	for i := range s.parts {
		p := &s.parts[i]
		for _, x := range rc.packs {
			if p.kind == inPack && x.number == p.file && p.end > x.size {
				rc.blame(&Damage{rc.partName(p), x.size, errors.New("file is truncated")}, s.id)
			}
		}
	}
}
