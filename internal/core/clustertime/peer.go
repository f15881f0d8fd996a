package clustertime

import (
	"slices"

	"trine/internal/core"
)

const (
	// window is how long a heartbeat counts as recent.
	window = 5 * core.Second

	// Round trips up to roundTripUsual are normal. Beyond roundTripMax, the peer has stopped answering heartbeats.
	roundTripUsual = 500 * core.Millisecond
	roundTripMax   = core.Minute
)

// baseOf returns the base of a clock: its reading when this node's monotonic time was 0. Unlike readings, bases that
// were determined at different times can be compared.
func baseOf(wall core.Stamp, mono core.Time) core.Stamp {
	return wall - core.Stamp(mono/core.Millisecond)
}

func distance(a, b core.Stamp) core.Stamp { return max(a-b, b-a) }

func agree(a, b core.Stamp) bool { return distance(a, b) <= core.ClockTolerance }

// Peer is what heartbeats have shown of the clocks of another process.
type Peer struct {
	report  core.ClockReport
	base    core.Stamp // of its cluster time
	heardAt core.Time

	// How far its monotonic time is ahead, according to the fastest heartbeat of each of the last two windows. The
	// monotonic times tell a delayed heartbeat from a step of the clock.
	current, previous core.Time
	windowEnd         core.Time

	answered core.Time // when this node sent the last heartbeat that the peer has answered, or 0
}

// ObserveAnswer records the peer's answer to a heartbeat.
func (p *Peer) ObserveAnswer(a *core.BeatAnswer) { p.answered = max(p.answered, a.Sent) }

// possibleDelay returns how much longer than usual a heartbeat that arrives now may have taken. The peer sent it after
// its last answer, so the delay is less than that round trip.
func (p *Peer) possibleDelay(now core.Time) core.Time {
	if p.answered == 0 || now-p.answered > roundTripMax {
		return 0
	}
	return max(now-p.answered-roundTripUsual, 0)
}

// Observe records a heartbeat.
func (p *Peer) Observe(now core.Time, b *core.Beat) {
	ahead := b.Sent - now
	if p.heardAt == 0 {
		p.current, p.previous = ahead, ahead
	}
	// Overload can delay all heartbeats of a window. That is no evidence that the peer's clocks have fallen behind.
	if late := max(p.current, p.previous) - ahead; late > 0 {
		ahead += min(late, p.possibleDelay(now))
	}
	if now >= p.windowEnd {
		p.previous, p.current, p.windowEnd = p.current, ahead, now+window
	}
	p.current = max(p.current, ahead)
	p.report, p.heardAt = b.Clock, now
	p.base = baseOf(b.Wall, b.Sent-max(p.current, p.previous))
}

// Recent reports whether the peer has been heard lately.
func (p *Peer) Recent(now core.Time) bool { return p.heardAt != 0 && now-p.heardAt < window }

// system returns the base of the peer's system clock.
func (p *Peer) system() core.Stamp { return p.base + p.report.Offset }

// Cluster is the part of the cluster that a node hears.
type Cluster struct {
	Peers  []*Peer // those that are Recent, including witnesses
	Quorum bool    // with this node, they include a majority of the metadata voters
	Single bool    // the cluster has no other node
}

// vote is a comparison of the system clocks. All its times are bases.
type vote struct {
	Cluster
	clocks   []core.Stamp // in ascending order
	majority core.Stamp
	decided  bool // majority is valid
	agreed   bool // most clocks show majority, including this node's, and one wrong clock cannot explain that
}

// count compares the system clocks. Among three or more, one wrong clock cannot be the median. Two must agree.
func (k *Keeper) count(c Cluster) vote {
	v := vote{Cluster: c, clocks: append(k.clocks[:0], k.system())}
	for _, p := range c.Peers {
		v.clocks = append(v.clocks, p.system())
	}
	slices.Sort(v.clocks)
	k.clocks = v.clocks
	n := len(v.clocks)
	low, high := v.clocks[(n-1)/2], v.clocks[n/2]
	v.majority = min(max(k.base, low), high)
	if n == 1 && !c.Single && !k.established && k.machine.Mono-k.startedAt < peerWait {
		v.Quorum = false // a sole voter gives the other nodes time to start
	}
	v.decided = v.Quorum && (n != 2 || agree(low, high))
	agreeing := 0
	for _, base := range v.clocks {
		if agree(base, v.majority) {
			agreeing++
		}
	}
	// Delayed heartbeats can make the clocks of all peers look wrong, but not this node's.
	v.agreed = v.decided && agree(k.system(), v.majority) && 2*agreeing > n && (n > 1 || c.Single)
	return v
}

// establishedPeer returns a peer whose time is established, or nil. It prefers one that agrees with the majority.
func (v *vote) establishedPeer() (found *Peer) {
	for _, p := range v.Peers {
		if p.report.Established && (found == nil || v.decided && agree(p.base, v.majority)) {
			found = p
		}
	}
	return found
}
