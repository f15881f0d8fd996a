package drill

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"trine/internal/admin/health"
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
}

func newStatusAuditor(t Topology, grace time.Duration) *statusAuditor {
	return &statusAuditor{topology: t, grace: grace, active: map[*soakFault]time.Time{}, reported: map[*soakFault]bool{}}
}

// track records that a fault is in place. Call the result before the fault is repaired.
func (a *statusAuditor) track(f *soakFault) (ending func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.active[f] = time.Now()
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.active, f)
		a.repaired = time.Now()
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
	var evident []*soakFault
	for f, since := range a.active {
		if f.evident() && asked.Sub(since) >= a.grace {
			evident = append(evident, f)
		}
	}
	if len(evident) == 0 {
		return
	}
	a.compared++
	claim := falseClaim(h, evident)
	if claim == "" && len(a.active) == 1 && asked.Sub(a.repaired) >= a.grace { // another fault can hide the cause
		claim = missingCause(h, evident[0], a.topology)
	}
	if claim != "" && !a.reported[evident[0]] {
		a.reported[evident[0]] = true
		a.wrong = append(a.wrong, fmt.Sprintf("status of node %d at %s, during %v: %s", h.Asked, asked.Format("15:04:05.000"), evident, claim))
	}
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
	cause := causePattern(f.kind, f.nodes[0], t)
	if slices.Contains(f.nodes, int(h.Asked)) || slices.ContainsFunc(h.Reasons, func(r health.Reason) bool { return cause.MatchString(r.Because) }) {
		return ""
	}
	return fmt.Sprintf("no reason names the fault: %v", h.Reasons)
}
