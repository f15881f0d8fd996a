package term

import "trine/internal/service/monitor"

// TierHeadings are the columns of [TierCells]. Tables have them only if one of their rows uses tiered storage.
var TierHeadings = []string{"LOCAL SIZE", "REMOTE SIZE", "UPLOAD LAG", "FIRST LOCAL"}

// TierCells returns the cells of a stream, which are empty if t is nil.
func TierCells(t *monitor.Tier) []any {
	if t == nil {
		return make([]any, len(TierHeadings))
	}
	return []any{Size(&t.LocalBytes), Size(&t.RemoteBytes), Size(&t.UploadLagBytes), Offset(&t.FirstLocal)}
}

// TierRow adds the sizes of a tiered topic or stream to its details. s may be nil.
func (t *Table) TierRow(s *monitor.TierSizes) {
	if s != nil {
		t.Row("Tiered storage", s)
	}
}
