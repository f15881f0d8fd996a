package replica

import "trine/internal/core"

// A leader reports three things about each follower. Lag is the age of the oldest entry that the follower lacks.
// It says nothing about the amount, and a new leader cannot know it. The leader therefore also sets a target whenever
// it may have lost track of a follower: the end of the log at that moment. The follower is catching up until it has
// acknowledged the target. Finally, a stallTimer measures how long the follower has acknowledged nothing new.

// stallTimer measures how long a position in the log has not advanced although the log continues beyond it.
type stallTimer struct {
	position core.Index // the highest one observed
	since    core.Time  // 0 while the position is at the end of the log
}

// observe records the current position and the end of the log. Call it at regular intervals. A leader forgets a
// follower's position when they reconnect, and learning it again does not count as progress.
func (t *stallTimer) observe(now core.Time, position, end core.Index) {
	switch {
	case position >= end:
		t.since = 0
	case t.since == 0 || position > t.position:
		t.since = now
	}
	t.position = max(t.position, position)
}

// elapsed returns how long the position has been observed unchanged, or 0 if it has advanced since.
func (t *stallTimer) elapsed(now core.Time, position, end core.Index) core.Time {
	if t.since == 0 || position > t.position || position >= end {
		return 0
	}
	return now - t.since
}

// CommitStall implements Copy.
func (c *following) CommitStall(now core.Time) core.Time {
	if !c.leads {
		return 0
	}
	return c.commits.elapsed(now, c.committed, c.tail.Last())
}

// CommitStall implements Copy.
func (c *group) CommitStall(now core.Time) core.Time {
	if !c.leads {
		return 0
	}
	return c.commits.elapsed(now, c.committed, c.tail.Last())
}

// initialTarget returns the index that every member must acknowledge to a newly elected leader. A group that
// resumes from idle holds an election too, but its members are known to have missed nothing.
func (c *group) initialTarget() core.Index {
	if c.start == c.quiescedAt+1 {
		return 0
	}
	return c.start
}
