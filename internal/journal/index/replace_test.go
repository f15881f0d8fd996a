package index

import (
	"testing"

	"trine/internal/journal/format"
)

// During replay, the log may know only the beginning of a segment that was rewritten whole.
func TestRewrittenSegmentIsCutOnlyIfItsOriginalWas(t *testing.T) {
	for _, truncated := range []bool{false, true} {
		original, rewritten := format.Part{Kind: format.InSegment, File: 1, First: 1, Last: 3}, format.Part{Kind: format.InSegment, File: 2, First: 1, Last: 5}
		want := rewritten.Last
		if truncated {
			original.Flags, want = format.PartTruncated, original.Last
		}
		s := Stream{Parts: []format.Part{original}}
		if s.replaceSegments([]uint64{original.File}, []format.Part{rewritten}); len(s.Parts) != 1 || s.Parts[0].Last != want {
			t.Errorf("truncated: %v; got %+v, want one part that ends at %d", truncated, s.Parts, want)
		}
	}
}
