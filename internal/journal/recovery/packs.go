package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/pack"
	"trine/internal/journal/vfs"
)

// readPacks applies the directories of all packs, salvages corrupt ones, and returns the log generation that they cover.
func (rc *recovery) readPacks() (covered uint64, err error) {
	dir := path.Join(rc.Dir.Path, vfs.PackDir)
	names, err := rc.Dir.List(dir)
	if err != nil {
		return 0, fmt.Errorf("open journal %q: %w", rc.Dir.Path, err)
	}
	for _, n := range names {
		number, err := strconv.ParseUint(strings.TrimSuffix(n, ".pack"), 16, 64)
		if err != nil {
			if strings.HasSuffix(n, format.TempSuffix) {
				rc.leftovers = append(rc.leftovers, path.Join(dir, n))
			}
			continue
		}
		rc.packs = append(rc.packs, &pack.Pack{Number: number, EntryBytes: -1})
		rc.Files.ReserveNumber(number)
	}
	rc.findUnusedCopies(names)
	sort.Slice(rc.packs, func(a, b int) bool { return rc.packs[a].Number < rc.packs[b].Number })
	for _, p := range rc.packs {
		c, err := rc.readPack(p)
		var d *format.CorruptionError
		if errors.As(err, &d) {
			c, err = rc.salvagePack(p, d)
		} else if err == nil {
			rc.checkCopy(p)
		}
		if err != nil {
			return 0, fmt.Errorf("open journal %q: %w", rc.Dir.Path, err)
		}
		covered = max(covered, c)
	}
	return covered, nil
}

func (rc *recovery) readPack(p *pack.Pack) (covered uint64, err error) {
	dir, err := rc.store.ReadDirectory(p)
	if err != nil {
		return 0, err
	}
	if err := rc.applyDirectory(p, dir.Data, dir.Seq); err != nil {
		return 0, format.Corrupt(rc.Dir.FileName(format.FileID{Kind: format.InPack, Number: p.Number}), dir.Pos, err)
	}
	rc.logState.Seq = max(rc.logState.Seq, dir.Seq)
	return dir.Covered, nil
}

func (rc *recovery) applyDirectory(p *pack.Pack, dir []byte, seq uint64) error {
	d := varint.Decode(dir)
	for n := d.Count(1); n > 0 && !d.Failed(); n-- {
		s := pack.DecodeDescriptor(d)
		if d.Failed() {
			break
		}
		if previous := rc.Index.GetLocked(s.ID); previous != nil && s.Removed {
			s.LastLivePack = previous.LastLivePack
			if !previous.Tombstoned {
				s.LastLivePack = previous.LastPack
			}
		}
		s.LastPack, s.Tombstoned, s.PackedSeq = p.Number, s.Removed, seq
		rc.Index.PutLocked(s)
		rc.Index.ReserveNumbersLocked(s)
	}
	return d.End()
}

// findUnusedCopies lists the copies that belong to no pack.
func (rc *recovery) findUnusedCopies(names []string) {
	for _, n := range names {
		base, isCopy := strings.CutSuffix(n, format.DirectoryCopySuffix)
		if isCopy && !slices.Contains(names, base+".pack") {
			rc.leftovers = append(rc.leftovers, path.Join(rc.Dir.Path, vfs.PackDir, n))
		}
	}
}

// checkCopy reports a bad copy before it is needed. Packs of earlier releases have none.
func (rc *recovery) checkCopy(p *pack.Pack) {
	if _, err := rc.store.ReadDirectoryCopy(p); err != nil && !errors.Is(err, fs.ErrNotExist) {
		name := rc.Dir.FileName(format.FileID{Kind: format.InPack, Number: p.Number})
		rc.Dir.WarnCorrupt(format.Corrupt(format.DirectoryCopyName(name), 0, err))
	}
}

// salvagePack recovers what it can from a pack whose own directory is unreadable.
func (rc *recovery) salvagePack(p *pack.Pack, cause *format.CorruptionError) (covered uint64, err error) {
	name := rc.Dir.FileName(format.FileID{Kind: format.InPack, Number: p.Number})
	if dir, err := rc.store.ReadDirectoryCopy(p); err == nil {
		if err := rc.applyDirectory(p, dir.Data, dir.Seq); err == nil {
			rc.Dir.WarnCorrupt(cause)
			rc.logState.Seq = max(rc.logState.Seq, dir.Seq)
			return dir.Covered, nil
		}
	}
	b, err := vfs.ReadFile(rc.Dir, name, 1<<40)
	if err != nil {
		return 0, fmt.Errorf("read pack %q: %w", name, err)
	}
	rc.coverageUnknown = true
	at := int64(format.FileHeaderBytes)
	var frames []int64
	for at < int64(len(b)) {
		h, _, err := format.ParseFrame(b[at:])
		if err != nil {
			break
		}
		frames, at = append(frames, at), at+h.Size()
	}
	if at < int64(len(b)) {
		if dir := pack.SalvageDirectory(b[at:]); dir != nil && rc.applyDirectory(p, dir, 0) == nil {
			rc.Dir.WarnCorrupt(cause)
			return 0, nil
		}
	}
	rc.markAllCorrupt(cause)
	left := map[core.StreamID][]format.Part{}
	for _, pos := range frames {
		h, data, _ := format.ParseFrame(b[pos:])
		s, at := rc.Index.GetOrCreateLocked(h.Stream), format.Location{Kind: format.InPack, File: p.Number, Pos: pos}
		s.Stored, s.PackedSeq = true, 0 // replay everything that the log still has
		if h.IsEntry() {
			ps := left[h.Stream]
			format.AddEntry(&ps, &h, data, at, nil)
			left[h.Stream] = ps
		} else if err := s.ApplyNote(&h, data, at, rc.Index.DiscardLocked); err != nil {
			rc.Dir.WarnCorrupt(format.Corrupt(name, pos, err))
		}
	}
	for id, ps := range left {
		s := rc.Index.GetOrCreateLocked(id)
		for _, p := range ps {
			s.Splice(p)
		}
	}
	return 0, nil
}

// checkPackSizes marks a stream as corrupt if one of its parts extends beyond the end of a pack.
func (rc *recovery) checkPackSizes(s *index.Stream) {
	for i := range s.Parts {
		p := &s.Parts[i]
		for _, x := range rc.packs {
			if p.Kind == format.InPack && x.Number == p.File && p.End > x.Size {
				rc.markCorrupt(format.Corrupt(rc.Files.PartName(p), x.Size, errors.New("file is truncated")), s.ID)
			}
		}
	}
}
