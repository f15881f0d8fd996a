package clustertime

import "trine/internal/core"

// jump is another time that the median of the system clocks shows.
type jump struct {
	base     core.Stamp
	acceptAt core.Time
}

// awaitJump steps to the majority's time, and reports whether it has done so. If the clocks do not agree on that time,
// it may come from one wrong clock, so it must first be stable for up to Hold.
func (k *Keeper) awaitJump(v *vote) bool {
	if k.timeOf(v.majority) < k.cfg.Earliest {
		k.jump = jump{}
		return false
	}
	if k.jump.acceptAt == 0 || !agree(v.majority, k.jump.base) {
		waitMs := min(distance(v.majority, k.base), holdMs/slewRatio) * slewRatio
		k.jump.acceptAt = k.machine.After(int64(waitMs))
	}
	k.jump.base = v.majority
	switch {
	case v.agreed && k.established: // a message that arrived during a wait would expire with the step
		k.jump.acceptAt = k.machine.Mono
	case v.agreed: // the machines have booted with clocks before the saved time, and NTP may be about to set them
		k.jump.acceptAt = k.knownAt + peerWait
	}
	if k.machine.Mono < k.jump.acceptAt {
		return false
	}
	if v.agreed {
		k.follow(v.majority)
	} else {
		k.correct(v.majority)
	}
	return true
}

// replace steps to the time of a peer, or to a better estimate after a reboot.
func (k *Keeper) replace(base core.Stamp) {
	switch {
	case !k.known:
		k.step(base)
	case !k.established && k.clock.Doubt == core.ClockDisputed:
		k.correct(base)
	default:
		k.follow(base)
	}
}

// follow steps to a time on which the clocks agree. A forward step counts as age, as after a sleep, but it deletes no
// history for Hold.
func (k *Keeper) follow(base core.Stamp) {
	before := k.now()
	confirmed := before
	if k.downtime != (core.Interval{}) {
		confirmed = k.downtime.From
	}
	k.step(base)
	if k.now() < before {
		k.peak = max(k.peak, confirmed)
		return
	}
	// This step undoes a backward jump. The timers that have started again since then must not all expire.
	if before < k.peak && k.peak <= k.now()+core.ClockTolerance {
		k.skip(core.Interval{From: before, To: k.peak})
		before, confirmed = k.peak, k.peak
		k.setDowntime(core.Interval{})
	}
	if k.now()-before > jumpMin {
		k.setDowntime(core.Interval{From: confirmed, To: k.now()})
	}
}

// correct steps from or to a time that may come from one wrong clock. A forward step does not count as age.
func (k *Keeper) correct(base core.Stamp) {
	before := k.now()
	k.step(base)
	k.skip(core.Interval{From: before, To: k.now()})
}

// step changes the time at once.
func (k *Keeper) step(base core.Stamp) {
	back := k.base - base
	k.base, k.jump = k.preferSystem(base, core.ClockTolerance), jump{}
	k.changes++
	k.skipped = truncate(k.skipped, k.now())
	downtime := core.Interval{From: k.downtime.From, To: min(k.downtime.To, k.now())}
	if rest := k.downtime.To - k.downtime.From - back; rest <= min(back, holdMs) { // the clocks have been corrected in time
		downtime = core.Interval{}
	}
	k.setDowntime(downtime)
	k.markKnown()
}

// setDowntime postpones the deletion of history until Hold after the end of a period, unless that is short.
func (k *Keeper) setDowntime(period core.Interval) {
	if period.To-period.From <= jumpMin {
		period = core.Interval{}
	}
	if period != k.downtime {
		k.downtime = period
		k.changes++
	}
}

// skip keeps past periods from counting as age.
func (k *Keeper) skip(periods ...core.Interval) {
	for _, period := range periods {
		if period.From < period.To && period.To <= k.now()+core.ClockTolerance && !covers(k.skipped, period) {
			k.skipped = include(k.skipped, period)
			k.changes++
		}
	}
}
