package standby

import (
	"strings"

	"trine/internal/core"
)

// classOf returns how a link treats a local stream.
func classOf(rules Rules, s *core.Stream) Class {
	if s == nil || s.ID == core.CatalogStream || s.Owner != (core.Owner{}) || strings.HasPrefix(s.Name, LostPrefix) {
		return NotCopied
	}
	return rules.Class(s.Name)
}

// copiesKey reports whether a link copies the document with this key, unless it has an owner.
func copiesKey(rules Rules, key string) bool {
	return !strings.HasPrefix(key, "cluster/") && rules.Stage(key) >= 0
}

// selectedStreams returns the local streams that the link covers, in the order of their names.
func (w *Worker) selectedStreams() (selected []*core.Stream) {
	for _, s := range w.env.List("") {
		if classOf(w.rules, s) != NotCopied {
			selected = append(selected, s)
		}
	}
	return selected
}

// selectedDocuments returns the local documents that the link covers, in the order of their keys.
func (w *Worker) selectedDocuments() (selected []core.Document) {
	for _, d := range w.env.Documents("") {
		if d.Owner == (core.Owner{}) && copiesKey(w.rules, d.Key) {
			selected = append(selected, d)
		}
	}
	return selected
}

// originOf returns the number that identifies a local stream in both clusters.
func (w *Worker) originOf(s *core.Stream) uint64 {
	if s.Origin != 0 {
		return s.Origin
	}
	const odd = 0x9e3779b97f4a7c15 // multiplication by an odd number maps different IDs to different results
	return max(w.cluster+uint64(s.ID)*odd, 1)
}

// clusterSize limits the replication policies that a cluster can satisfy.
type clusterSize struct{ nodes, zones int }

func sizeOf(nodes []core.NodeInfo) (size clusterSize) {
	zones := map[string]bool{}
	for _, n := range nodes {
		if !n.Witness && !n.Removed {
			size.nodes++
			zones[n.Rack] = true
		}
	}
	size.zones = len(zones)
	return size
}

// fit lowers the minimums of a policy to what the cluster can provide.
func (c clusterSize) fit(p core.Policy) core.Policy {
	p.MinInSync = min(p.MinInSync, max(c.nodes, 1))
	return p.WithMinZones(min(p.MinZones, c.zones))
}
