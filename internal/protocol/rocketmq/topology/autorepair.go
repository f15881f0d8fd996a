package topology

import (
	"encoding/json"
	"slices"
	"strings"

	"trine/internal/core"
)

// Replaceable reports whether automatic repair may replace a queue's replica on a node. It may in a group that elects
// its master among at least three replicas, unless the group's configuration lists the node. The nodes of other groups
// are fixed, as those of a master and its slave are in RocketMQ.
func Replaceable(s *core.Stream, node core.NodeID, document func(key string) (core.Document, bool)) bool {
	parts := strings.Split(s.Name, "/") // see streamName
	if len(parts) != 4 || s.Policy.Election == core.ElectNone || s.Policy.Copies < 3 {
		return false
	}
	var conf GroupConf
	d, configured := document(groupPrefix + parts[2])
	return !configured || json.Unmarshal(d.Value, &conf) == nil && !slices.Contains(conf.Nodes, node)
}
