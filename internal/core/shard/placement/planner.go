package placement

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/planner"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/rpc"
)

// MoveLogMessage is logged for a stream whose replicas move without an operator's request.
const MoveLogMessage = "reassigning replicas"

const (
	movesMax      = 8                      // streams whose replicas move at a time
	censusBatch   = 128                    // replicas that are examined between two checks of the budget
	busyInterval  = 200 * core.Millisecond // between plans while there is work
	idleInterval  = 2 * core.Second
	absentAfter   = 15 * core.Second // until the vote of a failed node moves to another one
	outageStepMax = core.Second      // the most that one heartbeat adds to an outage, in case this process was suspended

	// reviewPause is the time per stream between two examinations of a repair that is waiting. They block the event
	// loops, and a node may be down for days, so a large cluster makes them less often.
	reviewPause = core.Millisecond
)

// Config connects a Planner to its node.
type Config struct {
	Replicas     local.Table[local.Replica]
	Usage        func(now core.Time, id core.StreamID) core.DiskUsage                         // of this node's disk
	Survey       func(*core.SurveyAsk, func(core.Survey, error))                              // of a replica on this node
	BalanceAfter core.Time                                                                    // since the last change of the nodes
	Replaceable  func(*core.Stream, core.NodeID, func(key string) (core.Document, bool)) bool // see shard.Options
}

// Planner places replicas. It runs in control steps.
type Planner struct {
	env.Env
	cfg Config
	term
	usage    clusterUsage
	stranded map[core.StreamID]*strandedStream

	// Every node measures outages with its own clock, so a new metadata leader continues where the previous one stopped.
	outages    map[core.NodeID]outage
	measuredAt core.Time

	growing, reporting bool // the respective command is in flight
}

// term is the state that is reset whenever this node may not plan.
type term struct {
	planning                                      bool
	census                                        *planner.Census // in progress, or nil
	planAt, plannedAt, nodesChangedAt, reviewedAt core.Time
	absent                                        map[core.NodeID]core.Time
	moving                                        map[core.StreamID]core.Time // when each move was first seen
}

type outage struct {
	failure core.Revision // identifies the outage
	elapsed core.Time
}

// clusterUsage is the disk usage of all nodes that have answered one request.
type clusterUsage struct {
	nodes       map[core.NodeID]*core.DiskUsage
	complete    bool          // all reachable nodes have answered
	revision    core.Revision // of the metadata when they were asked
	requestedAt core.Time
}

// New returns a planner.
func New(e env.Env, cfg Config) Planner {
	return Planner{Env: e, cfg: cfg, outages: map[core.NodeID]outage{}}
}

// NodesChanged postpones balancing, because more nodes may be about to join or leave.
func (p *Planner) NodesChanged() { p.nodesChangedAt = p.Loop.Now.Mono }

func (p *Planner) mayPlan() bool {
	return p.Meta.Replica.Leads && p.Meta.Member && p.Lease.Valid(p.Loop.Now.Mono)
}

// mustWait reports whether a plan would rest on facts that are about to change. A move that puts a group's majority on
// stalled disks cannot be undone until they recover.
func (p *Planner) mustWait() bool { return p.Meta.Applying() || p.Peers.Detector.StallSuspected() }

// Tick makes a plan if one is due. It must be called for each heartbeat.
func (p *Planner) Tick() {
	now := p.Loop.Now.Mono
	// An outage counts only while it is the only one and the cluster works. After a power failure or a partition, the
	// last node to return thus still gets the whole delay.
	if id, failure := p.Meta.Catalog.SoleFailure(); id != 0 && p.Meta.Member && p.Lease.Current(now) {
		next := outage{failure: failure}
		if known := p.outages[id]; known.failure == failure {
			next.elapsed = known.elapsed + min(now-p.measuredAt, outageStepMax)
		}
		p.outages[id] = next
	}
	if p.measuredAt = now; !p.mayPlan() {
		p.term = term{planAt: now + idleInterval, plannedAt: now, nodesChangedAt: now}
	} else if !p.planning && !p.mustWait() && p.planIsDue(now) {
		p.planning = true
		p.withUsage(p.plan)
	}
}

// planIsDue reports whether to plan now. Requested replicas do not wait for the idle interval, unless space is lacking.
func (p *Planner) planIsDue(now core.Time) bool {
	view := p.Meta.Catalog.View()
	return now >= p.planAt || now >= p.plannedAt+busyInterval && planner.ReplicasBlocked(view).Replicas == 0 && planner.WantsReplicas(view)
}

