package recycle

import (
	"cmp"
	"slices"

	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/wal"
)

// The limits for keeping log files. Those in bytes are derived from Config, and the comments have their default values.
const (
	// keptFilesMax is the number of files in one job. They share a pack and its flushes, which are slow on a busy volume.
	keptFilesMax = 16

	extentDivisor   = 2  // 32 KiB: the average extent from which a stream is read about as fast as from a segment
	shareDivisor    = 64 // 1 MiB: a stream's share of a file from which a part of its own is worth the memory
	denseDivisor    = 4  // 16 MiB: a share with which a stream is quick to read even in extents of a block
	blockDivisor    = 16 // 4 KiB: the unit in which the volume is written
	saturatedFactor = 2  // 128 KiB: see overload.update

	slowStreamRatio    = 8  // a slow stream has less than the average share divided by this
	slowStreamsDivisor = 32 // slow streams are copied while that costs less than the size of the files divided by this
)

// share is the live data of one stream in the due log files.
type share struct {
	s       *index.Stream
	byFile  []int64
	bytes   int64
	parts   int64
	hasSpan bool // the preceding part is a span
}

// chooseKept returns the leading due files that should be kept, and the streams whose entries stay in them. The caller holds
// the index lock.
func (rec *Recycler) chooseKept(due []*wal.File, overloaded bool) ([]*wal.File, map[*index.Stream]bool) {
	due = due[:min(len(due), keptFilesMax)]
	shares := rec.sharesOf(due)
	if overloaded {
		shares = rec.withoutSlowStreams(shares, due)
	} else {
		shares = slices.DeleteFunc(shares, func(sh share) bool { return !rec.readsQuickly(sh, len(due)) })
	}
	streams, live := map[*index.Stream]bool{}, make([]int64, len(due))
	for _, sh := range shares {
		streams[sh.s] = true
		for i, bytes := range sh.byFile {
			live[i] += bytes
		}
	}
	// Half of a file must stay, or a third after another kept file, so that a steady load does not alternate.
	divisor := int64(2)
	if rec.files.HasKept(due[0].Gen - 1) {
		divisor = 3
	}
	n := 0
	for ; n < len(due) && live[n] > 0 && live[n]*divisor >= due[n].End-wal.DataStart; n++ {
		divisor = 3
	}
	return due[:n], streams
}

// readsQuickly reports whether a copy would hardly speed up the reads of a share in some files. It would still take the
// volume's throughput from the flushes that producers wait for.
func (rec *Recycler) readsQuickly(sh share, files int) bool {
	size, extent := int64(files)*rec.cfg.LogBytes, sh.bytes/sh.parts
	return sh.bytes >= size/shareDivisor && extent >= rec.cfg.SmallBytes/extentDivisor ||
		sh.bytes >= size/denseDivisor && extent >= rec.cfg.SmallBytes/blockDivisor
}

// sharesOf returns the shares of the streams whose entries can stay in the files, in the order of their IDs.
func (rec *Recycler) sharesOf(files []*wal.File) (shares []share) {
	for _, s := range rec.streamsIn(files) {
		if sh, ok := shareOf(s, files); ok && s.Corruption == "" && !rec.compactor.AwaitsLocked(s, rec.now) {
			shares = append(shares, sh)
		}
	}
	return shares
}

// shareOf reports false if a stream has no ordinary entries in the files, or if most of their records have left a queue.
func shareOf(s *index.Stream, files []*wal.File) (share, bool) {
	sh, k, total := share{s: s, byFile: make([]int64, len(files))}, s.Liveness(), int64(0)
	for i := range s.Parts {
		p := &s.Parts[i]
		if p.Kind != format.InLog {
			continue
		}
		file := slices.IndexFunc(files, func(f *wal.File) bool { return f.Gen == p.File })
		if file < 0 {
			break
		}
		if p.Flags&(format.PartGaps|format.PartCatchUp) != 0 {
			return sh, false
		}
		live := p.Bytes()
		if p.Last <= k.Checkpoint && p.Next > p.Base {
			live = live * int64(k.Live(p.Base, p.Next)) / int64(p.Next-p.Base)
		}
		sh.hasSpan = sh.hasSpan || sh.parts == 0 && i > 0 && s.Parts[i-1].IsSpan()
		sh.byFile[file] += live
		sh.bytes, sh.parts, total = sh.bytes+live, sh.parts+1, total+p.Bytes()
	}
	return sh, sh.bytes > 0 && 2*sh.bytes >= total
}

// withoutSlowStreams removes the streams that are cheap to copy. Their few records would be slow to read, and would outlive
// the rest of the files.
func (rec *Recycler) withoutSlowStreams(shares []share, files []*wal.File) []share {
	size := int64(0)
	for _, f := range files {
		size += f.End
	}
	cost := func(sh share) int64 { return sh.bytes + sh.parts*rec.cfg.SmallBytes/blockDivisor } // the originals are erased
	slices.SortStableFunc(shares, func(a, b share) int { return cmp.Compare(cost(a), cost(b)) })
	budget, count := size/slowStreamsDivisor, int64(len(shares))
	return slices.DeleteFunc(shares, func(sh share) bool {
		slow := !sh.hasSpan && sh.bytes < int64(len(files))*rec.cfg.SmallBytes && sh.bytes*count*slowStreamRatio < size && cost(sh) <= budget
		if slow {
			budget -= cost(sh)
		}
		return slow
	})
}

// streamsIn returns the streams that have frames in the files, in the order of their IDs. The caller holds the index lock.
func (rec *Recycler) streamsIn(files []*wal.File) (streams []*index.Stream) {
	seen := map[*index.Stream]bool{}
	for _, f := range files {
		for _, s := range rec.index.InLogLocked(f.Gen) {
			if !seen[s] {
				seen[s], streams = true, append(streams, s)
			}
		}
	}
	slices.SortFunc(streams, func(a, b *index.Stream) int { return cmp.Compare(a.ID, b.ID) })
	return streams
}
