package operator

import (
	"context"
	"net/url"
	"strconv"

	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/metadata"
	"trine/internal/service/monitor"
	"trine/internal/util/prom"
)

// Exporter returns the metrics of topics and groups with the names of kafka_exporter. Each node reports the whole cluster,
// because the dashboards for that program expect one target.
func (m *Monitor) Exporter(survey func() (*monitor.Survey, error)) prom.Source {
	return func(ctx context.Context, _ url.Values, page *prom.Page) error {
		cluster, err := survey()
		if err != nil {
			return err
		}
		offsets, err := cluster.Ends(ctx)
		if err != nil {
			return err
		}
		groups, _ := cluster.GroupsInTime(ctx) // the other metrics are useful without them
		m.exportTopics(page, m.exportBrokers(page), offsets)
		exportGroups(page, groups)
		return nil
	}
}

// exportBrokers adds the reachable nodes that have a Kafka listener, and returns them.
func (m *Monitor) exportBrokers(page *prom.Page) (brokers conn.Brokers) {
	var labels []string
	for _, n := range m.cfg.Node.Cluster().Nodes() {
		address := ""
		for listener, advertised := range n.Addresses {
			if env.IsListener(listener) && (address == "" || listener == env.Listener) {
				address = advertised
			}
		}
		if address != "" && n.Reachable() {
			brokers = append(brokers, conn.Broker{ID: n.Node, LacksLease: n.Self && n.Doubted})
			labels = append(labels, prom.Labels("id", strconv.Itoa(int(n.Node)), "address", address))
		}
	}
	page.One("kafka_brokers", prom.Gauge, "Number of live brokers.", float64(len(brokers)))
	page.Family("kafka_broker_info", prom.Gauge, "Information about each live broker; always 1.")
	for _, l := range labels {
		page.Add(l, 1)
	}
	return brokers
}

// partitionState has the values for a partition's metrics.
type partitionState struct {
	labels           string
	start, end       core.Offset
	hasOffsets       bool
	leader           int32
	replicas, inSync int
	preferred        bool // the first replica is the leader
}

// partitionMetrics are named without their prefix. A value that is not known is omitted.
var partitionMetrics = []struct {
	name, help string
	value      func(*partitionState) (v float64, known bool)
}{
	{"current_offset", "Log end offset of the partition.", func(p *partitionState) (float64, bool) { return float64(p.end), p.hasOffsets }},
	{"oldest_offset", "Log start offset of the partition.", func(p *partitionState) (float64, bool) { return float64(p.start), p.hasOffsets }},
	{"leader", "Broker ID of the partition leader, or -1 if there is none.", func(p *partitionState) (float64, bool) { return float64(p.leader), true }},
	{"replicas", "Number of replicas of the partition.", func(p *partitionState) (float64, bool) { return float64(p.replicas), true }},
	{"in_sync_replica", "Number of in-sync replicas of the partition.", func(p *partitionState) (float64, bool) { return float64(p.inSync), true }},
	{"leader_is_preferred", "1 if the preferred replica is the leader, otherwise 0.",
		func(p *partitionState) (float64, bool) { return oneIf(p.preferred), true }},
	{"under_replicated_partition", "1 if the partition is under-replicated, otherwise 0.",
		func(p *partitionState) (float64, bool) { return oneIf(p.inSync < p.replicas), true }},
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}

func (m *Monitor) exportTopics(page *prom.Page, brokers conn.Brokers, offsets func(core.StreamID) (start, end core.Offset, known bool)) {
	var all []partitionState
	page.Family("kafka_topic_partitions", prom.Gauge, "Number of partitions of the topic.")
	for _, t := range m.cfg.Topics.All() {
		topic := prom.Labels("topic", t.Name)
		page.Add(topic, float64(len(t.Partitions)))
		for _, p := range t.Partitions {
			stream := p.Stream.Load()
			if stream == nil {
				continue
			}
			d := metadata.DescribePartition(p, brokers)
			state := partitionState{labels: topic + `,partition="` + strconv.Itoa(int(p.Index)) + `"`, leader: d.Leader,
				replicas: len(d.Replicas), inSync: len(d.ISR), preferred: len(d.Replicas) > 0 && d.Replicas[0] == d.Leader}
			state.start, state.end, state.hasOffsets = offsets(stream.ID)
			all = append(all, state)
		}
	}
	for _, metric := range partitionMetrics {
		page.Family("kafka_topic_partition_"+metric.name, prom.Gauge, metric.help)
		for i := range all {
			if value, known := metric.value(&all[i]); known {
				page.Add(all[i].labels, value)
			}
		}
	}
}

// groupProgress has the values for a group's metrics in one partition, or their sums for a topic.
type groupProgress struct {
	labels      string
	offset, lag float64
	hasLag      bool
}

func exportGroups(page *prom.Page, groups []monitor.Group) {
	var partitions, sums []groupProgress
	page.Family("kafka_consumergroup_members", prom.Gauge, "Number of members of the consumer group.")
	for i := range groups {
		g := &groups[i]
		if g.Protocol != interop.Name {
			continue
		}
		group := prom.Labels("consumergroup", g.Name)
		page.Add(group, float64(g.MemberCount))
		sumIndexes := map[string]int{} // by topic
		for _, p := range g.Partitions {
			if p.Offset == nil || *p.Offset < 0 {
				continue
			}
			progress := groupProgress{labels: group + "," + prom.Labels("topic", p.Topic), offset: float64(*p.Offset), hasLag: p.Lag != nil}
			if progress.hasLag {
				progress.lag = float64(*p.Lag)
			}
			if index, ok := sumIndexes[p.Topic]; ok {
				sum := &sums[index]
				sum.offset, sum.lag, sum.hasLag = sum.offset+progress.offset, sum.lag+progress.lag, sum.hasLag && progress.hasLag
			} else {
				sumIndexes[p.Topic] = len(sums)
				sums = append(sums, progress)
			}
			progress.labels += `,partition="` + strconv.Itoa(p.Partition) + `"`
			partitions = append(partitions, progress)
		}
	}
	exportProgress(page, partitions, "", "per partition")
	exportProgress(page, sums, "_sum", "summed over all partitions of the topic")
}

func exportProgress(page *prom.Page, rows []groupProgress, suffix, scope string) {
	page.Family("kafka_consumergroup_current_offset"+suffix, prom.Gauge, "Committed offset of the consumer group, "+scope+".")
	for _, row := range rows {
		page.Add(row.labels, row.offset)
	}
	page.Family("kafka_consumergroup_lag"+suffix, prom.Gauge, "Lag of the consumer group in messages, "+scope+".")
	for _, row := range rows {
		if row.hasLag {
			page.Add(row.labels, row.lag)
		}
	}
}
