package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/util/background"
	"trine/internal/util/english"
)

func (h *Report) lowOnMemory() (nodes []core.NodeID) {
	for i := range h.Nodes {
		if n := &h.Nodes[i]; n.MemoryShort {
			nodes = append(nodes, n.Node.Node)
		}
	}
	return nodes
}

// memoryRemedy names the queues and topics for which nodes are low on memory, and what to do. It returns "" if no node is.
func (h *Report) memoryRemedy(nodes []core.NodeInfo, streams []*core.Stream) string {
	low := h.lowOnMemory()
	if len(low) == 0 {
		return ""
	}
	large := map[core.StreamID]bool{}
	for i := range nodes {
		for _, id := range nodes[i].Health.LargeStates {
			large[id] = large[id] || nodes[i].Reachable()
		}
	}
	queues, topics := map[string]bool{}, map[string]bool{}
	for _, s := range background.All(streams) {
		switch {
		case !large[s.ID]:
		case s.Queue != nil:
			queues[sharing.ObjectOf(s).Name] = true
		default:
			topics[sharing.ObjectOf(s).Name] = true
		}
	}
	remedy := ""
	if len(queues) > 0 {
		remedy += "consume or purge the longest queues (" + firstNames(slices.Sorted(maps.Keys(queues))) + "), or "
	}
	if len(topics) > 0 {
		remedy += "reuse the Kafka producers of " + english.Plural(len(topics), "topic ", "topics ") +
			firstNames(slices.Sorted(maps.Keys(topics))) + ", lower producer.id.expiration.ms, or "
	}
	return remedy + "raise --memory-max on " + english.Nodes(low)
}

// firstNames lists up to three names, and counts the rest.
func firstNames(names []string) string {
	list := strings.Join(names[:min(len(names), 3)], ", ")
	if len(names) > 3 {
		list += fmt.Sprintf(" and %d more", len(names)-3)
	}
	return list
}
