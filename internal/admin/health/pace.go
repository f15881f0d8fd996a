package health

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/util/english"
)

// noticeableDelay is the shortest duration of writes that a cause mentions. A slow node that has given up its roles, or is
// catching up, may have little to wait for.
const noticeableDelay = 50 * core.Millisecond

// slowness returns the effects of a slow node's fault, each preceded by a comma.
func slowness(h *core.Health) (text string) {
	if delay := max(h.Pace.Time, h.Stats.Latency); delay >= noticeableDelay {
		text = ", writes take " + latency(duration(delay))
	}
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
			if n, p := &nodes[i], &nodes[i].Health.Pace; n.Alive && !p.Slow && p.Bottleneck == limit.resource && p.Time >= noticeableDelay {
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