func (p *Planner) plan(usage clusterUsage) {
	if p.planning = false; !p.mayPlan() {
		return
	}
	now, moving := p.Loop.Now.Mono, map[core.StreamID]core.Time{}
	for _, id := range p.Meta.Catalog.Moving() {
		moving[id] = cmp.Or(p.moving[id], now)
	}
	p.planAt, p.plannedAt, p.moving = now+idleInterval, now, moving
	input := p.input(usage)
	input.RecentlyReviewed = p.nodesChangedAt < p.reviewedAt && now < p.reviewedAt+core.Time(p.Meta.StreamCount())*reviewPause
	if !input.RecentlyReviewed {
		p.reviewedAt = now
	}
	input.Census = planner.NewCensus(p.Meta.Catalog.View(), input)
	if input.Census == nil {
		p.propose(input)
		return
	}
	p.planning, p.census = true, input.Census
	p.Loop.InSlices(func() bool {
		if p.census != input.Census { // the term has ended
			return true
		}
		done := p.census.Count(p.Meta.Catalog.View(), input, censusBatch)
		p.Loop.Spend(censusBatch / 2)
		if done {
			input.Now, p.census = p.Loop.Now.Wall, nil
			p.propose(input)
		}
		return done
	})
}

// propose makes a plan, and proposes it unless it is empty.
func (p *Planner) propose(input planner.Input) {
	if !p.mayPlan() || p.mustWait() {
		p.planning = false
		return
	}
	plan, ok := planner.Plan(p.Meta.Catalog.View(), input)
	if p.planning = ok; !ok {
		return
	}
	for i := range plan.Repairs {
		p.logRepair(&plan.Repairs[i])
	}
	for _, m := range plan.Moves {
		if name := p.Meta.Catalog.Stream(m.Stream).Name; m.Cancel != "" {
			p.Loop.Warn("canceling reassignment", "stream", name, "reason", m.Cancel)
		} else {
			p.Loop.Info(MoveLogMessage, "stream", name, "to", m.To)
		}
	}
	p.logAdmissions(&plan)
	if plan.Voters != nil {
		p.Loop.Info("changing metadata voters", "to", plan.Voters)
	}
	p.Proposer.Propose(catalog.Arrange(plan), func([]byte, error) { p.planning, p.planAt = false, p.Loop.Now.Mono+busyInterval })
}

func (p *Planner) logAdmissions(plan *core.Arrangement) {
	admitted := 0
	for _, a := range plan.Admissions {
		if a.Withdraw {
			p.Loop.Warn("removing new replicas that no longer fit on their disks", "stream", p.Meta.Catalog.Stream(a.Stream).Name)
		} else {
			admitted++
		}
	}
	if admitted > 0 {
		p.Loop.Info("adding replicas", "streams", admitted)
	}
	if o := plan.Waiting; o != nil && o.Replicas > 0 && planner.ReplicasBlocked(p.Meta.Catalog.View()).Replicas == 0 {
		p.Loop.Warn("new replicas are waiting for disk space", "streams", o.Replicas, "example", o.Example, "node", o.Target, "missing_bytes", o.Bytes)
	}
}

// input returns what this node knows in addition to the metadata.
func (p *Planner) input(usage clusterUsage) planner.Input {
	now, set, absent := p.Loop.Now.Mono, p.Peers, map[core.NodeID]core.Time{}
	for _, n := range p.Meta.Catalog.Nodes() {
		if !n.Alive {
			absent[n.Node] = cmp.Or(p.absent[n.Node], now)
		}
	}
	p.absent = absent
	return planner.Input{
		Living: set.Reachable, Stores: set.CanFlush, Leader: p.Meta.LeaderOf, Most: movesMax, Now: p.Loop.Now.Wall,
		Even: now-p.nodesChangedAt > p.cfg.BalanceAfter, Usage: usage.nodes, UsageAt: usage.revision, DownFor: p.downFor,
		Roomy:     func(n core.NodeID) bool { return set.HasSpace(n) && !set.Health(n).Demoted },
		Absent:    func(n core.NodeID) bool { return absent[n] != 0 && now-absent[n] > absentAfter },
		MovingFor: func(id core.StreamID) core.Time { return now - cmp.Or(p.moving[id], now) },
		Penalized: func(n core.NodeID) bool { return set.Reachable(n) && set.Penalty(n) > 0 },
		Cut: func(a, b core.NodeID) bool {
			return slices.Contains(set.Health(a).Unreachable, b) || slices.Contains(set.Health(b).Unreachable, a)
		},
		Replaceable: func(def *core.Stream, n core.NodeID) bool {
			return p.cfg.Replaceable != nil && p.cfg.Replaceable(def, n, p.Meta.Catalog.Document)
		},
	}
}

