package health

import "trine/internal/core"

const (
	// overloadDelay is the queueing delay from which a node is overloaded.
	overloadDelay = 100 * core.Millisecond
	// overloadHold is how long a node keeps reporting an overload, with at least delayMin. Overload comes in bursts.
	overloadHold = 3 * core.Second
	delayMin     = core.Millisecond
	// delayDecay is the fraction by which the reported delay falls with each heartbeat.
	delayDecay = 8
	// throttleMax is the largest factor by which periodic work is reduced.
	throttleMax = 100
	// groupTimeoutFactor extends the timeouts of Raft groups during an overload.
	groupTimeoutFactor = 10

	backoffDoublingsMax = 3
	backoffMemory       = core.Minute
)

// load is what a node knows about the overload in its cluster.
type load struct {
	measured  core.Time // the longest delay on this node since the last heartbeat
	behind    bool      // see Detector.FellBehind
	holdUntil core.Time
	cluster   core.Time // the longest delay that any reachable node reports
}

// MeasuredDelay records how long work for streams has waited in this node's event loops.
func (d *Detector) MeasuredDelay(delay core.Time) {
	d.load.measured = max(d.load.measured, delay)
	d.Delayed(delay)
}

// FellBehind records that this node could not tick all of its replicas within one heartbeat. Their followers then hear
// from them less often, even if no event is delayed.
func (d *Detector) FellBehind() { d.load.behind = true }

// judgeLoad fills in the delay of this node.
func (d *Detector) judgeLoad(now core.Time) {
	l, r := &d.load, &d.report
	delay := max(l.measured, r.Delay-r.Delay/delayDecay, delayMin)
	if delay >= overloadDelay || l.behind {
		l.holdUntil = now + overloadHold
	}
	if now >= l.holdUntil {
		delay = 0
	}
	r.Delay, l.cluster, l.measured, l.behind = delay, delay, 0, false
	for _, p := range d.peers {
		l.cluster = max(l.cluster, p.Report().Delay)
	}
}

// Delay returns the longest queueing delay of this node and its reachable peers, or 0 if none is overloaded.
func (d *Detector) Delay() core.Time { return d.load.cluster }

// Throttle returns how many of n pieces of periodic work this node may start in one heartbeat. Such work causes
// messages to peers, so the slowest node determines its rate. The result is at least 1.
func (d *Detector) Throttle(n int) int {
	if d.load.cluster <= overloadDelay {
		return n
	}
	share := float64(overloadDelay) / float64(d.load.cluster)
	return max(int(float64(n)*share*share), n/throttleMax, 1)
}

// GroupTimeout returns how long a Raft group tolerates silence, given the failure timeout. Overload delays a group's own
// heartbeats, and an election would only add work. The failure of a node does not depend on this timeout, but a
// broken link can.
func (d *Detector) GroupTimeout(timeout core.Time) core.Time {
	if d.load.cluster == 0 || len(d.report.Unreachable) > 0 {
		return timeout
	}
	return min(groupTimeoutFactor*timeout, core.FailureTimeoutMax)
}

// backoff counts how often a process of a peer fell silent during an overload, and then turned out to be running.
type backoff struct {
	doublings int
	at        core.Time // of the last one
	pending   bool      // the current silence began during an overload
}

// resumed records the end of a silence.
func (b *backoff) resumed(now core.Time) {
	if b.pending {
		*b = backoff{doublings: min(b.current(now)+1, backoffDoublingsMax), at: now}
	}
}

func (b *backoff) current(now core.Time) int {
	if now-b.at > backoffMemory {
		return 0
	}
	return b.doublings
}

// overloaded reports whether the peer was overloaded when it last sent a heartbeat.
func (p *Peer) overloaded() bool { return p.report.Delay >= overloadDelay }

// silenceLimit returns how long a peer may be out of contact. It is never below the failure timeout, on which leases rely.
func (d *Detector) silenceLimit(now core.Time, p *Peer) core.Time {
	if p.silent || !p.overloaded() {
		return d.timeout
	}
	return max(d.timeout, min(d.timeout<<p.backoff.current(now), core.FailureTimeoutMax))
}
