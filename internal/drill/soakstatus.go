package drill

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"trine/internal/admin/health"
	"trine/internal/admin/health/healthtest"
	"trine/internal/core"
)

// soakStatusInterval is the pause between two status requests to one node.
const soakStatusInterval = 3 * time.Second

// statusAuditor compares the nodes' status with the faults that are in place. It is safe for concurrent use.
type statusAuditor struct {
	topology Topology
	grace    time.Duration // how long status may take to notice a fault

	mu       sync.Mutex
	active   map[*soakFault]time.Time // since when
	repaired time.Time                // when the last fault ended
	answers  int
	compared int      // answers that had to reflect a fault
	wrong    []string // the first wrong claim for each fault
	reported map[*soakFault]bool
	hidden   map[*soakFault]bool // disk stalls during which their node was started

	ended       map[*soakFault]time.Time   // when their effects must have disappeared from status
	falseCauses map[core.NodeID]falseCause // in the last answer of each node
	unexplained []unexplainedAnswer
}

// falseCause is a fault that a node's status has named without interruption, and that does not exist.
type falseCause struct {
	text     string
	since    time.Time
	reported bool
}

// unexplainedAnswer is a status that would be wrong if a client was blocked at the time.
type unexplainedAnswer struct {
	asked time.Time
	err   error
}

// stallPenaltyMax is the longest time for which a link stays closed after it has lost packets.
const stallPenaltyMax = time.Minute

func newStatusAuditor(t Topology, grace time.Duration) *statusAuditor {
	return &statusAuditor{topology: t, grace: grace, active: map[*soakFault]time.Time{}, reported: map[*soakFault]bool{},
		hidden: map[*soakFault]bool{}, ended: map[*soakFault]time.Time{}, falseCauses: map[core.NodeID]falseCause{}}
}

// track records that a fault is in place. Call the result before the fault is repaired.
func (a *statusAuditor) track(f *soakFault) (ending func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.active[f] = time.Now()
	for earlier, until := range a.ended {
		if time.Until(until) > a.grace { // its nodes may still be starting
			a.hideStalls(earlier)
		}
	}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.active, f)
		a.hideStalls(f)
		a.repaired = time.Now()
		if a.ended[f] = a.repaired.Add(2 * a.grace); f.kind == faultPacketLoss || f.kind == faultLargePackets {
			a.ended[f] = a.ended[f].Add(stallPenaltyMax)
		}
	}
}

// hideStalls records the disk stalls of the nodes that start after a fault. Such a node cannot open its data directory,
// so the others know only that it is down.
func (a *statusAuditor) hideStalls(ending *soakFault) {
	for f := range a.active {
		if ending.endsProcess() && f.kind == faultDiskStall && slices.Contains(ending.nodes, f.nodes[0]) {
			a.hidden[f] = true
		}
	}
}

// poll checks one node's status until ctx ends.
func (a *statusAuditor) poll(ctx context.Context, c *local, node int) {
	for sleep(ctx, soakStatusInterval*time.Duration(node)/time.Duration(c.joined)); ctx.Err() == nil; sleep(ctx, soakStatusInterval) {
		var h health.Report
		if asked := time.Now(); c.call(ctx, node, "GET", "/api/trine/v1/health?streams=", nil, nil, &h) == nil {
			a.audit(&h, asked)
		}
	}
}

// audit checks an answer that has just arrived.
func (a *statusAuditor) audit(h *health.Report, asked time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.answers++
	a.auditCauses(h, asked)
	var evident []*soakFault
	for f, since := range a.active {
		if a.isEvident(f, asked) && asked.Sub(since) >= a.grace {
			evident = append(evident, f)
		}
	}
	if len(evident) == 0 {
		return
	}
	a.compared++
	claim := falseClaim(h, evident)
	if claim == "" && len(a.active) == 1 && asked.Sub(a.repaired) >= a.grace { // another fault can hide the cause
		apparent := evident[0]
		if a.hidden[apparent] {
			apparent = &soakFault{kind: faultKill, nodes: apparent.nodes}
		}
		claim = missingCause(h, apparent, a.topology)
	}
	if claim != "" && !a.reported[evident[0]] {
		a.reported[evident[0]] = true
		a.wrong = append(a.wrong, fmt.Sprintf("status of node %d at %s, during %v: %s", h.Asked, asked.Format("15:04:05.000"), evident, claim))
	}
}

// isEvident reports whether status must show an active fault. Another fault can keep the nodes from comparing clocks.
func (a *statusAuditor) isEvident(f *soakFault, asked time.Time) bool {
	if f.kind == faultClock {
		return len(a.active) == 1 && asked.Sub(a.repaired) >= a.grace
	}
	return f.evident()
}

