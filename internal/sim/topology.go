package sim

import (
	"fmt"
	"io"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// topology is the shape of a cluster for the liveness and status checks.
type topology struct {
	name    string
	racks   string    // one letter for each node; "-": none
	witness bool      // the last node is one
	latency core.Time // one way, between racks
	tiered  bool      // the nodes have a bucket
}

var (
	threeNodes = topology{name: "3 nodes", racks: "---"}
	twoAndOne  = topology{name: "2 nodes and a witness", racks: "---", witness: true}
	fiveNodes  = topology{name: "5 nodes", racks: "-----"}
	sixInZones = topology{name: "6 nodes in 3 zones", racks: "aabbcc"}
	twoSites   = topology{name: "2 + 2 nodes and a witness", racks: "aabbc", witness: true, latency: 15 * core.Millisecond}
)

// topologies is indexed by seed. Small clusters are more frequent, because they are cheaper. The
// length is a prime, so that other choices by seed are independent of this one.
var topologies = []topology{threeNodes, twoAndOne, fiveNodes, threeNodes, sixInZones, twoSites, threeNodes,
	{name: "4 nodes", racks: "----"}, twoAndOne, fiveNodes, threeNodes, {name: "3 nodes in 3 zones", racks: "abc"},
	threeNodes, fiveNodes, twoAndOne, threeNodes, {name: "5 nodes in 2 zones", racks: "aaabb"}, twoSites, threeNodes,
	{name: "7 nodes", racks: "-------"}, twoAndOne, threeNodes, {name: "9 nodes in 3 zones", racks: "aaabbbccc"}}

func topologyOf(seed uint64) topology { return topologies[seed%uint64(len(topologies))] }

// Variant changes a run of the liveness or the status check. The zero value is the usual run.
type Variant struct {
	Plant string    // a planted bug
	Fault string    // the kind of all lasting faults, to show a planted bug within a few seeds
	Trace io.Writer // receives what happens
}

// run plays a story on a new cluster of this shape, which has metered load on a few streams.
func (t topology) run(seed uint64, v Variant, play func(*runner)) *Report {
	return t.start(seed, v, func(r *runner) {
		if r.openMetered() && r.awaitHealth(20*core.Second, "after its start") {
			play(r)
		}
	})
}

// start plays a story on a new cluster of this shape, which has no streams.
func (t topology) start(seed uint64, v Variant, play func(*runner)) *Report {
	rep := runWith(len(t.racks), seed, v.Trace, v.Plant, func(r *runner) {
		r.lasting = v.Fault
		w := r.w
		w.light, w.drifts = true, w.chance(50)
		w.fired(t.name)
		if t.witness {
			w.witness = core.NodeID(len(w.Nodes))
		}
		for i, n := range w.Nodes {
			if t.racks[i] != '-' {
				n.Rack = t.racks[i : i+1]
			}
			for _, o := range w.Nodes[:i] {
				if o.Rack != n.Rack {
					w.SetLatency(n.ID, o.ID, t.latency)
				}
			}
		}
		if isNetworkSeed(seed) {
			w.drawNetwork()
		}
		if t.tiered {
			w.EnableTiering()
			w.tiering.options.PollInterval = time.Second
		}
		if r.begin() {
			play(r)
		}
	})
	rep.Topology = t.name
	return rep
}

// meteredStreams is the number of streams in a run: one under Raft, one with an in-sync set, and one of any mode.
const meteredStreams = 3

// openMetered defines the streams of a run, and starts their clients.
func (r *runner) openMetered() bool {
	w := r.w
	raft := []core.Policy{core.Majority(3), core.Majority(3), core.Majority(5)}
	inSync := []core.Policy{core.Mirror(2, core.FlushEach), core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushEach),
		core.InSync(3, 2, core.FlushLazy), core.InSync(4, 2, core.FlushEach)}
	fixed := []core.Policy{core.Single(core.FlushEach), core.Primary(2, core.FlushLazy), core.Pair(2, 1, core.FlushEach),
		core.Pair(2, 2, core.FlushEach)}
	for _, from := range [meteredStreams][]core.Policy{raft, inSync, slices.Concat(raft, inSync, fixed)} {
		if !r.openMeteredStream(from[w.rng.IntN(len(from))]) {
			return false
		}
	}
	return true
}