// downFor returns how much of the repair delay has elapsed for a node's current outage.
func (p *Planner) downFor(id core.NodeID) core.Time {
	if sole, failure := p.Meta.Catalog.SoleFailure(); sole == id && p.outages[id].failure == failure {
		return p.outages[id].elapsed
	}
	return 0
}

// logRepair logs a planned change of a repair, unless only its counts differ or there is nothing to repair.
func (p *Planner) logRepair(r *core.Repair) {
	old := p.Meta.Catalog.Repair(r.Node)
	nothingToRepair := func() bool { return !core.HasSpareNode(r.Node, p.Meta.Catalog.Nodes(), p.Meta.Catalog.List("")) }
	sameReason := func(a, b core.RepairObstacle) bool { return a.Reason == b.Reason }
	switch {
	case r.State == old.State && r.Failure == old.Failure && r.BeginsAt == old.BeginsAt &&
		(r.State != core.RepairBlocked || slices.EqualFunc(r.Obstacles, old.Obstacles, sameReason)):
	case r.State == core.RepairPending:
		p.Loop.Info("automatic repair scheduled", "node", r.Node, "replicas", r.Replicas, "begins_in_s", (r.BeginsAt-p.Loop.Now.Wall+500)/1000)
	case r.State == core.RepairRunning:
		p.Loop.Warn("automatic repair started", "node", r.Node, "replicas", r.Replicas)
	case r.State == core.RepairBlocked && nothingToRepair():
	case r.State == core.RepairBlocked:
		for _, o := range r.Obstacles {
			p.Loop.Warn("automatic repair is blocked", "node", r.Node, "reason", o.Reason, "replicas", o.Replicas, "example", o.Example)
		}
	case r.State == core.RepairCompleted:
		p.Loop.Info("automatic repair completed", "node", r.Node)
	case old.State == core.RepairBlocked && nothingToRepair():
	case old.State != core.RepairCompleted && old.State != core.RepairOff:
		p.Loop.Info("automatic repair canceled", "node", r.Node)
	}
}

// withUsage calls done once the disk usage of the nodes is recent enough, or at once if no plan needs it. Reports
// block the event loops, so a large cluster requests them less often.
func (p *Planner) withUsage(done func(clusterUsage)) {
	now, needed := p.Loop.Now.Mono, planner.NeedsUsage(p.Meta.Catalog.View(), p.input(clusterUsage{}))
	if !needed {
		p.usage = clusterUsage{}
	}
	if !needed || p.usage.complete && now < p.usage.requestedAt+busyInterval+core.Time(p.Meta.StreamCount())*reviewPause/10 {
		done(p.usage)
		return
	}
	u := clusterUsage{map[core.NodeID]*core.DiskUsage{}, true, core.Revision(p.Meta.Replica.Applied), now}
	own, left := p.cfg.Usage(now, 0), 1
	record := func(n core.NodeID, usage *core.DiskUsage) {
		u.nodes[n], u.complete = usage, u.complete && usage != nil
		if left--; left == 0 {
			p.usage = u
			done(u)
		}
	}
	for _, peer := range p.Peers.All {
		if peer.Reachable() {
			left++
			p.RPC.Survey(peer.Node, &core.SurveyAsk{Stream: core.CatalogStream, Here: true, Usage: true}, core.Second,
				func(v core.Survey, _ error) { record(peer.Node, v.Usage) })
		}
	}
	record(p.Self.Node, &own)
}

// Remaining reports what is left on a draining node. Counts covers only the Raft groups with a replica on this node.
func (p *Planner) Remaining(id core.NodeID, done func(core.Leaving, error)) {
	p.withUsage(func(usage clusterUsage) {
		if !usage.complete { // a late answer is no reason to report a replica as stuck
			usage = clusterUsage{}
		}
		l, disks := planner.Leaving(p.Meta.Catalog.View(), id, p.input(usage)), p.Meta.Catalog.DisksOf(id)
		if p.Meta.Node(id).Draining && p.Lease.SupportsForLong(id) {
			l.Counts++ // the removal would have to wait for that support to end
		}
		for r := range p.cfg.Replicas.All() {
			if r.Raft && slices.ContainsFunc(disks, func(d core.DiskID) bool {
				return !slices.ContainsFunc(p.Meta.Voters(r), func(m core.Member) bool { return m.Disk == d }) && r.Log.Votes(d)
			}) {
				l.Counts++
			}
		}
		done(l, nil)
	})
}

