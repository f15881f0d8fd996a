package sim

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// The bounds of the liveness check.
const (
	resumeWithin     = 3 * core.Second // after one node's fault began
	resumeSlowWithin = 5 * core.Second // after its disk became slow, or its links began to drop some packets
	answerWithin     = core.Second     // any request, once service has resumed
	redeliverWithin  = 4 * core.Second // in addition, a message that was sent to an unreachable consumer
	witnessWait      = core.Second     // in addition, a new leader that waits for a replica instead of a witness
	observeAtLeast   = 5 * core.Second // after service has resumed

	// Long links add one-way trips: to a request that meets a failover or a leadership transfer, and to any other.
	failoverTrips = 12
	answerTrips   = 6

	// On long links, two voters can campaign at once and split the vote. Each further round of an election adds trips.
	electionTrips  = 4
	extraRoundsMax = 3

	// stormAllowance is added if the cluster had no time to recover from the random faults. A healthy node's
	// last slow flush may take 3 s more, and for 5 s after it the detector does not count that disk as fast.
	stormAllowance = 8 * core.Second

	// quietFor is longer than the first probation, and than a preferred leader waits to lead again.
	quietFor     = 12 * core.Second
	longQuietFor = 45 * core.Second // in every longEvery-th seed, for slower oscillations
	longEvery    = 16
	settleWithin = 45 * core.Second // from the deadline to the beginning of the quiet period
)

// Keys of Report.Fired that show how much a run demanded.
const (
	mustSurvive = "streams that must survive"
	flapping    = "flapping"
)

// RunLiveness plays one seed of the liveness check.
//
// After some seconds of random faults it picks a majority of the nodes, and of the metadata voters,
// that is healthy and fully connected from then on. Every other node gets a permanent fault, while
// the load continues. In two seeds of three the cluster first recovers completely. Then:
//
//   - The metadata and every stream whose mode promises to survive the faulty nodes (see promises)
//     serve again within resumeWithin for each faulty node. From then on no publish, read or consumer
//     acknowledgement fails or takes longer than answerWithin, on the nodes that mustServe returns.
//     A flapping node may interrupt them for resumeWithin each time. A fault that blocks only some
//     packets begins with the first such packet.
//   - Their leaderships stop moving.
//   - After the repair the cluster becomes healthy by itself, and no acknowledged message is missing.
func RunLiveness(seed uint64, v Variant) *Report {
	return topologyOf(seed).run(seed, v, func(r *runner) {
		l := &liveness{runner: r, recovered: seed%3 != 0}
		if l.stir() {
			if isNetworkSeed(seed) {
				l.aimFaults()
			} else {
				l.pickFaults()
			}
			l.check()
		}
	})
}

// liveness is the state of one run of the liveness check.
type liveness struct {
	*runner
	recovered bool // the cluster was completely healthy when the permanent faults began
	faults    []*lastingFault
	healthy   []*Node
	promised  []*subject        // the streams that must survive
	contact   map[[2]*Node]bool // World.reaches while all faults are active
	deadline  core.Time         // from then on clients must be served
	leaders   map[string]*leadership

	connections map[*wire]int  // wire.gen at the deadline
	wasQuorate  map[*Node]bool // when the faults began; the voters may change later
}

// leadership is the history of one stream's leaders, as the healthy nodes know it.
type leadership struct {
	slowFlush, slowUntil core.Time // the last positive result of slowestNeeded, and until when it applied

	leader core.NodeID
	moved  core.Time
	moves  []leaderMove
	epoch  core.Epoch
	since  []core.NodeID // all leaders since the deadline
}

// stormFaults are the random faults that precede the permanent ones. Faults that destroy data are
// not among them, because they would count against what a mode promises to survive.
var stormFaults = []string{"kill", "power cut", "kill of all", "power cut of all", "pause", "pause of all", "silent cut",
	"one-way cut", "cut off", "reset and refuse", "reset", "failing flush", "full disk", "slow flush", "clock step", "copies moved"}

// stir runs the random faults, and ends them.
func (l *liveness) stir() bool {
	w := l.w
	l.only = stormFaults
	w.After(w.between(0, 300*core.Millisecond), l.fault)
	w.Run(w.between(core.Second, 3*core.Second))
	l.heal()
	if !l.recovered {
		// Metadata that only one node and a witness have does not survive that node.
		for end := w.now + 10*core.Second; w.witness != 0 && w.now < end && !l.metadataReplicated(); {
			w.Run(20 * core.Millisecond)
		}
		return true
	}
	w.Run(core.Second)
	l.setResting(true)
	if !l.awaitHealth(90*core.Second, "after the random faults") {
		return false
	}
	w.Run(w.between(0, 2*core.Second))
	l.setResting(false)
	l.subjects[w.rng.IntN(meteredStreams)].rests = w.chance(30) // an idle stream meets the fault
	w.Run(w.between(0, core.Second))
	return l.awaitHealth(90*core.Second, "after the random faults")
}

