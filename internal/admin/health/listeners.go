package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// listenerWarnings names the running nodes that lack a listener that others have. That is no reason for another verdict,
// because it is a normal state while the nodes are restarted with new settings.
func listenerWarnings(nodes []core.NodeInfo) (all []Warning) {
	serving := slices.DeleteFunc(slices.Clone(nodes), func(n core.NodeInfo) bool { return n.Witness || !n.Reachable() })
	listeners := map[string]bool{}
	for i := range serving {
		for name := range serving[i].Addresses {
			listeners[name] = true
		}
	}
	delete(listeners, front.LoadBalancerKey)
	for i := range serving {
		missing := slices.DeleteFunc(slices.Sorted(maps.Keys(listeners)), func(name string) bool {
			_, has := serving[i].Addresses[name]
			return has
		})
		if len(missing) == 0 {
			continue
		}
		effect := "their clients cannot use this node"
		if slices.ContainsFunc(missing, func(name string) bool { return strings.HasPrefix(name, "kafka") }) {
			effect += ", and Kafka clients find no leader for its partitions"
		}
		all = append(all, Warning{Kind: "listeners_differ", Count: len(missing), Text: fmt.Sprintf(
			"node %d lacks listeners that other nodes have (%s), so %s; give all nodes the same settings",
			serving[i].Node, strings.Join(missing, ", "), effect)})
	}
	return all
}