// openMeteredStream defines one stream, and starts its clients.
func (r *runner) openMeteredStream(p core.Policy) bool {
	w := r.w
	queue, kind := p.Flush == core.FlushEach && w.chance(50), "log"
	if queue {
		kind = "queue"
	}
	s := r.subject(fmt.Sprintf("%s%d-%s-%d", kind, len(r.subjects), p.Mode(), p.Copies), p, queue)
	s.meter = &serviceMeter{w: w, pending: map[operationKey]*operation{}}
	if p.Flush == core.FlushLazy {
		s.name += "-lazy"
		w.unsure[s.name] = true
		s.lossy = func() bool { return r.cacheLossesOverlap || len(r.cuts) > 0 && p.Commit == core.CommitLeader }
	}
	w.tierSome(s)
	if clients := w.clients(); p.Copies <= len(clients) && p.MinZones == 0 && w.chance(50) {
		for _, k := range w.rng.Perm(len(clients))[:p.Copies] {
			s.at = append(s.at, clients[k].ID)
		}
		s.moves = w.witness == 0
	}
	return r.load(s)
}

// awaitHealth waits until trouble finds nothing, and fails the run if that takes too long.
func (r *runner) awaitHealth(within core.Time, when string) bool {
	for end := r.w.now + within; r.trouble() != ""; r.w.Run(100 * core.Millisecond) {
		if r.w.now >= end {
			r.fail(Stuck, "the cluster is not healthy %s %s: %s", seconds(within), when, r.trouble())
			return false
		}
	}
	return true
}

// trouble returns why the cluster is not completely healthy in every node's view, or "".
func (r *runner) trouble() string {
	for _, n := range r.w.Nodes {
		if !n.up || !n.Member {
			return fmt.Sprintf("node %d is not a member", n.ID)
		}
		for _, o := range r.w.Nodes {
			if i := n.info(o.ID); !i.Reachable() || i.Health.Penalty > 0 || i.Health.Demoted {
				return fmt.Sprintf("node %d shows %+v", n.ID, i)
			}
		}
		for _, s := range r.subjects {
			v := n.Streams[s.name]
			if v == nil || v.Leader == 0 || v.Changing || v.From != nil || v.Witness.Disk != 0 && !v.Witness.InSync ||
				v.InSyncCount() != len(v.Members) || len(v.Members) < min(v.Policy.Copies, len(r.w.clients())) {
				return fmt.Sprintf("node %d shows %s as %+v", n.ID, s.name, v)
			}
		}
	}
	if !r.replaceable() {
		return "a replica has not caught up"
	}
	return ""
}

// zones returns the nodes of each rack.
func (w *World) zones() (zones [][]*Node) {
	for i, n := range w.Nodes {
		switch {
		case n.Rack == "":
		case i > 0 && w.Nodes[i-1].Rack == n.Rack:
			zones[len(zones)-1] = append(zones[len(zones)-1], n)
		default:
			zones = append(zones, []*Node{n})
		}
	}
	return zones
}

// reaches reports whether two nodes run and no lasting fault separates them in either direction.
func (w *World) reaches(a, b *Node) bool {
	return a.runs() && b.runs() && (a == b || !w.wire(a.ID, b.ID).faulty())
}

// ask has the node answer a request that needs neither its disk nor the network, without letting time pass.
func (n *Node) ask(a request.Request) {
	n.Ask(a)
	n.barrier = true // so that the control step takes it from its data shard
	n.step()
}
