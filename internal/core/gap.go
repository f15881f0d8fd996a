package core

// OffsetGap is the range of offsets that a stream's last takeover left unused (see RoleChange.Skip). It includes From
// and excludes To. The zero value is an empty range.
type OffsetGap struct {
	From Offset `json:"from"`
	To   Offset `json:"to"`
}

// Count returns the number of messages from the offset from up to, but not including, the offset to. Use it instead of
// subtracting offsets. The result is negative if there are messages in between and to is below from.
func (g OffsetGap) Count(from, to Offset) int64 {
	skipped := min(max(to, g.From), g.To) - min(max(from, g.From), g.To)
	return int64(to - from - skipped)
}
