package topology

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/replicas"
)

// majority returns the policy of a quorum queue or stream that asks for n replicas. It gets at least one
// for each required zone, so that a client's arguments cannot undercut the policy.
func (e *Effective) majority(n int) core.Policy {
	return core.Majority(min(max(n, 1, e.TrineMinZones), copiesMax)).WithMinZones(e.TrineMinZones)
}

// minZonesProblem returns why the queues that p matches could not meet its trine-min-zones, or "".
func (p *Policy) minZonesProblem(cluster front.Cluster) string {
	d, nodes := &p.Definition, cluster.Nodes()
	want := d.TrineMinZones
	if want < 2 {
		return ""
	}
	if err := core.LayoutOf(nodes).CheckMinZones(want); err != nil {
		return err.Detail
	}
	switch {
	case p.ApplyTo == "exchanges":
		return "not applicable to exchanges"
	case d.TrineCopies > 0 && d.TrineCopies < want:
		return fmt.Sprintf("%d zones require at least %[1]d replicas, but trine-copies is %d", want, d.TrineCopies)
	case p.ApplyTo == "streams" || d.TrineKind == Quorum || p.ApplyTo == "quorum_queues" && d.TrineKind != Classic:
		return ""
	}
	byDefault, _ := replicas.Get(cluster)
	classic, at := (&Effective{PolicyDefinition: *d, replicas: byDefault}).Copies(Label{Kind: Classic, Durable: true})
	if classic.Copies < want {
		return fmt.Sprintf("%d zones require at least %[1]d replicas, but classic queues would have %d; "+
			"set ha-mode, or apply the policy to quorum_queues or streams", want, classic.Copies)
	}
	named := core.LayoutOf(slices.DeleteFunc(slices.Clone(nodes), func(n core.NodeInfo) bool { return !slices.Contains(at, n.Node) }))
	if len(at) > 1 && named.Zones() < want {
		return fmt.Sprintf("%d zones are required, but the nodes in ha-params span only %d zone(s)", want, named.Zones())
	}
	return ""
}
