package rewrite_test

import (
	"errors"
	"slices"
	"testing"

	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
)

func TestRewriteReplacesAllSegmentsOrNone(t *testing.T) {
	r := rig.New(t)
	r.AddSegment(1, journaltest.EntriesAt(1, 2)...)
	r.AddSegment(1, journaltest.EntriesAt(3)...)
	s, failure := r.Index.GetLocked(1), errors.New("filter failed")
	dropSecond := func(h *format.Header, data []byte) ([]byte, error) {
		if h.Index == 2 {
			return nil, failure
		}
		return data, nil
	}
	journaltest.ExpectError(t, "rewrite", r.Rewriter.Rewrite(s, slices.Clone(s.Parts), 0, dropSecond), "filter failed")
	journaltest.Expect(t, "parts after the failure", r.Layout(1), "segment 1-2, segment 3-3")
	failure = nil
	r.Must(r.Rewriter.Rewrite(s, slices.Clone(s.Parts), 0, dropSecond))
	journaltest.Expect(t, "durable entries", r.AfterPowerFailure().Indexes(1), []int{1, 3})
	journaltest.Expect(t, "copied bytes", r.Rewriter.CopiedBytes(), 400)
}
