package metrics

import "trine/internal/util/prom"

// Health is the state of the cluster as one node sees it. The zero value describes a node that is not running.
type Health struct {
	Serving, Nodes, NodesAlive                      int
	Streams, Led, WithoutLeader, BelowMinimum       int
	Down, AtRisk, Unknown, InOneZone, CopiesMissing int

	ByState          []Sample // labels: protocol, state
	Conditions       []Sample // condition, node_id
	Unreachable      []Sample // node_id, peer_id
	LargePacketsLost []Sample // node_id, peer_id
	ZoneStreams      []Sample // rack
	ZoneMetadata     []Sample // rack
	AuthBackends     []Sample // backend
	AuthGroups       []Sample // backend

	ClockOffsets []Sample // node_id
	TimeInDoubt  int

	Repairs Repairs

	Verdict      int      // 0 is OK, 1 degraded and 2 critical
	Findings     []Sample // kind, type
	Certificates []Sample // use
	LastBackup   int      // in Unix seconds
}

// Sample is one series of a gauge. Labels is a result of prom.Labels.
type Sample struct {
	Labels string
	Value  int
}

// AddTo adds the metrics to a page.
func (h *Health) AddTo(p *prom.Page) {
	gauges := func(name, help string, samples ...Sample) {
		if len(samples) > 0 {
			p.Family(name, prom.Gauge, help)
		}
		for _, s := range samples {
			p.Add(s.Labels, float64(s.Value))
		}
	}
	gauge := func(name, help string, v int) { gauges(name, help, Sample{Value: v}) }
	gauge("trine_node_serving", "Whether this node is serving clients and can reach a quorum (1) or not (0).", h.Serving)
	if h.Nodes == 0 {
		return
	}
	gauge("trine_nodes", "Number of nodes in the cluster.", h.Nodes)
	gauge("trine_nodes_alive", "Number of nodes that are alive and reachable from this node.", h.NodesAlive)
	gauge("trine_streams", "Number of queues and partitions in the cluster.", h.Streams)
	gauge("trine_streams_led", "Number of queues and partitions led by this node.", h.Led)
	gauge("trine_streams_without_leader", "Number of queues and partitions without a known leader.", h.WithoutLeader)
	gauge("trine_streams_below_minimum", "Number of queues and partitions with fewer in-sync replicas than their minimum.", h.BelowMinimum)
	gauge("trine_streams_down", "Number of queues and partitions that are unavailable or read-only.", h.Down)
	gauge("trine_streams_at_risk",
		"Number of available queues and partitions that are configured to tolerate a node failure but currently cannot.", h.AtRisk)
	gauge("trine_streams_risk_unknown", "Number of available queues and partitions whose leaders did not report replica status.", h.Unknown)
	gauge("trine_streams_in_one_zone", "Number of queues and partitions with replicas in several zones but in-sync replicas in only one.", h.InOneZone)
	gauge("trine_copies_missing", "Number of replicas that are offline, lagging or not yet created.", h.CopiesMissing)
	gauges("trine_streams_by_state", "Number of queues and partitions by protocol and state (ok, at_risk, down or unknown).", h.ByState...)
	gauges("trine_node_condition", "Whether a running node reports the condition (1) or not (0), as seen by this node.", h.Conditions...)
	gauges("trine_node_unreachable", "Whether a running node is unable to reach a running peer (1) or not (0).", h.Unreachable...)
	gauges("trine_node_large_packets_lost", "Set to 1 while the link between two nodes is down because it loses large packets.",
		h.LargePacketsLost...)
	gauges("trine_node_clock_offset_seconds", "Whole seconds by which the system clock of a node is ahead of the cluster time.", h.ClockOffsets...)
	gauge("trine_cluster_time_in_doubt", "Whether this node postpones retention by age because the time is in doubt (1) or not (0).", h.TimeInDoubt)
	gauges("trine_zone_streams_at_risk", "Number of queues and partitions with automatic failover that would become unavailable "+
		"or lose messages if the zone failed.", h.ZoneStreams...)
	gauges("trine_zone_metadata_at_risk", "Whether the cluster metadata would lose quorum if the zone failed (1) or not (0).", h.ZoneMetadata...)
	gauges("trine_auth_backend_available", "Whether this node can use the authentication backend (1) or not (0).", h.AuthBackends...)
	gauges("trine_auth_groups_missing", "Number of groups with deny rules that the authentication backend cannot find.", h.AuthGroups...)
	gauge("trine_status", "The verdict of trine status on this node: 0 is OK, 1 is degraded, and 2 is critical.", h.Verdict)
	gauges("trine_status_findings", "Number of objects to which a reason or warning of trine status applies.", h.Findings...)
	gauges("trine_certificate_expiry_timestamp_seconds", "Time at which a certificate or CA of this node expires.", h.Certificates...)
	gauge("trine_last_backup_timestamp_seconds", "Start of the last complete backup, or 0 if none was recorded.", h.LastBackup)
	h.Repairs.addTo(p)
}
