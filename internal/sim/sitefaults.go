package sim

import (
	"fmt"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/standby"
)

// step is a call that a worker makes in a phase of an operation.
type step struct {
	operation string
	phase     standby.Phase
	call      string
}

func (s step) String() string {
	return fmt.Sprintf("interrupted %s: %s in phase %s", s.operation, s.call, s.phase)
}

// The operations.
const (
	opSwitch  = "switch"
	opPromote = "promote"
	opRejoin  = "rejoin"
	opPause   = "pause"
)

// steps lists every call with which an operation advances. The seeds take turns to interrupt them.
var steps = slices.Concat(
	stepsIn(opSwitch, standby.Standby, "Put", "Sync"),
	stepsIn(opSwitch, standby.Switching, "Control", "Fetch", "Append", "Adopt", "Progress", "Put", "Sync"),
	stepsIn(opSwitch, standby.Primary, "Put"),
	stepsIn(opSwitch, standby.Yielding, "Put", "Sync", "Progress", "Serve"),
	stepsIn(opSwitch, standby.TakingOver, "Put", "Sync", "Control", "Progress", "TakeOver"),
	stepsIn(opPromote, standby.Standby, "Put"),
	stepsIn(opPromote, standby.TakingOver, "Put", "Sync", "Control", "Progress", "TakeOver"),
	stepsIn(opRejoin, standby.Primary, "Put"),
	stepsIn(opRejoin, standby.Fenced, "Put", "Sync"),
	stepsIn(opRejoin, standby.Joining, "Control", "Progress", "Find", "Put", "Sync"),
	stepsIn(opRejoin, standby.Standby, "Put", "Fetch", "Append", "Adopt", "Trim"),
	stepsIn(opPause, standby.Standby, "Put", "Sync"),
)

func stepsIn(operation string, phase standby.Phase, calls ...string) (steps []step) {
	for _, call := range calls {
		steps = append(steps, step{operation, phase, call})
	}
	return steps
}

// trap interrupts a worker at one call. An empty phase and call match all.
type trap struct {
	step
	skip int // matching calls to let pass
}

// setTrap chooses where to interrupt an operation: at the seed's own step if that is still due, or else at the n-th
// call of any kind.
func (x *sites) setTrap(operation string) {
	own := steps[x.Seed/2%uint64(len(steps))]
	switch x.trap = nil; {
	case own.operation == operation && x.reached[own.String()] == 0:
		x.trap = &trap{own, pick(x, 0, 0, 0, 1, 1, 2)}
	case x.chance(60):
		x.trap = &trap{step{operation: operation}, x.rng.IntN(80)}
	}
}

// intercept is called before each call of a worker, and springs the trap if it is due. It reports whether the
// outcome of the call must be hidden from the worker.
func (h *host) intercept(call string) (hide bool) {
	x, t := h.x, h.x.trap
	if t == nil || h.worker == nil || !h.alive() {
		return false
	}
	here := step{t.operation, h.worker.State().Phase, call}
	if t.call != "" && t.step != here {
		return false
	}
	if t.skip--; t.skip >= 0 {
		return false
	}
	x.trap = nil
	x.count(here.String())
	kind := pick(x, "kill", "pause", "cut", "unknown outcome")
	x.count("interrupted by " + kind)
	x.After(pick(x, 0, x.between(0, 3*core.Millisecond)), func() {
		switch {
		case kind == "cut":
			x.cutLink(x.between(core.Second, 5*core.Second))
		case kind == "kill" && h.alive():
			h.s.killed(h.n)
		case kind == "pause" && h.alive():
			h.n.Pause()
			x.After(x.between(200*core.Millisecond, 4*core.Second), h.n.Resume)
		}
	})
	return kind == "unknown outcome"
}

// cutLink cuts the network between the sites in one or both directions.
func (x *sites) cutLink(d core.Time) {
	directions := pick(x, []int{0}, []int{1}, []int{0, 1})
	for _, i := range directions {
		x.wan.cutUntil[i] = max(x.wan.cutUntil[i], x.now+d)
	}
	x.count(fmt.Sprintf("link cut in %d directions", len(directions)))
}

// injectFaults begins a fault in one of the sites or between them at random intervals up to pauseMax.
func (x *sites) injectFaults(pauseMax core.Time) {
	x.After(x.between(0, pauseMax), func() { x.injectFaults(pauseMax) })
	switch n := x.rng.IntN(100); {
	case x.calm:
	case n < 10 && x.wan.bandwidth > 0:
		x.log("the link drops large packets")
		x.wan.largeUntil[x.rng.IntN(2)] = x.now + x.between(core.Second, 8*core.Second)
	case n < 65:
		pick(x, x.both[:]...).injectFault()
	case n < 72:
		x.cutLink(x.between(100*core.Millisecond, 3*core.Second))
	case n < 82:
		x.count("link lossy")
		x.wan.lossyUntil = x.now + x.between(0, 3*core.Second)
	case n < 95:
		x.count("link slow")
		x.wan.slowUntil = x.now + x.between(0, 4*core.Second)
	default:
		pick(x, x.both[:]...).stopNode(x.between(5*core.Second, 8*core.Second))
	}
}

// injectFault begins one of the faults of a single cluster.
func (s *site) injectFault() {
	h := s.anyHost()
	if h == nil {
		return
	}
	// The faults use the subjects to decide what they may damage, move and alter.
	s.subjects = nil
	for _, stream := range withPrefix(h.n.Streams, "") {
		if t := s.x.load.topics[string(stream.Labels)]; t != nil {
			u, roomy := s.subject(stream.Name, stream.Policy, false), len(s.hosts) >= 3
			u.stop, u.moves, u.changes = true, roomy, roomy && t.name != otherLog && t.name != otherQueue
		}
	}
	if len(s.subjects) == 0 {
		return
	}
	s.only = nil
	for _, f := range faultList {
		if f.name != "clock step" || s.x.skewed {
			s.only = append(s.only, f.name)
		}
	}
	before := maps.Clone(s.w.Fired)
	s.calm = false
	s.fault()
	s.calm = true
	for _, name := range s.only {
		if s.w.Fired[name] > before[name] {
			s.x.log("%s: %s", s.name, name)
		}
	}
}

// stopNode keeps a node down for so long that rounds leave out the streams that depend on it.
func (s *site) stopNode(d core.Time) {
	if h := s.anyHost(); h != nil && len(s.hosts) > 1 {
		s.alone(func() {
			s.x.count("node down for long")
			h.n.Kill("fault")
			s.x.After(d, func() { s.start(h.n) })
		})
	}
}

// heal ends all faults.
func (x *sites) heal() {
	x.log("all faults end")
	x.calm, x.trap, x.wan = true, nil, wan{latency: x.wan.latency, bandwidth: x.wan.bandwidth}
	for _, s := range x.both {
		for _, n := range s.w.Nodes {
			n.held = false
		}
		s.heal()
	}
}
