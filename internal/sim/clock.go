package sim

import (
	"trine/internal/core"
	"trine/internal/core/clustertime"
	"trine/internal/core/shard"
)

const (
	hourMs = 3_600_000
	yearMs = 365 * 24 * hourMs
)

// earliestStamp is the first date that the nodes consider possible.
var earliestStamp = stampAt(0) - 4*yearMs

// nodeClock is what a node knows of the cluster time.
type nodeClock struct {
	cluster *core.Clock // nil before the first step of a process
	saved   clustertime.Saved
	savedOn core.DiskID
	skipped core.Time // has passed on its machine without being simulated
}

// stampAt returns the reading of a correct wall clock.
func stampAt(t core.Time) core.Stamp { return 1_700_000_000_000 + core.Stamp(t/core.Millisecond) }

// machineNow reads the clocks of the node's machine.
func (n *Node) machineNow() core.Now {
	return core.Now{Mono: n.w.now + n.drift + n.w.now/1_000_000*n.rate, Wall: stampAt(n.w.now+n.clock.skipped) + n.skew}
}

// now returns the cluster time, as the node's front ends see it.
func (n *Node) now() core.Now {
	now := n.machineNow()
	if n.clock.cluster != nil {
		return n.clock.cluster.At(now)
	}
	now.Clock = &core.Clock{Doubt: core.ClockUnknown}
	return now
}

// startClock returns the configuration of the cluster time for a new process.
func (n *Node) startClock() clustertime.Config {
	n.clock.cluster = nil
	boot, _ := n.fs.BootID() // cannot fail
	cfg := clustertime.Config{Boot: boot, Origin: n.w.now + n.clock.skipped - n.machineNow().Mono, Earliest: earliestStamp}
	if n.clock.savedOn == n.disk {
		cfg.Saved = n.clock.saved
	}
	return cfg
}

func (n *Node) followClock(t *shard.Turn) {
	if t.View.Clock != nil {
		n.clock.cluster = t.View.Clock
	}
	if t.SaveClock != nil {
		n.clock.saved, n.clock.savedOn = *t.SaveClock, n.disk
	}
}

func (n *Node) aged(id core.StreamID, o core.Offset) {
	n.push(shard.Event{Kind: shard.Aged, ID: uint64(id), Start: o})
}

// drawSkew returns the error of a wall clock: none, a date in 1970, or up to a millennium in either direction.
func (w *World) drawSkew() core.Stamp {
	switch w.rng.IntN(8) {
	case 0:
		return 0
	case 1:
		return -stampAt(w.now)
	}
	limits := []int64{2000, 60_000, hourMs, 48 * hourMs, 3 * yearMs, 1000 * yearMs}
	limit := limits[w.rng.IntN(len(limits))]
	return core.Stamp(w.rng.Int64N(2*limit) - limit)
}

// stepClock steps the wall clock of a node. It is the same node throughout a run, so that the majority is right.
func (r *runner) stepClock(n, _ *Node) bool {
	if r.badClock == nil {
		r.badClock = n
	}
	r.badClock.skew = r.w.drawSkew()
	r.w.trace("the clock of node %d is %d ms ahead", r.badClock.ID, r.badClock.skew)
	return true
}
