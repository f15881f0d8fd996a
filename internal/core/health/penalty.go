package health

import "trine/internal/core"

// The values of core.Health.Penalty. A partially connected node has PenaltyProbation plus the
// number of nodes that it cannot reach.
const (
	PenaltyProbation = 1
	PenaltyRelapsed  = 500 // on probation after repeated demotions
	PenaltySlow      = 1000
	PenaltyFull      = 2000
	PenaltyStalled   = 3000
)

const (
	probationFirst = 10 * core.Second
	probationMax   = 10 * core.Minute
	// relapseWithin is how long after a probation new trouble counts as a relapse.
	relapseWithin = 30 * core.Minute
)

// probation is the healthy period that a node must complete before it leads again.
type probation struct {
	length core.Time // of the current or the last one; 0 before the first
	ends   core.Time // of the last one that has begun; 0 before the first
}

// begin records that the node has become unfit.
func (p *probation) begin(now core.Time) {
	if p.length == 0 || now-p.ends > relapseWithin {
		p.length = probationFirst
	} else {
		p.length = min(2*p.length, probationMax)
	}
}

// judgePenalty decides whether this node is demoted, and how unfit it is to lead.
func (d *Detector) judgePenalty(now core.Now, c Cluster) {
	r := &d.report
	if r.Pace.Slow || r.Disk == core.DiskStalled {
		d.faultyAt = now.Mono
	}
	dispensable := d.dispensable(c)
	switch {
	case !dispensable || r.Demoted && now.Mono-d.faultyAt > d.probation.length:
		r.Demoted = false
	case r.Pace.Slow || r.Disk == core.DiskStalled && d.stalledUnlikeMost(now.Mono, c):
		r.Demoted = true
	}
	wasUnfit := d.unfit
	r.Penalty = d.currentPenalty(dispensable)
	d.unfit = r.Penalty > 0
	switch p := &d.probation; {
	case r.Penalty > 0:
		// A cut is reported only while a third node reaches the peer, so one cut can be reported repeatedly.
		if sameCut := r.Penalty < PenaltyRelapsed && !d.newCut; !wasUnfit && !sameCut {
			p.begin(now.Mono)
		}
		r.ProbationEnds = 0
	case wasUnfit && (r.Disk != core.DiskHealthy || r.Pace.Slow):
		d.unfit = true // it is needed despite its fault, and its probation begins when it recovers
	case wasUnfit:
		p.ends = now.Mono + p.length
		r.Penalty, r.ProbationEnds = PenaltyProbation, now.Wall+core.Stamp(p.length/core.Millisecond)
	case now.Mono < p.ends:
		r.Penalty = PenaltyProbation
	default:
		r.Demoted, r.ProbationEnds, r.Moved = false, 0, 0
	}
	// A partially connected leader is better than one that has been demoted three times.
	if r.Demoted && d.probation.length > 2*probationFirst {
		r.Penalty = max(r.Penalty, PenaltyRelapsed)
	}
}

// currentPenalty returns the penalty for what is wrong with this node now, without its probation.
func (d *Detector) currentPenalty(dispensable bool) int {
	switch r := &d.report; {
	case r.Demoted && r.Disk == core.DiskStalled:
		return PenaltyStalled
	case dispensable && r.Disk == core.DiskFull:
		return PenaltyFull
	case r.Demoted && r.Pace.Slow:
		return PenaltySlow
	}
	cuts := 0
	for _, n := range d.report.Unreachable {
		if !d.lookup(n).report.SlowBy(core.NetworkResource) { // otherwise the fault is known to be at the other end
			cuts++
		}
	}
	if cuts == 0 {
		return 0
	}
	return PenaltyProbation + cuts
}

// dispensable reports whether a majority of the voters can work without this node. A node with a slow network loses
// contact with healthy peers now and then, so it misses only those that have been declared failed.
func (d *Detector) dispensable(c Cluster) bool {
	return majority(c.Voters, func(n core.NodeID) bool {
		p := d.lookup(n)
		running := p != nil && (p.Reachable() || d.report.SlowBy(core.NetworkResource) && !p.failed && !p.gone)
		return d.presumedHealthy(n) || running && p.report.Disk == core.DiskHealthy && !p.report.Pace.Slow
	})
}
