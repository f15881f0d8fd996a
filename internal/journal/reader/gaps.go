package reader

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// gapCheck keeps a read from skipping the records that a corrupt stream has lost. Recovery and the cleaner drop corrupt
// entries, which leaves the same gaps as a compaction. From then until the repair, every gap therefore counts as a loss.
// The zero value accepts all gaps.
type gapCheck struct {
	corruption string
	end        core.Offset // of the checkpoint; a stream whose records end earlier has a gap
}

// newGapCheck returns the check for one read. The caller holds the index lock.
func newGapCheck(s *index.Stream, skipCorrupt bool) gapCheck {
	if skipCorrupt || s.Corruption == "" || s.CorruptInPlace {
		return gapCheck{}
	}
	return gapCheck{corruption: s.Corruption, end: s.Checkpoint.Next}
}

func (g gapCheck) active() bool { return g.corruption != "" }

func (g gapCheck) errorAt(o core.Offset) error {
	return fmt.Errorf("records from offset %d may be missing: %s", o, g.corruption)
}

// contiguous returns the loaded batches before the first gap, or an error if from is in a gap.
func (g gapCheck) contiguous(batches []core.Entry, from core.Offset) ([]core.Entry, error) {
	if !g.active() {
		return batches, nil
	}
	n := 0
	for next := from; n < len(batches) && batches[n].Base <= next; n++ {
		next = batches[n].Next()
	}
	if n == 0 && (len(batches) > 0 || from < g.end) {
		return nil, g.errorAt(from)
	}
	return batches[:n], nil
}

// firstGap returns the lowest offset at which a stream may have a gap. The caller holds the index lock.
func (g gapCheck) firstGap(s *index.Stream) (at core.Offset, found bool) {
	if !g.active() {
		return 0, false
	}
	at = s.Start
	for i := range s.Parts {
		p := &s.Parts[i]
		if p.Next <= at {
			continue
		}
		if p.Base > at || p.Flags&format.PartGaps != 0 {
			return at, true
		}
		at = p.Next
	}
	return at, at < g.end
}
