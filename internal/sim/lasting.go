package sim

import (
	"cmp"
	"fmt"
	"slices"

	"trine/internal/core"
)

// The kinds of lastingFault.
const (
	faultStalled  = "stalled disk"
	faultSlow     = "slow disk"
	faultFull     = "disk without space"
	faultKilled   = "killed process"
	faultVanished = "vanished host"
	faultPaused   = "paused process"
	faultCut      = "cut links"
)

// lastingKinds is what drawFault draws from.
var lastingKinds = []string{faultStalled, faultStalled, faultSlow, faultSlow, faultFull, faultKilled, faultVanished,
	faultPaused, faultCut, faultCut, faultCut, faultCut}

// lastingFault is a fault of one node that does not end by itself.
type lastingFault struct {
	kind  string
	node  *Node
	flush core.Time // of faultSlow
	free  int64     // of faultFull
	cuts  []linkCut // of faultCut and the pathKinds
	path  pathFault // of the pathKinds
	flaps bool      // it ends and begins again every few seconds
}

// linkCut is what happens between a faulty node and one peer.
type linkCut struct {
	peer core.NodeID
	how  string
}

// The values of linkCut.how.
const (
	cutOutgoing = "outgoing"
	cutIncoming = "incoming"
	cutSilent   = "both ways"
	cutBroken   = "disconnected"
)

func (f *lastingFault) String() string {
	s := fmt.Sprintf("node %d: %s", f.node.ID, f.kind)
	switch f.kind {
	case faultSlow:
		s += " " + seconds(f.flush)
	case faultFull:
		s += fmt.Sprintf(" (%d bytes)", f.free)
	case faultCut:
		s += fmt.Sprint(" ", f.cuts)
	case faultLarge, faultConnection, faultLossy:
		s += fmt.Sprintf(" (%s) %v", f.path, f.cuts)
	}
	if f.flaps {
		s += ", flapping"
	}
	return s
}

// slowFlushMin is the shortest flush of a slow disk. It is longer than a publish takes without one.
const slowFlushMin = 300 * core.Millisecond

// drawFault returns a random fault of a node.
func (r *runner) drawFault(n *Node) *lastingFault {
	return r.drawFaultOf(cmp.Or(r.lasting, lastingKinds[r.w.rng.IntN(len(lastingKinds))]), n)
}

func (r *runner) drawFaultOf(kind string, n *Node) *lastingFault {
	w := r.w
	f := &lastingFault{kind: kind, node: n}
	switch f.kind {
	case faultSlow:
		f.flush = w.between(slowFlushMin, 1500*core.Millisecond)
	case faultFull:
		f.free = []int64{NoSpace, OnlyReserve}[w.rng.IntN(2)]
	case faultCut, faultLarge, faultConnection, faultLossy:
		ways := []string{cutOutgoing, cutIncoming, cutSilent, cutBroken}
		if f.dropsSome() {
			ways, f.path = ways[:3], w.drawPathFault(kind)
		}
		how, mixed := ways[w.rng.IntN(len(ways))], w.chance(25)
		count := 1 + w.rng.IntN(len(w.Nodes)-1)
		if w.chance(40) {
			count = 1
		}
		for _, k := range w.rng.Perm(len(w.Nodes)) {
			if mixed {
				how = ways[w.rng.IntN(len(ways))]
			}
			if peer := w.Nodes[k]; peer != n && len(f.cuts) < count {
				f.cuts = append(f.cuts, linkCut{peer.ID, how})
			}
		}
	}
	return f
}

// inject begins a fault.
func (r *runner) inject(f *lastingFault) {
	w, n := r.w, f.node
	w.Fired[f.kind]++
	w.trace("fault begins: %s", f)
	switch f.kind {
	case faultStalled:
		n.StallDisk()
	case faultSlow:
		n.SlowDisk(f.flush)
	case faultFull:
		n.FillDisk(f.free)
	case faultKilled:
		n.held = true
		n.Kill("fault")
	case faultVanished:
		n.held = true
		r.noteCacheLoss(n)
		w.Isolate(n.ID)
		n.PowerCut()
	case faultPaused:
		n.held = true
		n.Pause()
	}
	drop := w.Drop
	if f.dropsSome() {
		drop = func(from, to core.NodeID) { f.path.apply(w, from, to) }
	}
	for _, c := range f.cuts {
		if c.how == cutBroken {
			w.Disconnect(n.ID, c.peer)
		}
		if c.how != cutIncoming {
			drop(n.ID, c.peer)
		}
		if c.how != cutOutgoing {
			drop(c.peer, n.ID)
		}
	}
	r.active = append(r.active, f)
}

// repair ends a fault. Links that another active fault has cut stay cut.
func (r *runner) repair(f *lastingFault) {
	w, n := r.w, f.node
	w.trace("fault ends: %s", f)
	r.active = slices.DeleteFunc(r.active, func(x *lastingFault) bool { return x == f })
	n.RepairDisk()
	for _, peer := range w.Nodes {
		if peer != n && !slices.ContainsFunc(r.active, func(x *lastingFault) bool { return x.severs(n, peer) }) {
			w.Reconnect(n.ID, peer.ID)
		}
	}
	n.held = false
	n.Resume()
	r.start(n)
}

func (f *lastingFault) stopsProcess() bool {
	return f.kind == faultKilled || f.kind == faultVanished || f.kind == faultPaused
}

// dropsSome reports whether the fault lets some packets pass on the links that it affects.
func (f *lastingFault) dropsSome() bool { return slices.Contains(pathKinds, f.kind) }

// severs reports whether the fault affects the link between two nodes.
func (f *lastingFault) severs(a, b *Node) bool {
	if f.node == b {
		a, b = b, a
	}
	return f.node == a && (f.kind == faultVanished || slices.ContainsFunc(f.cuts, func(c linkCut) bool { return c.peer == b.ID }))
}

// flap repairs an active fault and injects it again, for as long as f.flaps is set. Each outage is
// long enough to be detected, and each recovery is shorter than a probation.
func (r *runner) flap(f *lastingFault) {
	w := r.w
	down, up := w.between(1500*core.Millisecond, 5*core.Second), w.between(300*core.Millisecond, 5*core.Second)
	if f.kind == faultSlow {
		down += 4 * core.Second
	}
	w.Fired[flapping]++
	var cycle func()
	cycle = func() {
		if !f.flaps {
			return
		}
		r.repair(f)
		w.After(up, func() {
			if f.flaps {
				r.inject(f)
				w.After(down, cycle)
			}
		})
	}
	w.After(down, cycle)
}
