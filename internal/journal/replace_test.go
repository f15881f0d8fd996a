package journal

import "testing"

// During replay, the log may know only the beginning of a segment that was rewritten whole.
func TestRewrittenSegmentIsCutOnlyIfItsOriginalWas(t *testing.T) {
	for _, truncated := range []bool{false, true} {
		original, rewritten := part{kind: inSegment, file: 1, first: 1, last: 3}, part{kind: inSegment, file: 2, first: 1, last: 5}
		want := rewritten.last
		if truncated {
			original.flags, want = partCut, original.last
		}
		s := stream{parts: []part{original}}
		if s.replace([]uint64{original.file}, []part{rewritten}); len(s.parts) != 1 || s.parts[0].last != want {
			t.Errorf("truncated: %v; got %+v, want one part that ends at %d", truncated, s.parts, want)
		}
	}
}
