package catalog

import (
	"strings"

	"trine/internal/core"
)

// spreadVersion is the cluster version from which placement considers a stream's topic. Every node
// computes the placement, so all of them must know the rule.
const spreadVersion = 5

// topicOf returns "NAME/" for a log named "NAME/NUMBER", which is one partition of a topic, and ""
// for every other stream.
func topicOf(d *core.Definition) string {
	topic := strings.TrimRight(d.Name, "0123456789")
	if d.Queue != nil || topic == d.Name || !strings.HasSuffix(topic, "/") {
		return ""
	}
	return topic
}

// spread counts the replicas and the preferred leaders of one topic on each node. The zero value
// stands for a stream without a topic: it has no counts, and add does nothing.
type spread struct{ replicas, leaders map[core.NodeID]int }

// add counts one partition on the nodes at, the preferred leader first, n times.
func (s spread) add(at []core.NodeID, n int) {
	if s.replicas == nil || len(at) == 0 {
		return
	}
	s.leaders[at[0]] += n
	for _, id := range at {
		s.replicas[id] += n
	}
}

// spreads caches the spread of topics during one command or plan.
type spreads map[string]spread

// of returns the spread of the stream's topic.
func (all spreads) of(c *Catalog, d *core.Definition) spread {
	topic := topicOf(d)
	s, known := all[topic]
	if known || topic == "" {
		return s
	}
	s = spread{map[core.NodeID]int{}, map[core.NodeID]int{}}
	c.names.Each(topic, func(_ string, st *stream) {
		if topicOf(&st.Definition) != topic {
			return
		}
		if st.to != nil {
			s.add(st.to, 1)
		} else {
			s.add(nodesOf(st.Members), 1)
		}
	})
	all[topic] = s
	return s
}
