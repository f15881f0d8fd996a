package health

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/util/english"
)

// slowness describes the effect of a slow node's fault.
func slowness(h *core.Health) string {
	text := "writes take " + latency(duration(max(h.Pace.Time, h.Stats.Latency)))
	if h.SlowBy(core.NetworkResource) && slices.ContainsFunc(h.Pace.Links, func(l core.LinkPace) bool { return l.Lossy }) {
		text += ", packets are lost"
	}
	return text
}

// limitWarnings reports the nodes on which writes are late because of the load, or as late as on the other nodes.
func limitWarnings(nodes []core.NodeInfo) (all []Warning) {
	for _, limit := range []struct {
		resource     core.Resource
		name, remedy string
	}{
		{core.DiskResource, "disk", "use faster disks"},
		{core.NetworkResource, "network", "use a faster network"},
		{core.CPUResource, "CPU", "add CPU cores"},
	} {
		var limited []core.NodeID
		var longest core.Time
		for i := range nodes {
			if n, p := &nodes[i], &nodes[i].Health.Pace; n.Alive && !p.Slow && p.Bottleneck == limit.resource {
				limited, longest = append(limited, n.Node), max(longest, p.Time)
			}
		}
		if len(limited) > 0 {
			all = append(all, Warning{Kind: "at_limit", Count: len(limited), Text: fmt.Sprintf("the %s is at its limit on %s, "+
				"where writes take up to %s; reduce the load, or %s", limit.name, english.Nodes(limited), latency(duration(longest)), limit.remedy)})
		}
	}
	return all
}
