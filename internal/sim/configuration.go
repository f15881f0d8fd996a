package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// drawnStreams is the number of streams in a configuration. The first meteredStreams of them have clients.
const drawnStreams = 12

// RunConfiguration plays one seed that tests status in both directions. It generates a cluster, streams of any valid policy,
// tiered storage and a drain, and status must be OK. Then any nodes get permanent faults, even a majority, and status
// must explain every client that is blocked. After the repair, status must be OK again.
func RunConfiguration(seed uint64, v Variant) *Report {
	return drawTopology(seed).start(seed, v, func(r *runner) {
		w := r.w
		for i := range drawnStreams {
			if !r.openDrawnStream(i) {
				return
			}
		}
		if !r.awaitStatusOK(blockedLimit, "after the streams were created") {
			return
		}
		if clients := w.clients(); len(clients) > 1 && w.chance(35) && !r.drainAndCheck(clients[w.rng.IntN(len(clients))]) {
			return
		}
		for _, k := range w.rng.Perm(len(w.Nodes))[:1+w.rng.IntN(min(3, len(w.Nodes)))] {
			if f := r.drawLastingFault(w.Nodes[k]); f != nil {
				r.inject(f)
			}
		}
		w.Run(blockedLimit + 3*core.Second)
		r.checkBlockedClients()
		for _, f := range slices.Clone(r.active) {
			r.repair(f)
		}
		w.Run(core.Second)
		r.awaitStatusOK(longestProbation, "after the repair")
	})
}

// longestProbation is how long a node may be kept out of the in-sync sets after its faults, with some time to catch up.
const longestProbation = 11 * core.Minute

// drawTopology returns a cluster of one to seven nodes, in up to four zones of any sizes.
func drawTopology(seed uint64) topology {
	rng := rand.New(rand.NewPCG(seed, 1))
	racks := make([]byte, []int{1, 2, 3, 3, 3, 3, 4, 4, 5, 5, 6, 7}[rng.IntN(12)])
	zones := rng.IntN(5)
	for i := range racks {
		if racks[i] = '-'; zones > 0 {
			racks[i] = 'a' + byte(rng.IntN(zones))
		}
	}
	slices.Sort(racks)
	t := topology{witness: len(racks) >= 3 && rng.IntN(4) == 0, tiered: rng.IntN(3) == 0}
	if t.witness && zones > 0 && rng.IntN(3) > 0 {
		racks[len(racks)-1] = 'w'
	}
	t.racks = string(racks)
	t.name = fmt.Sprintf("racks %s, witness %t, tiered %t", t.racks, t.witness, t.tiered)
	return t
}

// drawPolicy returns a valid policy with which the cluster can commit. It may ask for more replicas than there are nodes.
func (w *World) drawPolicy() core.Policy {
	nodes, zones := len(w.clients()), map[string]bool{}
	for _, n := range w.clients() {
		zones[n.Rack] = true
	}
	replicas, flush := 1+w.rng.IntN(min(7, nodes+1)), core.Flush(w.rng.IntN(2))
	minInSync := 1 + w.rng.IntN(min(replicas, nodes))
	p := []core.Policy{core.Single(flush), core.Primary(replicas, flush), core.Pair(replicas, minInSync, flush),
		core.Mirror(replicas, flush), core.InSync(replicas, minInSync, flush), core.InSync(replicas, minInSync, flush),
		core.Majority(replicas), core.Majority(replicas)}[w.rng.IntN(8)]
	if p.Election == core.ElectInSync && w.chance(20) {
		p.Election = core.ElectAny
	}
	if p.Commit != core.CommitLeader && w.chance(50) {
		p = p.WithMinZones(min(2+w.rng.IntN(2), replicas, len(zones)))
	}
	return p
}

func (r *runner) openDrawnStream(i int) bool {
	p := r.w.drawPolicy()
	if i < meteredStreams {
		return r.openMeteredStream(p)
	}
	s := r.subject(fmt.Sprintf("idle%d-%s", i, p.Mode()), p, r.w.chance(30))
	r.w.tierSome(s)
	defer func() { r.subjects = r.subjects[:len(r.subjects)-1] }() // a restarted node starts the clients of all subjects
	return r.define(s)
}

// tierSome enables tiered storage for some logs of a world that has a bucket.
func (w *World) tierSome(s *subject) {
	if w.tiering != nil && !s.queue && w.chance(60) {
		s.keep.Tier = core.Tiering{Upload: true}
	}
}

// drainAndCheck drains a node. A drain is not a fault, so status must be OK once the replicas have moved.
func (r *runner) drainAndCheck(n *Node) bool {
	r.w.fired("drain")
	r.w.Nodes[0].Ask(&request.Operate{Args: &core.Operation{Drain: &core.Draining{Node: n.ID}}, Done: func(error) {}})
	r.w.Run(3 * core.Second)
	return r.awaitStatusOK(blockedLimit, fmt.Sprintf("after node %d was drained", n.ID))
}

// drawLastingFault is drawFault for a cluster of any size. It returns nil instead of cutting a link that does not exist.
func (r *runner) drawLastingFault(n *Node) *lastingFault {
	kind := cmp.Or(r.lasting, lastingKinds[r.w.rng.IntN(len(lastingKinds))])
	if kind == faultCut && len(r.w.Nodes) == 1 {
		return nil
	}
	return r.drawFaultOf(kind, n)
}
