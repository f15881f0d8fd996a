package clustertime

import (
	"slices"

	"trine/internal/core"
)

const (
	// Hold is how long an operator has to correct the clocks before a jump deletes history.
	Hold   = core.Hour
	holdMs = core.Stamp(Hold / core.Millisecond)

	// jumpMin is the largest forward jump that does not postpone retention, in milliseconds. Some virtual machines step
	// their clocks by seconds so often that it would otherwise never run.
	jumpMin = 60_000
	// slewRatio is the time that the correction of a difference takes, as a multiple of that difference.
	slewRatio = 100
	// delayMax is the difference from the majority that network delay may explain, in milliseconds.
	delayMax = 250
	// spreadMax is the largest difference between two clocks at which the earlier one is established after Hold.
	spreadMax = 10 * 60_000
	// peerWait is how long a starting node waits for better evidence than it has.
	peerWait = 10 * core.Second
)

// Config is what a Keeper starts with.
type Config struct {
	Saved    Saved      // by the node's previous process, or the zero value
	Boot     string     // the machine's boot ID, or "" if it is unknown
	Origin   core.Time  // the time since boot at which the monotonic time was 0
	Earliest core.Stamp // a clock that shows less is certainly wrong
}

// Keeper maintains the cluster time of one node.
type Keeper struct {
	cfg       Config
	machine   core.Now // the last reading of the machine's clocks
	startedAt core.Time

	base        core.Stamp
	known       bool // enough nodes have been heard since the start
	established bool
	knownAt     core.Time
	slewedAt    core.Time
	floor       core.Stamp      // a cluster time that is known to have passed before the start, or 0
	peak        core.Stamp      // the latest confirmed time from which the clocks have jumped back, or 0
	downtime    core.Interval   // a recent gap in the time, which only the system clocks show
	skipped     []core.Interval // shared with snapshots and heartbeats, so it is replaced instead of changed
	jump        jump
	changes     int

	clock   *core.Clock
	saved   Saved
	savedAt core.Time
	clocks  []core.Stamp // reused
}

// New returns a keeper, given the first reading of the machine's clocks.
func New(cfg Config, machine core.Now) *Keeper {
	s := &cfg.Saved
	k := &Keeper{cfg: cfg, machine: machine, startedAt: machine.Mono, slewedAt: machine.Mono, floor: s.Time,
		peak: s.Peak, skipped: s.Skipped}
	if s.Downtime != (core.Interval{}) {
		k.floor = s.Downtime.From
	}
	k.base = k.preferSystem(s.BootTime+core.Stamp(cfg.Origin/core.Millisecond), delayMax)
	if s.Boot != "" && s.Boot == cfg.Boot && k.now() >= s.Time-delayMax {
		k.established, k.downtime = true, s.Downtime
	} else {
		k.base = max(k.system(), k.lowestBase())
	}
	k.publish(core.ClockUnknown)
	return k
}

// Clock returns the current snapshot. The pointer changes only if the contents do.
func (k *Keeper) Clock() *core.Clock { return k.clock }

func (k *Keeper) system() core.Stamp { return baseOf(k.machine.Wall, k.machine.Mono) }

func (k *Keeper) timeOf(base core.Stamp) core.Stamp {
	return base + core.Stamp(k.machine.Mono/core.Millisecond)
}

func (k *Keeper) now() core.Stamp { return k.timeOf(k.base) }

// lowestBase returns the base of the earliest time that is plausible at the start.
func (k *Keeper) lowestBase() core.Stamp { return baseOf(max(k.floor, k.cfg.Earliest), k.machine.Mono) }

// preferSystem replaces an estimate with this node's system clock if that is close, because it has no network delay.
func (k *Keeper) preferSystem(base, within core.Stamp) core.Stamp {
	if distance(base, k.system()) <= within {
		return k.system()
	}
	return base
}

// Update reviews the cluster time, given a reading of the machine's clocks. It must be called for each heartbeat.
func (k *Keeper) Update(machine core.Now, c Cluster) {
	k.machine = machine
	v := k.count(c)
	var doubt core.ClockDoubt
	if !k.established {
		doubt = k.establish(&v)
	}
	if k.established {
		doubt = k.maintain(&v)
	}
	if !k.known {
		k.publish(core.ClockUnknown)
		return
	}
	for _, p := range c.Peers {
		if agree(p.base, k.base) {
			k.skip(p.report.Skipped...)
		}
	}
	if k.now() >= k.downtime.To+holdMs {
		k.setDowntime(core.Interval{})
	}
	if doubt == core.ClockTrusted && k.downtime != (core.Interval{}) {
		doubt = core.ClockDowntime
	}
	k.publish(doubt)
}

// establish chooses the time after a reboot. It returns the doubt that applies if that time is only provisional.
func (k *Keeper) establish(v *vote) core.ClockDoubt {
	if p := v.establishedPeer(); p != nil {
		k.adopt(p)
		return core.ClockTrusted
	}
	if !v.Quorum {
		return core.ClockDisputed
	}
	for _, p := range v.Peers {
		k.floor = max(k.floor, p.report.Floor)
	}
	plausible := func(base core.Stamp) bool { return base >= k.lowestBase()-core.ClockTolerance }
	first := slices.IndexFunc(v.clocks, plausible)
	switch {
	case v.decided && plausible(v.majority):
		k.assume(v.majority)
		// If this node is outvoted, the first heartbeats may only have been delayed.
		k.established = agree(v.majority, k.system()) || k.machine.Mono-k.knownAt >= peerWait
		return core.ClockDisputed
	case !v.decided && first >= 0:
		k.established = k.known && k.machine.Mono-k.knownAt >= Hold && v.clocks[1]-v.clocks[0] <= spreadMax
		// Once the two nodes share a time, further steps of the wrong clock must not move it.
		if !k.known || k.established || !agree(v.Peers[0].base, k.base) {
			k.assume(v.clocks[first])
		}
		return core.ClockDisputed
	case !k.known || !plausible(k.base):
		k.assume(k.lowestBase())
	}
	k.established = v.decided && k.awaitJump(v)
	if !v.decided || len(v.clocks) == 1 && !v.Single {
		return core.ClockDisputed
	}
	return core.ClockJumped
}