// metadataReplicated reports whether all nodes are members, and the metadata does not depend on a witness's vote.
func (l *liveness) metadataReplicated() bool {
	return l.allMembers() && !slices.ContainsFunc(l.w.Nodes, func(n *Node) bool {
		return slices.ContainsFunc(n.sh.Digests(), func(d shard.Digest) bool { return d.Stream == core.CatalogStream && d.Lone })
	})
}

func (r *runner) setResting(rests bool) {
	for _, s := range r.subjects {
		s.rests = rests
	}
}

// pickFaults chooses the faulty nodes, sometimes a whole zone, and their faults.
func (l *liveness) pickFaults() {
	w := l.w
	var candidates []*Node
	for _, k := range w.rng.Perm(len(w.Nodes)) {
		candidates = append(candidates, w.Nodes[k])
	}
	candidates = candidates[:1+w.rng.IntN((len(w.Nodes)-1)/2)]
	if zones := w.zones(); len(zones) > 2 && w.chance(50) {
		candidates = zones[w.rng.IntN(len(zones))]
	}
	l.healthy = slices.Clone(w.Nodes)
	for _, n := range candidates {
		rest := slices.DeleteFunc(slices.Clone(l.healthy), func(o *Node) bool { return o == n })
		if l.quorate(rest) {
			f := l.drawFault(n)
			f.flaps = w.chance(20)
			l.healthy, l.faults = rest, append(l.faults, f)
		}
	}
}

// quorate reports whether the nodes include a majority of the metadata voters, in every node's view.
func (l *liveness) quorate(nodes []*Node) bool {
	for _, n := range l.w.Nodes {
		margin, voters := 0, 0
		for _, i := range n.Infos {
			if !i.Voter {
				continue
			}
			voters++
			if slices.Contains(nodes, l.w.Nodes[i.Node-1]) {
				margin++
			}
		}
		if voters > 0 && 2*margin <= voters {
			return false
		}
	}
	return true
}

// check makes the faults permanent and judges what follows.
func (l *liveness) check() {
	w := l.w
	l.promised = l.promisedStreams()
	l.begin()
	if !l.recovered { // changes of in-sync sets may still be under way
		if !l.commitsMetadata(l.healthy[0], l.deadline-w.now) {
			return
		}
		l.promised = l.promisedStreams()
	}
	w.Fired[mustSurvive] += len(l.promised)
	w.After(l.deadline-w.now, l.recordConnections)
	l.observe()
	if !l.flapping() && !l.lossy() {
		l.checkBlockedClients()
	}
	l.addSparedLinks()
	for _, s := range l.promised {
		l.checkService(s)
	}
	for _, n := range l.healthy {
		l.commitsMetadata(n, l.answerLimit(l.metadata()))
	}
	if len(l.broken) == 0 {
		l.checkRepair()
	}
}

// begin injects the faults and sets the deadline.
func (l *liveness) begin() {
	w := l.w
	l.deadline = w.now
	if !l.recovered {
		l.deadline += stormAllowance
	}
	for _, f := range l.faults {
		l.inject(f)
		if f.flaps {
			l.flap(f)
		}
		if f.kind == faultSlow || f.dropsSome() {
			l.deadline += resumeSlowWithin
		} else {
			l.deadline += resumeWithin
		}
		l.deadline += failoverTrips * w.network.latency
	}
	l.contact, l.wasQuorate = map[[2]*Node]bool{}, map[*Node]bool{}
	for _, a := range w.Nodes {
		for _, b := range w.Nodes {
			l.contact[[2]*Node{a, b}] = w.reaches(a, b)
		}
		l.wasQuorate[a] = l.quorate(l.contacts(a))
	}
	if slices.ContainsFunc(l.subjects, func(s *subject) bool { return s.rests }) {
		idle := w.between(0, 3*core.Second)
		l.deadline += idle
		w.After(idle, func() { l.setResting(false) })
	}
}

// failf records a finding together with the faults that led to it.
func (l *liveness) failf(c Class, format string, args ...any) {
	l.fail(c, "%s; faults %v, deadline %s, recovered first: %v", fmt.Sprintf(format, args...), l.faults, seconds(l.deadline), l.recovered)
}

// commitsMetadata reports whether a change of the metadata, requested on a node, is applied there in time.
func (l *liveness) commitsMetadata(n *Node, within core.Time) bool {
	done := false
	var put func()
	put = func() {
		if !n.Member {
			l.w.After(50*core.Millisecond, put)
			return
		}
		n.Ask(&request.Put{Changes: []core.Change{{Key: "liveness", Value: []byte{1}}},
			Done: func(_ core.Revision, err error) {
				if done = err == nil; !done { // for example, the node did not know yet that it was fenced
					l.w.After(50*core.Millisecond, put)
				}
			}})
	}
	put()
	if !l.w.Until(within, func() bool { return done }) {
		l.failf(Unavailable, "node %d did not commit a change of the metadata within %s", n.ID, seconds(within))
	}
	return done
}