// auditCauses checks that an answer names no fault that does not exist. A busy machine causes real stalls, so a false
// cause counts only if it persists.
func (a *statusAuditor) auditCauses(h *health.Report, asked time.Time) {
	faults := a.faultsAt(asked)
	if err := faults.CheckBlocked(h); err != nil {
		a.unexplained = append(a.unexplained, unexplainedAnswer{asked, err})
	}
	err := faults.CheckCauses(h)
	switch last := a.falseCauses[h.Asked]; {
	case err == nil:
		delete(a.falseCauses, h.Asked)
	case err.Error() != last.text:
		a.falseCauses[h.Asked] = falseCause{text: err.Error(), since: asked}
	case !last.reported && asked.Sub(last.since) >= 2*a.grace:
		a.falseCauses[h.Asked] = falseCause{last.text, last.since, true}
		a.wrong = append(a.wrong, fmt.Sprintf("node %d from %s to %s: %v; faults: %+v; %s", h.Asked,
			last.since.Format("15:04:05.000"), asked.Format("15:04:05.000"), err, *faults, healthtest.Describe(h)))
	}
}

// faultsAt returns the faults that are in place, or ended so recently that status may still show them.
func (a *statusAuditor) faultsAt(at time.Time) *healthtest.Faults {
	all := &healthtest.Faults{}
	for f := range a.active {
		f.addTo(all, a.topology)
	}
	for f, until := range a.ended {
		if at.Before(until) {
			f.addTo(all, a.topology)
		}
	}
	return all
}

func (f *soakFault) addTo(all *healthtest.Faults, t Topology) {
	if f.kind == faultClock {
		all.Kinds = append(all.Kinds, "clock_")
	}
	for _, n := range f.nodes {
		id := core.NodeID(n)
		switch f.resource() {
		case "process":
			all.Stopped = append(all.Stopped, id)
		case "disk":
			all.SlowDisks = append(all.SlowDisks, id)
		default:
			for _, peer := range firstNodes(t.size()) {
				if peer == f.peer || f.peer == 0 && !slices.Contains(f.nodes, peer) {
					all.Links = append(all.Links, healthtest.Link{id, core.NodeID(peer)})
				}
			}
		}
	}
}

// checkBlocked returns an error if an answer failed to explain why a client made no progress during a period. Call it
// after the last audit.
func (a *statusAuditor) checkBlocked(from, to time.Time) error {
	from = from.Add(max(healthtest.BlockedLimit, a.grace))
	for _, u := range a.unexplained {
		if u.asked.After(from) && u.asked.Before(to) {
			return fmt.Errorf("at %s, %w", u.asked.Format("15:04:05.000"), u.err)
		}
	}
	return nil
}

// evident reports whether status must show the fault. The other faults may leave the cluster fully working.
func (f *soakFault) evident() bool {
	return f.disables() || f.kind == faultCutOneWay || f.kind == faultCutPair
}

// disables reports whether the fault's nodes cannot store anything for the other nodes.
func (f *soakFault) disables() bool {
	return f.resource() == "process" || slices.Contains([]string{faultDiskStall, faultCut, faultUnplug, faultCutInbound, faultCutOutbound}, f.kind)
}

// falseClaim returns a statement of h that the faults contradict, or "".
func falseClaim(h *health.Report, faults []*soakFault) string {
	if h.Verdict == health.OK {
		return "the cluster is reported as healthy"
	}
	disabled, stopped := map[int]bool{}, map[int]bool{}
	for _, f := range faults {
		for _, n := range f.nodes {
			disabled[n], stopped[n] = disabled[n] || f.disables(), stopped[n] || f.resource() == "process"
		}
	}
	if h.Old {
		return "" // the node says that the rest is out of date
	}
	for _, n := range h.Nodes {
		if n.Alive && stopped[int(n.Node.Node)] {
			return fmt.Sprintf("node %d is reported as running", n.Node.Node)
		}
	}
	for _, s := range h.Streams {
		spare := -max(1, s.MinInSync) // working replicas beyond the required ones
		if s.Mode == "majority" {
			spare = -(s.Copies/2 + 1)
		}
		for _, m := range s.Members {
			if !disabled[int(m.Node)] {
				spare++
			}
		}
		if p := s.Promise; (p.State == "ok" || p.State == "at_risk") && p.Survives > spare {
			return fmt.Sprintf("%q is reported as available (%s) and to survive %d more failures, but it has %d spare replicas: %+v",
				s.Name, p.State, p.Survives, spare, s.Members)
		}
	}
	return ""
}

// missingCause returns a complaint if a healthy node's status does not name the only fault, or "".
func missingCause(h *health.Report, f *soakFault, t Topology) string {
	node := f.clockNode
	if f.kind != faultClock {
		node = f.nodes[0]
	}
	cause := causePattern(f.kind, node, t)
	if slices.Contains(f.nodes, int(h.Asked)) || slices.ContainsFunc(h.Reasons, func(r health.Reason) bool { return cause.MatchString(r.Because) }) {
		return ""
	}
	return fmt.Sprintf("no reason names the fault: %v", h.Reasons)
}