// assume sets the time from system clocks alone. The first call determines how long the cluster was down.
func (k *Keeper) assume(base core.Stamp) {
	first := !k.known
	if first || !agree(base, k.base) {
		k.replace(base)
	}
	// An ordinary reboot postpones nothing.
	if first && k.floor != 0 && (k.now()-k.floor > holdMs || k.cfg.Saved.Downtime != (core.Interval{})) {
		k.setDowntime(core.Interval{From: k.floor, To: k.now()})
	}
	if first && k.cfg.Saved.Doubted { // its timestamps may have been far too early
		k.skip(core.Interval{From: k.cfg.Saved.Time, To: k.now()})
	}
}

// adopt takes over the established time of a peer.
func (k *Keeper) adopt(p *Peer) {
	if !k.known || !agree(p.base, k.base) {
		k.replace(p.base)
	}
	k.setDowntime(p.report.Downtime)
	k.established = true
}

// maintain compares an established time with the majority, and returns the resulting doubt.
func (k *Keeper) maintain(v *vote) core.ClockDoubt {
	p := v.establishedPeer()
	if v.decided && p != nil && agree(p.base, v.majority) && !agree(k.base, v.majority) && !agree(k.base, p.base) {
		k.adopt(p) // it has accepted a jump first, or a hypervisor has stopped this node's monotonic clock
	}
	if v.Quorum || p != nil && agree(p.base, k.base) {
		k.markKnown()
	}
	switch {
	case !v.decided:
		i := slices.IndexFunc(v.clocks, func(base core.Stamp) bool { return agree(base, k.base) })
		if i < 0 || p != nil && !agree(p.base, k.base) {
			return core.ClockDisputed
		}
		k.slew(v.clocks[i])
	case agree(v.majority, k.base):
		k.slew(v.majority)
	case !k.awaitJump(v):
		return core.ClockJumped
	}
	k.jump = jump{}
	return core.ClockTrusted
}

// slew moves the time gradually toward a clock that agrees with it.
func (k *Keeper) slew(base core.Stamp) {
	const rounding = 1
	limit := core.Stamp(min(k.machine.Mono-k.slewedAt, core.Second) / (slewRatio * core.Millisecond))
	if limit == 0 {
		return
	}
	k.slewedAt = k.machine.Mono
	if target := k.preferSystem(base, delayMax); distance(target, k.base) > rounding {
		k.base += min(max(target-k.base, -limit), limit)
	}
}

func (k *Keeper) markKnown() {
	if !k.known {
		k.known, k.knownAt = true, k.machine.Mono
		k.changes++
	}
}

func (k *Keeper) publish(doubt core.ClockDoubt) {
	var acceptAt core.Time
	switch doubt {
	case core.ClockJumped:
		acceptAt = k.jump.acceptAt
	case core.ClockDowntime:
		acceptAt = core.Time(k.downtime.To+holdMs-k.base) * core.Millisecond
	}
	if c := k.clock; c != nil && c.Base == k.base && c.Doubt == doubt && c.AcceptAt == acceptAt && c.Changes == k.changes {
		return
	}
	k.clock = &core.Clock{Base: k.base, Doubt: doubt, AcceptAt: acceptAt, Skipped: k.skipped, Changes: k.changes,
		KeepHistory: k.downtime != core.Interval{}}
}

// Report returns the description of the time for a heartbeat. Call Update first.
func (k *Keeper) Report() core.ClockReport {
	r := core.ClockReport{Reported: true, Established: k.established, Offset: k.machine.Wall - k.clock.At(k.machine).Wall,
		Downtime: k.downtime, Skipped: k.skipped}
	if !k.established {
		r.Floor = k.floor
	}
	return r
}

// Offset returns the value of core.NodeInfo.ClockOffset for a peer, or for this node if p is nil.
func (k *Keeper) Offset(p *Peer) core.Stamp {
	system := k.system()
	if p != nil && p.report.Established {
		system = k.base + p.report.Offset // its own measurement includes no network delay
	} else if p != nil {
		system = p.system()
	}
	if !k.known || agree(system, k.base) || p != nil && !p.Recent(k.machine.Mono) {
		return 0
	}
	return system - k.base
}

// Ahead returns what to add to a peer's timestamps to convert them to this node's time. The peer's time may have stepped
// since it created them, so the result never makes them older by more than core.ClockTolerance. A peer that has not
// followed a jump yet needs no conversion either, because its timestamps were right when it created them.
func (k *Keeper) Ahead(p *Peer) core.Stamp {
	ahead := k.base - p.base
	if p.heardAt == 0 || p.report.Reported && (!p.report.Established || ahead > core.ClockTolerance) || ahead < -core.ClockTolerance {
		return 0
	}
	return ahead
}
