package writer

import (
	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// Entries in the log that stay live are written a second time, when the cleaner recycles the file. Appending them to the
// stream's own segment avoids that (direct.go), but makes the call wait for two flushes in turn. That pays off only for
// large calls, so a stream has a credit: each call adds the stream's bytes, and subtracts its share of the cost of the
// additional flush. The stream begins to bypass the log when the credit is full, and returns when it is used up. Much
// data thus passes through the log between two attempts, which keeps the number of small segments low.

// The limits are derived from Config.LargeBytes. The comments give their default values.
const (
	flushCostDivisor = 8 // 512 KiB: on a cloud volume, copying this much takes as long as the additional flush
	flushSharersMax  = 4 // 128 KiB: the lowest share of a stream, although parallel flushes wait together
	creditFactor     = 2 // 8 MiB: the full credit, which lasts for 16 small calls
	retainedFactor   = 8 // 32 MiB: how much of its newest data a stream must have kept

	// DirectStreamsMax is the number of streams that can bypass the log in one call.
	DirectStreamsMax = 8
)

// flushCost returns the cost of flushing a segment in bytes, for a call with so many busy streams.
func (set *Set) flushCost(streams int) int64 {
	return set.cfg.LargeBytes / flushCostDivisor / int64(min(streams, flushSharersMax))
}

// countBytes adds a write's entries to a stream's total in this call, and lists the stream as busy if its credit can change.
func (g *Synced) countBytes(s *index.Stream, w *core.Write) {
	for i := range w.Entries {
		s.CallBytes += int64(format.HeaderBytes + len(w.Entries[i].Data))
		s.CallRecords += int64(w.Entries[i].Count)
	}
	if !s.Busy && s.CallBytes > 0 && (s.Bulk != nil || s.CallBytes > g.set.flushCost(flushSharersMax)) {
		s.Busy = true
		g.busy = append(g.busy, s)
	}
}

// updateCredits ends a call. It decides which of its busy streams bypass the log from the next call on.
func (g *Synced) updateCredits() {
	if len(g.busy) == 0 {
		return
	}
	cost, full, direct := g.set.flushCost(len(g.busy)), creditFactor*g.set.cfg.LargeBytes, len(g.tails)
	g.set.index.Lock()
	defer g.set.index.Unlock()
	for _, s := range g.busy {
		if s.Bulk == nil {
			s.Bulk = &index.BulkState{}
		}
		b := s.Bulk
		gain := s.CallBytes - cost
		if s.CallRecords < 2 { // its producer may wait for each confirm, and would not make up for slower calls with larger ones
			gain = min(gain, 0)
		}
		b.Credit = min(b.Credit+gain, full)
		begins := !b.Direct && b.Credit == full && direct < DirectStreamsMax
		recheck := b.Direct && b.CheckedAt != s.Checkpoint.Index
		switch {
		case b.Credit <= 0, (begins || recheck) && !g.keepsData(s):
			s.Bulk = nil
		case begins:
			*b = index.BulkState{Credit: full, Direct: true, CheckedAt: s.Checkpoint.Index}
			direct++
		case recheck:
			b.CheckedAt = s.Checkpoint.Index
		}
	}
}

// keepsData reports whether a stream's new entries are likely to stay as they are. The caller holds the index lock.
func (g *Synced) keepsData(s *index.Stream) bool {
	compacted := s.Retention != nil && s.Retention.Compact
	return !compacted && s.Retains(retainedFactor*g.set.cfg.LargeBytes)
}

// returnToLog makes a stream's further entries go to the log, until its credit is full again.
func returnToLog(s *index.Stream) {
	if b := s.Bulk; b != nil {
		b.Direct, b.Credit = false, 0
	}
}
