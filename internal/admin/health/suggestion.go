package health

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/front/replicas"
)

// suggestReplicas returns Report.Suggestion.
func (c *Checker) suggestReplicas(nodes []core.NodeInfo, streams []*core.Stream) string {
	cluster := c.core.Cluster()
	setting, _ := replicas.Get(cluster)
	if setting > 1 || c.subjects == nil || !toleratesFailure(nodes) ||
		!c.subjects.WouldReplicate(streams) {
		return ""
	}
	return fmt.Sprintf("To replicate all durable queues and topics by default, run trine cluster replicas %d.", replicas.Recommended)
}
