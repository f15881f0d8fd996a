package monitor

import (
	"fmt"
	"slices"

	"trine/internal/front/interop"
	"trine/internal/util/english"
)

// Outages returns the first lookMax of the viewer's queues and topics that are unavailable or reject new messages.
func Outages(all []*Object, v *Viewer) []Look {
	var found []Look
	for _, o := range all {
		if len(found) == lookMax {
			break
		}
		if o.Promise.State == down && !o.Internal && v.Sees(o.Protocol, o.VHost, o.Name) {
			found = append(found, Look{Kind: o.Kind, Protocol: o.Protocol, VHost: o.VHost, Name: o.Name, Why: o.outage(), Waiting: o.Waiting})
		}
	}
	return found
}

// outage explains why all or a part of o is unavailable or read-only. It returns "" if o is available.
func (o *Object) outage() string {
	p, text := &o.Promise, ""
	switch {
	case p.UnreachableLeader != 0:
		return fmt.Sprintf("Unavailable through this node. The leader, node %d, is running and reachable from other nodes.", p.UnreachableLeader)
	case p.State != down:
		return ""
	case p.Affected > 0:
		verb, state := "are", "unavailable"
		if p.Affected == 1 {
			verb = "is"
		}
		if p.ReadOnly {
			state = "read-only"
		}
		text = fmt.Sprintf("%d of %d %ss %s %s.", p.Affected, p.Partitions, interop.Find(o.Protocol).Part, verb, state)
	case p.ReadOnly:
		text = "Consumers still receive messages, but new messages are rejected."
	case len(p.WaitsFor) == 0:
		return "Currently unavailable."
	default:
		text = "Unavailable."
	}
	if len(p.WaitsFor) > 0 {
		text += " Waiting for " + english.Nodes(p.WaitsFor) + "."
	}
	return text
}

// add merges the promise of one more partition into p, which describes the partitions that are in the worst state.
// Affected must be 0 before the first call.
func (p *Promise) add(part Promise) {
	losesNothing := part.LosesNothing && (p.Affected == 0 || p.LosesNothing)
	switch {
	case p.Affected == 0 || worse(&part, p):
		part.Text, part.Affected = p.Text, 1
		*p = part
	case p.State == down && part.rank() == p.rank():
		p.Affected++
		p.WaitsFor = slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.WaitsFor, part.WaitsFor))))
	}
	p.LosesNothing = losesNothing
}

// finish is called after add was called for all partitions. It keeps the counts only if some, but not all, are down.
func (p *Promise) finish(partitions int) {
	if p.Partitions = partitions; p.State != down || p.Affected == partitions {
		p.Affected, p.Partitions = 0, 0
	}
}
