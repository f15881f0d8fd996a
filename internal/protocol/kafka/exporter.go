package kafka

import (
	"context"
	"net/url"
	"strconv"

	"trine/internal/core"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/service/monitor"
	"trine/internal/util/prom"
)

// Exporter shows topics and groups under the names that kafka_exporter has for them. As that does, each
// node shows the whole cluster: boards made for it look at one target.
func (f *Front) Exporter(cluster func() (*monitor.Survey, error)) prom.Source {
	return func(ctx context.Context, _ url.Values, p *prom.Page) error {
		s, err := cluster()
		if err != nil {
			return err
		}
		ends, err := s.Ends(ctx)
		if err != nil {
			return err
		}
		groups, _ := s.GroupsInTime(ctx) // without them there is the rest
		ns := f.exportBrokers(p)
		f.exportTopics(p, ns, ends)
		exportGroups(p, groups)
		return nil
	}
}

// exportBrokers adds the nodes that speak this protocol and live, and gives them.
func (f *Front) exportBrokers(p *prom.Page) (ns []node) {
	var told []string
	for _, n := range f.core.Cluster().Nodes() {
		address := ""
		for listener, at := range n.Addresses {
			if isKafkaListener(listener) && (address == "" || listener == Name) {
				address = at
			}
		}
		if address == "" || !n.Reachable() {
			continue
		}
		ns = append(ns, node{id: n.Node, self: n.Self, leads: n.Leads, alone: n.Self && n.Doubted})
		told = append(told, prom.Labels("id", strconv.Itoa(int(n.Node)), "address", address))
	}
	p.One("kafka_brokers", prom.Gauge, "Number of live brokers.", float64(len(ns)))
	p.Family("kafka_broker_info", prom.Gauge, "Information about each live broker; always 1.")
	for _, labels := range told {
		p.Add(labels, 1)
	}
	return ns
}

// exported is one partition with what is shown of it.
type exported struct {
	labels      string
	start, end  core.Offset
	known       bool // where it starts and ends
	leader      int32
	copies, isr int
	preferred   bool
}

// ofPartition are the metrics of a partition.
var ofPartition = []struct {
	name, help string
	value      func(*exported) (v float64, known bool)
}{
	{"current_offset", "Log end offset of the partition.", func(e *exported) (float64, bool) { return float64(e.end), e.known }},
	{"oldest_offset", "Log start offset of the partition.", func(e *exported) (float64, bool) { return float64(e.start), e.known }},
	{"leader", "Broker ID of the partition leader, or -1 if there is none.", func(e *exported) (float64, bool) { return float64(e.leader), true }},
	{"replicas", "Number of replicas of the partition.", func(e *exported) (float64, bool) { return float64(e.copies), true }},
	{"in_sync_replica", "Number of in-sync replicas of the partition.", func(e *exported) (float64, bool) { return float64(e.isr), true }},
	{"leader_is_preferred", "1 if the preferred replica is the leader, otherwise 0.", func(e *exported) (float64, bool) { return whether(e.preferred), true }},
	{"under_replicated_partition", "1 if the partition is under-replicated, otherwise 0.",
		func(e *exported) (float64, bool) { return whether(e.isr < e.copies), true }},
}

func whether(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

func (f *Front) exportTopics(p *prom.Page, ns []node, ends func(core.StreamID) (start, end core.Offset, known bool)) {
	var all []exported
	p.Family("kafka_topic_partitions", prom.Gauge, "Number of partitions of the topic.")
	for _, t := range f.topics.all() {
		topic := prom.Labels("topic", t.name)
		p.Add(topic, float64(len(t.parts)))
		for _, part := range t.parts {
			s := part.stream.Load()
			if s == nil {
				continue
			}
			m := partitionMetadata(part, ns)
			e := exported{labels: topic + `,partition="` + strconv.Itoa(int(part.index)) + `"`, leader: m.Leader,
				copies: len(m.Replicas), isr: len(m.ISR), preferred: len(m.Replicas) > 0 && m.Replicas[0] == m.Leader}
			e.start, e.end, e.known = ends(s.ID)
			all = append(all, e)
		}
	}
	for _, m := range ofPartition {
		p.Family("kafka_topic_partition_"+m.name, prom.Gauge, m.help)
		for i := range all {
			if v, known := m.value(&all[i]); known {
				p.Add(all[i].labels, v)
			}
		}
	}
}

func exportGroups(p *prom.Page, all []monitor.Group) {
	type read struct {
		labels      string
		offset, lag float64
		known       bool // the lag
	}
	var parts, topics []read
	p.Family("kafka_consumergroup_members", prom.Gauge, "Number of members of the consumer group.")
	for i := range all {
		g := &all[i]
		if g.Protocol != interop.Name {
			continue
		}
		group := prom.Labels("consumergroup", g.Name)
		p.Add(group, float64(g.MemberCount))
		sums := map[string]int{} // by topic: which of topics
		for _, at := range g.Partitions {
			if at.Offset == nil || *at.Offset < 0 {
				continue
			}
			one := read{labels: group + "," + prom.Labels("topic", at.Topic), offset: float64(*at.Offset), known: at.Lag != nil}
			if one.known {
				one.lag = float64(*at.Lag)
			}
			if k, has := sums[at.Topic]; has {
				sum := &topics[k]
				sum.offset, sum.lag, sum.known = sum.offset+one.offset, sum.lag+one.lag, sum.known && one.known
			} else {
				sums[at.Topic] = len(topics)
				topics = append(topics, one)
			}
			one.labels += `,partition="` + strconv.Itoa(at.Partition) + `"`
			parts = append(parts, one)
		}
	}
	for _, of := range []struct {
		rows      []read
		end, help string
	}{{parts, "", "per partition"}, {topics, "_sum", "summed over all partitions of the topic"}} {
		p.Family("kafka_consumergroup_current_offset"+of.end, prom.Gauge, "Committed offset of the consumer group, "+of.help+".")
		for i := range of.rows {
			p.Add(of.rows[i].labels, of.rows[i].offset)
		}
		p.Family("kafka_consumergroup_lag"+of.end, prom.Gauge, "Lag of the consumer group in messages, "+of.help+".")
		for i := range of.rows {
			if of.rows[i].known {
				p.Add(of.rows[i].labels, of.rows[i].lag)
			}
		}
	}
}