// observe runs the cluster until no leadership has moved for a long time.
func (l *liveness) observe() {
	w := l.w
	quiet := quietFor
	if w.Seed%longEvery == 0 {
		quiet = longQuietFor
	}
	l.leaders = map[string]*leadership{}
	for {
		w.lies.unsettle(l)
		name, moved := l.trackLeaders()
		l.trackSlowReplicas()
		if w.now >= l.deadline+observeAtLeast && w.now-moved >= quiet {
			return
		}
		if moved > l.deadline+settleWithin {
			l.failf(Restless, "the leadership of %s still moves at %s; its leaders were %v", name, seconds(moved), l.leaders[name].since)
			return
		}
		w.Run(trackLeadersEvery)
	}
}

// trackSlowReplicas records until when each stream had to wait for a slow replica, which rebalancing can replace.
func (l *liveness) trackSlowReplicas() {
	for _, s := range l.promised {
		h, v := l.leaders[s.name], newestView(l.healthy, s)
		if h != nil && v != nil && l.slowestNeeded(v) > 0 {
			h.slowFlush, h.slowUntil = l.slowestNeeded(v), l.w.now+trackLeadersEvery
		}
	}
}

// leaderMove is a change of a leader, and the number of elections that failed before it.
type leaderMove struct {
	at          core.Time
	extraRounds int
}

const trackLeadersEvery = 100 * core.Millisecond

// trackLeaders records the current leaders, and returns the leadership that moved last, and when.
func (l *liveness) trackLeaders() (last string, moved core.Time) {
	track := func(name string, v *core.Stream) {
		h := l.leaders[name]
		if h == nil {
			h = &leadership{moved: l.w.now}
			l.leaders[name] = h
		}
		if v != nil && v.Leader != 0 && v.Leader != h.leader {
			h.leader, h.moved = v.Leader, l.w.now
			move := leaderMove{at: h.moved}
			if h.epoch != 0 {
				move.extraRounds = min(max(int(v.Epoch-h.epoch)-1, 0), extraRoundsMax)
			}
			h.moves = append(h.moves, move)
		}
		if v != nil && v.Leader != 0 {
			h.epoch = v.Epoch
		}
		if l.w.now >= l.deadline && h.leader != 0 && (len(h.since) == 0 || h.since[len(h.since)-1] != h.leader) {
			h.since = append(h.since, h.leader)
		}
		if h.moved > moved {
			last, moved = name, h.moved
		}
	}
	track("the metadata", l.metadata())
	for _, s := range l.promised {
		track(s.name, newestView(l.healthy, s))
	}
	return last, moved
}

// metadata returns the leader of the metadata and its voters other than witnesses.
func (l *liveness) metadata() *core.Stream {
	v := &core.Stream{}
	for _, i := range l.healthy[0].Infos {
		if i.Leads {
			v.Leader = i.Node
		}
		if i.Voter && !i.Witness {
			v.Members = append(v.Members, core.Member{Node: i.Node})
		}
	}
	return v
}

// newestView returns the most recent view that any of the nodes has of a stream.
func newestView(nodes []*Node, s *subject) (newest *core.Stream) {
	order := func(v *core.Stream) []int64 {
		return []int64{int64(v.Gen), int64(v.Epoch), int64(min(v.Leader, 1)), int64(v.Revision)}
	}
	for _, n := range nodes {
		if v := n.Streams[s.name]; v != nil && (newest == nil || slices.Compare(order(v), order(newest)) > 0) {
			newest = v
		}
	}
	return newest
}

// checkRepair ends the faults, after which the cluster must become healthy and have every message.
func (l *liveness) checkRepair() {
	within := 90 * core.Second
	for _, f := range l.faults {
		if f.flaps || f.kind == faultLossy { // a link with heavy packet loss fails and returns by itself
			within = 11 * 60 * core.Second // the longest probation
		}
		f.flaps = false
		l.repair(f)
	}
	l.w.Run(core.Second)
	for _, s := range l.subjects {
		s.stop = true
	}
	if !l.awaitHealth(within, fmt.Sprintf("after the repair of %v", l.faults)) {
		return
	}
	l.w.Run(core.Second)
	for _, s := range l.subjects {
		if s.queue && !l.w.Until(5*core.Second, s.drained) {
			s.broken(Stuck, "its consumers do not reach its end after the repair of %v", l.faults)
		}
		s.check()
	}
	l.awaitStatusOK(blockedLimit, fmt.Sprintf("after the repair of %v", l.faults))
}
