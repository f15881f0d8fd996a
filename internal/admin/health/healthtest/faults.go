package healthtest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"trine/internal/admin/health"
	"trine/internal/core"
)

// BlockedLimit is how long a client may be blocked while status is OK.
const BlockedLimit = 30 * time.Second

// Link is the connection between two nodes, in either order.
type Link [2]core.NodeID

// Faults is what is really wrong with a cluster.
type Faults struct {
	Stopped   []core.NodeID // their processes have ended or are paused
	SlowDisks []core.NodeID // slow or stalled
	FullDisks []core.NodeID
	Links     []Link   // that drop or delay packets
	Kinds     []string // prefixes of the kinds of other true reasons, such as "tier_" or "damaged"
}

// CheckHealthy returns an error unless a report is OK.
func CheckHealthy(h *health.Report) error {
	if h.Verdict != health.OK {
		return fmt.Errorf("status of node %d is %s although nothing is wrong: %s", h.Asked, h.Verdict, Describe(h))
	}
	return nil
}

// CheckBlocked checks a report that was made while a client had been blocked for longer than BlockedLimit.
func (f *Faults) CheckBlocked(h *health.Report) error {
	if h.Verdict == health.OK {
		return fmt.Errorf("status of node %d is OK although a client is blocked; faults: %+v", h.Asked, *f)
	}
	if !slices.ContainsFunc(f.claims(h), func(c claim) bool { return c.real }) {
		return fmt.Errorf("status of node %d names none of the faults %+v: %s", h.Asked, *f, Describe(h))
	}
	return f.CheckCauses(h)
}

// CheckCauses returns an error if a report names a fault that does not exist. The error's text is the same for
// reports that make the same false claims.
func (f *Faults) CheckCauses(h *health.Report) error {
	var wrong []string
	for _, c := range f.claims(h) {
		if !c.real && !c.plausible {
			wrong = append(wrong, c.text)
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	return errors.New("status names a fault that does not exist: " + strings.Join(wrong, "; "))
}

// Describe returns the reasons, the affected queues and topics, and the advice of a report.
func Describe(h *health.Report) string {
	return fmt.Sprintf("reasons %v, affected %v, next %q", h.Reasons, h.Look, h.Next)
}

// claim is a fault that a report names.
type claim struct {
	text      string
	real      bool
	plausible bool // it is a consequence of a real fault, or the node cannot tell it from one
}

func (f *Faults) claims(h *health.Report) (all []claim) {
	for i := range h.Nodes {
		n := &h.Nodes[i]
		id := n.Node.Node
		if n.State == "dead" || n.State == "silent" {
			// A node needs the metadata to rejoin, and stops its heartbeats if its disk stalls.
			all = append(all, claim{fmt.Sprintf("node %d is absent", id), slices.Contains(f.Stopped, id) || f.hasBadLink(id),
				metadataStopped(h) || slices.Contains(f.SlowDisks, id)})
		}
		if n.DiskShort {
			all = append(all, claim{text: fmt.Sprintf("node %d is low on disk space", id), real: slices.Contains(f.FullDisks, id)})
		}
	}
	for _, c := range h.Causes {
		all = append(all, f.claimOf(&c))
	}
	for _, r := range h.Reasons {
		if r.Kind == "damaged" || strings.HasPrefix(r.Kind, "link_") {
			all = append(all, claim{text: r.Kind, real: f.hasKind(r.Kind)})
		}
		if r.Kind == "no_progress" { // it is all that a leader sees of a connection that passes only heartbeats
			all = append(all, claim{r.Kind, len(f.Links) > 0, true})
		}
	}
	if slices.ContainsFunc(h.Next, func(step string) bool { return strings.Contains(step, "check the network") }) {
		all = append(all, claim{text: "the advice is to check the network", plausible: len(f.Links)+len(f.Stopped) > 0})
	}
	return all
}

func (f *Faults) claimOf(c *health.Cause) claim {
	out := claim{text: fmt.Sprintf("%s on node %d", c.Kind, c.Node)}
	switch c.Kind {
	case "disk_stalled", "disk_slow":
		out.real = slices.Contains(f.SlowDisks, c.Node)
	case "network_slow": // a node with one bad link is only the peer of the slow one, unless its other peers are down
		out.real, out.plausible = f.badLinks(c.Node) > 1, f.hasBadLink(c.Node) && len(f.Stopped) > 0
	case "cpu_slow": // retransmissions and repeated pauses delay the event loops too
		out.real, out.plausible = f.hasKind(c.Kind), f.badLinks(c.Node) > 1 || slices.Contains(f.Stopped, c.Node)
	case "disk_full":
		out.real = slices.Contains(f.FullDisks, c.Node)
	case "isolated":
		out.real, out.plausible = f.hasBadLink(c.Node), len(f.Links)+len(f.Stopped) > 0
	case "unreachable", "large_packets_lost":
		out.text += fmt.Sprintf(" with node %d", c.Peer)
		out.real = slices.Contains(f.Links, Link{c.Node, c.Peer}) || slices.Contains(f.Links, Link{c.Peer, c.Node})
		out.plausible = c.Kind == "unreachable" && (slices.Contains(f.Stopped, c.Node) || slices.Contains(f.Stopped, c.Peer))
	case "probation": // it follows a fault that has ended
		out.plausible = true
	default:
		out.real = f.hasKind(c.Kind)
	}
	return out
}

func (f *Faults) hasBadLink(n core.NodeID) bool { return f.badLinks(n) > 0 }

// badLinks returns the number of peers to which a node has a faulty link.
func (f *Faults) badLinks(n core.NodeID) int {
	ends := map[core.NodeID]bool{}
	for _, l := range f.Links {
		if l[0] == n || l[1] == n {
			ends[l[0]], ends[l[1]] = true, true
		}
	}
	delete(ends, n)
	return len(ends)
}

func (f *Faults) hasKind(kind string) bool {
	return slices.ContainsFunc(f.Kinds, func(prefix string) bool { return strings.HasPrefix(kind, prefix) })
}

// metadataStopped reports whether a report says that its metadata is out of date or cannot change.
func metadataStopped(h *health.Report) bool {
	return h.Old || slices.ContainsFunc(h.Reasons, func(r health.Reason) bool { return r.Kind == "metadata_stalled" || r.Kind == "no_leader" })
}
