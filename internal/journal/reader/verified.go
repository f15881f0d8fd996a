package reader

import (
	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
)

// VerifiedMs is how long a batch that was verified for a client is not verified again for clients (decision 022).
const VerifiedMs = 600_000

// verifiedRange is a range of a segment whose frames were verified for clients in one period.
type verifiedRange struct {
	from, to int64
	period   uint32
}

// Period returns the number of the current verification period.
func (rd *Reader) Period() uint32 {
	rd.tablesMu.Lock()
	defer rd.tablesMu.Unlock()
	return rd.period
}

// ExpireVerified begins a new verification period if the current one has ended.
func (rd *Reader) ExpireVerified(now core.Stamp) {
	rd.tablesMu.Lock()
	defer rd.tablesMu.Unlock()
	if since := now - rd.periodStart; since < 0 || since >= VerifiedMs {
		rd.period, rd.periodStart, rd.tables = rd.period+1, now, frameTables{}
	}
}

// loadVerified copies a segment's verified range to the cursor. Reads that are not for clients verify everything.
func (c *cursor) loadVerified(h *filecache.Handle) {
	c.checked.from, c.checked.to = 0, 0
	if c.borrowed == nil || h.ID.Kind != format.InSegment {
		return
	}
	cached := hintsOf(h)
	cached.mu.Lock()
	defer cached.mu.Unlock()
	if cached.verified.period == c.checked.period {
		c.checked = cached.verified
	}
}

// saveVerified stores the verified range for the next read.
func (c *cursor) saveVerified(h *filecache.Handle) {
	if c.borrowed == nil || h.ID.Kind != format.InSegment || c.checked.to == 0 {
		return
	}
	cached := hintsOf(h)
	cached.mu.Lock()
	defer cached.mu.Unlock()
	cached.verified = c.checked
}

// parseFrame parses the frame at a position of the file, and maintains the verified range.
func (c *cursor) parseFrame(b []byte, pos int64) (format.Header, []byte, error) {
	known := c.borrowed != nil && pos >= c.checked.from && pos < c.checked.to
	h, data, err := format.ParseVerifiedFrame(b, known)
	switch end := pos + h.Size(); {
	case err != nil || known || c.borrowed == nil:
	case pos == c.checked.to:
		c.checked.to = end
	default:
		c.checked.from, c.checked.to = pos, end
	}
	return h, data, err
}
