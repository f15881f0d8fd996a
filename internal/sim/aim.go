package sim

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// Faults on random nodes rarely meet the few nodes on which one stream depends. Network seeds therefore aim them at
// the replicas of one stream, or at the voters of the metadata.

// aim is a kind of target, and the faults that it gets.
type aim struct {
	target func(*liveness) *core.Stream
	kinds  []string
}

var (
	diskKinds = []string{faultStalled, faultStalled, faultStalled, faultSlow, faultFull}

	// aims is indexed by seed. Its length is a prime, like that of topologies.
	aims = []aim{
		{(*liveness).smallestStream, diskKinds},
		{(*liveness).metadata, diskKinds},
		{(*liveness).anyStream, slices.Concat(lastingKinds, pathKinds, pathKinds)},
		{(*liveness).smallestStream, []string{faultCut}},
		{(*liveness).metadata, slices.Concat(diskKinds, []string{faultCut, faultCut})},
		{(*liveness).anyStream, pathKinds},
		{(*liveness).metadata, pathKinds},
	}
)

func (l *liveness) anyStream() *core.Stream {
	return newestView(l.w.Nodes, l.subjects[l.w.rng.IntN(meteredStreams)])
}

// smallestStream returns a stream with an in-sync set, if possible one that can continue with one of its two replicas.
func (l *liveness) smallestStream() *core.Stream {
	s := l.subjects[1]
	if p := l.subjects[2].policy; !p.Raft() && p.Copies == 2 && p.Commit != core.CommitLeader && p.MinInSync < 2 {
		s = l.subjects[2]
	}
	return newestView(l.w.Nodes, s)
}

// aimFaults chooses the faulty nodes among those of one target, mostly beginning with its leader.
func (l *liveness) aimFaults() {
	w, a := l.w, aims[l.w.Seed%uint64(len(aims))]
	l.healthy = slices.Clone(w.Nodes)
	if l.lasting == faultLarge || slices.Contains(a.kinds, faultLarge) {
		w.network.large = 70
	}
	target := cmp.Or(a.target(l), l.metadata()) // all nodes may have just restarted
	nodes := l.nearest(target, w.chance(80))
	for _, n := range nodes[:max(1, (len(nodes)-1)/2-w.rng.IntN(2))] {
		rest := slices.DeleteFunc(slices.Clone(l.healthy), func(o *Node) bool { return o == n })
		if !l.quorate(rest) {
			continue
		}
		f := l.drawFaultOf(cmp.Or(l.lasting, a.kinds[w.rng.IntN(len(a.kinds))]), n)
		peers := slices.DeleteFunc(l.nearest(target, true), func(o *Node) bool { return o == n })
		for i := range f.cuts {
			f.cuts[i].peer = peers[i].ID
		}
		l.healthy, l.faults = rest, append(l.faults, f)
	}
}

func (l *liveness) recordConnections() {
	l.connections = map[*wire]int{}
	l.w.eachWire(func(k *wire) { l.connections[k] = k.gen })
}

// addSparedLinks counts the links as working that have stayed up since the deadline, although they drop some packets.
// Their traffic may avoid the fault, as that of a witness does. If it does not, the nodes have failed to notice the
// fault, which excuses no outage.
func (l *liveness) addSparedLinks() {
	l.w.eachWire(func(k *wire) {
		if k.up && k.gen == l.connections[k] && k.dropped == [2]bool{} && k.a.runs() && k.b.runs() && k.faulty() {
			l.contact[[2]*Node{k.a, k.b}], l.contact[[2]*Node{k.b, k.a}] = true, true
		}
	})
}

// nearest returns all nodes in random order, but the replicas of a stream before the others.
func (l *liveness) nearest(v *core.Stream, leaderFirst bool) (nodes []*Node) {
	for _, k := range l.w.rng.Perm(len(l.w.Nodes)) {
		nodes = append(nodes, l.w.Nodes[k])
	}
	rank := func(n *Node) int {
		switch {
		case leaderFirst && n.ID == v.Leader:
			return 0
		case slices.ContainsFunc(v.Members, func(m core.Member) bool { return m.Node == n.ID }):
			return 1
		}
		return 2
	}
	slices.SortStableFunc(nodes, func(a, b *Node) int { return rank(a) - rank(b) })
	return nodes
}