// Grow adds replicas to the streams that have fewer than they should, a limited number with each command.
func (p *Planner) Grow() {
	if !p.growing && p.Meta.Catalog.Growing() && p.Meta.Replica.Leads {
		p.growing = true
		p.Proposer.Propose(catalog.Grow(), func([]byte, error) {
			p.growing = false
			p.Grow()
		})
	}
}

// ReportLogEnds reports where this node's replicas end, for the streams whose longest replica is to become the leader.
func (p *Planner) ReportLogEnds() {
	if !p.Meta.Member || p.reporting {
		return
	}
	var ends []catalog.LogEnd
	asked := p.Meta.Catalog.Asked(p.Self.Disk)
	for _, id := range asked {
		end := catalog.LogEnd{Stream: id, LogDetails: catalog.LogDetails{Impaired: true}}
		if r := p.cfg.Replicas.Get(id); r != nil {
			epochs := r.Log.Tail().EpochEnds()
			end.Epoch, end.Index, end.Earlier = epochs[0].Epoch, epochs[0].Index, epochs[1:]
			end.Impaired = r.Corrupt || r.Log.Status().Persisted < end.Index
		}
		ends = append(ends, end)
	}
	if p.reporting = len(ends) > 0; p.reporting {
		p.Proposer.Propose(catalog.ReportLogs(p.Self, ends), func([]byte, error) {
			p.reporting = false
			if slices.Equal(asked, p.Meta.Catalog.Asked(p.Self.Disk)) { // the report had no effect
				p.Loop.After(core.Second, p.ReportLogEnds)
			} else {
				p.ReportLogEnds()
			}
		})
	}
}

const (
	strandedAfter = 5 * core.Second // allows for an operator's mistake, or a disk that is mounted late
	strandedMax   = 64              // streams that one heartbeat surveys
)

// strandedStream is a stream without automatic failover whose master has returned with an empty disk.
type strandedStream struct {
	since core.Time
	busy  bool
}

// PromoteStranded makes the longest remaining replica of each stranded stream its leader. That replica later transfers
// the leadership back to the master. It must be called for each heartbeat.
func (p *Planner) PromoteStranded() {
	known, now, surveyed := p.stranded, p.Loop.Now.Mono, 0
	if p.stranded = nil; !p.Meta.Replica.Leads || !p.Meta.Member {
		return
	}
	for _, id := range p.Meta.Catalog.Stranded() {
		if p.stranded == nil {
			p.stranded = map[core.StreamID]*strandedStream{}
		}
		s := cmp.Or(known[id], &strandedStream{since: now})
		if p.stranded[id] = s; !s.busy && now-s.since >= strandedAfter && surveyed < strandedMax {
			surveyed++
			p.surveyStranded(id, s)
		}
	}
}

func (p *Planner) surveyStranded(id core.StreamID, s *strandedStream) {
	members := p.Meta.Catalog.Standing(id)
	ends, left, failed := make([]core.Survey, len(members)), len(members), false
	s.busy = left > 0
	retryLater := func([]byte, error) { s.busy, s.since = false, p.Loop.Now.Mono }
	for i, m := range members {
		answered := func(v core.Survey, err error) {
			switch ends[i], failed, left = v, failed || err != nil, left-1; {
			case left > 0:
			case failed:
				retryLater(nil, nil)
			case p.stranded[id] != s || !slices.Contains(p.Meta.Catalog.Stranded(), id): // the disk has returned
				s.busy = false
			default:
				best, name := 0, p.Meta.Catalog.Stream(id).Name
				for j := range ends {
					if cmp.Or(cmp.Compare(ends[j].Held, ends[best].Held), cmp.Compare(ends[j].End, ends[best].End)) > 0 {
						best = j
					}
				}
				p.Loop.Warn("the master's disk was lost; promoting another replica", "stream", name, "node", members[best].Node)
				p.Proposer.Propose(catalog.Decide(name, members[best].Disk), retryLater)
			}
		}
		if ask := (&core.SurveyAsk{Stream: id, Here: true}); m.Node == p.Self.Node {
			p.cfg.Survey(ask, answered)
		} else {
			p.RPC.Survey(m.Node, ask, rpc.Timeout, answered)
		}
	}
}
