package core

// ClockTolerance is the largest difference between two clocks that still agree, in milliseconds.
const ClockTolerance Stamp = 1000

// noCutoff precedes every timestamp, and leaves room for arithmetic.
const noCutoff Stamp = -1 << 61

// Now is one reading of the time. It is read once per step and passed down.
//
// Wall is the cluster time, except in the reading of the machine that a node passes to its shard. Use it for timestamps
// and delays. Use Remaining for TTLs and timeouts, and Cutoff or RetentionCutoff to delete history.
type Now struct {
	Mono  Time
	Wall  Stamp
	Clock *Clock // nil means a trusted time that has never stepped
}

// Clock is an immutable snapshot of a node's cluster time. Package clustertime computes it.
type Clock struct {
	Base     Stamp // the cluster time at which the monotonic time was 0
	Doubt    ClockDoubt
	AcceptAt Time       // when ClockJumped or ClockDowntime ends by itself; otherwise 0
	Skipped  []Interval // periods that do not count as age, in ascending order and without overlap
	Changes  int        // increases when the time steps or becomes known, and when Skipped or KeepHistory changes

	// KeepHistory is set for as long as ClockDowntime applies, even if Doubt has another value.
	KeepHistory bool
}

// Interval is a period of cluster time.
type Interval struct{ From, To Stamp }

// ClockDoubt is the reason why the cluster time may be wrong.
type ClockDoubt uint8

// The values of ClockDoubt.
const (
	ClockTrusted  ClockDoubt = iota
	ClockUnknown             // the node has not heard enough other nodes since it started
	ClockDisputed            // the nodes disagree, and no time has a majority
	ClockJumped              // the system clocks have jumped, but they disagree or show an implausible date
	ClockDowntime            // the time has followed the clocks across a gap: a downtime, a sleep or a jump
)

// String returns the name that logs and the API use.
func (d ClockDoubt) String() string {
	return [...]string{"trusted", "unknown", "disputed", "jumped", "downtime"}[d]
}

// ClockReport is the part of a heartbeat that describes the sender's time.
type ClockReport struct {
	Reported    bool
	Established bool       // a majority has confirmed the sender's cluster time since its machine booted
	Offset      Stamp      // how far the sender's system clock is ahead of Beat.Wall
	Floor       Stamp      // unless Established: a cluster time that is known to have passed, or 0
	Downtime    Interval   // see ClockDowntime
	Skipped     []Interval // see Clock.Skipped
}

// At converts a reading of the machine's clocks to cluster time.
func (c *Clock) At(machine Now) Now {
	const rounding = 2 // a correct system clock is used as it is
	wall := c.Base + Stamp(machine.Mono/Millisecond)
	if d := machine.Wall - wall; -rounding <= d && d <= rounding {
		wall = machine.Wall
	}
	return Now{Mono: machine.Mono, Wall: wall, Clock: c}
}

// Doubt returns the reason why Wall may be wrong, or ClockTrusted.
func (n Now) Doubt() ClockDoubt {
	if n.Clock == nil {
		return ClockTrusted
	}
	return n.Clock.Doubt
}

// InDoubt reports whether Wall may be far from the true time.
func (n Now) InDoubt() bool { return n.Doubt() != ClockTrusted }

func (n Now) skipped() []Interval {
	if n.Clock == nil {
		return nil
	}
	return n.Clock.Skipped
}

// SkippedSince returns how much of the time between a timestamp and Wall does not count as age.
func (n Now) SkippedSince(since Stamp) (total Stamp) {
	for _, s := range n.skipped() {
		total += max(min(s.To, n.Wall)-max(s.From, since), 0)
	}
	return total
}

// Remaining returns how many milliseconds are left of a duration that began at one of the broker's own timestamps. The
// result is at most the duration, and 0 once that has passed. While the time is unknown, it is the delay after which
// the caller should ask again.
func (n Now) Remaining(since Stamp, durationMs int64) int64 {
	if n.Doubt() == ClockUnknown {
		return min(max(durationMs, 0), 100)
	}
	age := max(n.Wall-since-n.SkippedSince(since), 0)
	return max(durationMs-int64(age), 0)
}

// Clamp returns Wall for a timestamp that lies in the future, and otherwise the timestamp. Keep the result as the start
// of a duration, so that this ends in time. It changes nothing while the time is unknown.
func (n Now) Clamp(since Stamp) Stamp {
	if n.Doubt() == ClockUnknown {
		return since
	}
	return min(since, n.Wall)
}

// Cutoff returns the latest of the broker's own timestamps that is at least ageMs old. While the time is unknown, or
// an operator can still correct a jump, the result precedes every timestamp.
func (n Now) Cutoff(ageMs int64) Stamp {
	if n.Doubt() == ClockUnknown || n.Clock != nil && n.Clock.KeepHistory {
		return noCutoff
	}
	cutoff := n.Wall - min(Stamp(ageMs), -noCutoff)
	for i := len(n.skipped()) - 1; i >= 0; i-- {
		s := n.Clock.Skipped[i]
		if end := min(s.To, n.Wall); cutoff < end {
			cutoff -= max(end-s.From, 0)
		}
	}
	return cutoff
}

// RetentionCutoff is Cutoff for timestamps that clients may have chosen. Their age depends on the true time, so nothing
// is old enough while that is in doubt.
func (n Now) RetentionCutoff(ageMs int64) Stamp {
	if n.InDoubt() {
		return noCutoff
	}
	return n.Cutoff(ageMs)
}

// After returns the monotonic time after a delay. It limits the delay to a century, so that the result cannot overflow.
func (n Now) After(ms int64) Time {
	const centuryMs = 100 * 365 * 24 * 3_600_000
	return n.Mono + Time(min(max(ms, 0), centuryMs))*Millisecond
}

// Stepped returns the reading after a correction of the cluster time, in milliseconds, that does not count as age.
func (n Now) Stepped(by Stamp) Now {
	next := Now{Mono: n.Mono, Wall: n.Wall + by, Clock: &Clock{}}
	c := next.Clock
	if n.Clock != nil {
		*c = *n.Clock
	}
	c.Base, c.Skipped, c.Changes = c.Base+by, nil, c.Changes+1
	for _, s := range n.skipped() {
		if end := min(s.To, n.Wall, next.Wall); s.From < end {
			c.Skipped = append(c.Skipped, Interval{s.From, end})
		}
	}
	if by > 0 {
		c.Skipped = append(c.Skipped, Interval{n.Wall, next.Wall})
	}
	return next
}
