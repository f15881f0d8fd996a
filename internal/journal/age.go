package journal

import "trine/internal/core"

// futureMs is how far a timestamp must be in the future to count as the result of a wrong clock.
const futureMs = 24 * 3_600_000

// ageClock returns the time that determines the age of records, given the time that was passed to the cleaner.
func (j *Journal) ageClock(now core.Stamp) core.Now {
	if j.opt.Now == nil {
		return core.Now{Wall: now}
	}
	return j.opt.Now()
}

// dated reports whether the part's timestamps show its age.
func (p *part) dated(now core.Now) bool { return p.stamp >= 0 && p.stamp <= now.Wall+futureMs }

// newHorizon returns when a tombstone or marker that this compaction is the first to see may be deleted.
func (c *compaction) newHorizon() core.Stamp { return c.now.Wall + c.tombstoneMs() }

// passed reports whether a result of newHorizon has been reached.
func (c *compaction) passed(horizon core.Stamp) bool {
	return !c.now.InDoubt() && horizon <= c.now.Wall-c.now.SkippedSince(horizon-c.tombstoneMs())
}

func (c *compaction) tombstoneMs() core.Stamp { return core.Stamp(min(c.keep.TombstoneMs, 1<<62)) }
