package metrics

import (
	"context"
	"net/url"

	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/counters"
	"trine/internal/util/prom"
	"trine/internal/util/uptime"
)

// identity says whose metrics a page has: boards join all others with it.
func (m *Metrics) identity(p *prom.Page, endpoint string) {
	v := m.f.Version()
	p.Family("rabbitmq_identity_info", prom.Untyped, "Node and cluster identity.")
	p.Add(prom.Labels("rabbitmq_node", topology.NodeName(m.f.Core().Self().Node), "rabbitmq_cluster", m.f.ClusterName(),
		"rabbitmq_cluster_permanent_id", "rabbitmq-cluster-id-"+m.o.Cluster(), "rabbitmq_endpoint", endpoint), 1)
	p.Family("rabbitmq_build_info", prom.Untyped, "Compatible RabbitMQ version and Trine version.")
	p.Add(prom.Labels("rabbitmq_version", v, "prometheus_plugin_version", v, "prometheus_client_version", v,
		"erlang_version", "none", "product_name", "Trine", "product_version", m.o.Release), 1)
}

// node adds what there is once on a node.
func (m *Metrics) node(p *prom.Page, prefix string) {
	m.churn(p, prefix)
	m.process(p, prefix)
	if dropped, enabled := m.f.DroppedEvents(); enabled {
		p.One(prefix+"event_exchange_dropped_total", prom.Counter, "Events that did not reach a queue bound to amq.rabbitmq.event.", float64(dropped))
	}
	connections, channels, consumers := m.f.Sizes()
	for _, one := range []struct {
		name, help string
		v          int
	}{{"connections", "Open connections.", connections}, {"channels", "Open channels.", channels},
		{"consumers", "Connected consumers.", consumers}, {"queues", "Queues whose leader is on this node.", m.leads()}} {
		p.One(prefix+one.name, prom.Gauge, one.help, float64(one.v))
	}
	short, cramped := m.o.Short != nil && m.o.Short(), false
	for _, n := range m.f.Core().Cluster().Nodes() {
		cramped = cramped || n.Self && n.Cramped
	}
	for _, one := range []struct {
		name, help string
		is         bool
	}{{"free_disk_space_watermark", "1 if the low disk space alarm is in effect, otherwise 0.", cramped},
		{"memory_used_watermark", "1 if the memory alarm is in effect and some clients are blocked, otherwise 0.", short},
		{"file_descriptor_limit", "Always 0, because new connections are refused before file descriptors run out.", false}} {
		v := 0.0
		if one.is {
			v = 1
		}
		p.One(prefix+"alarms_"+one.name, prom.Gauge, one.help, v)
	}
}

// leads counts the queues that this node leads. Those that nobody leads are the catalog's leader's.
func (m *Metrics) leads() (n int) {
	self, catalog := m.f.Core().Self().Node, false
	for _, i := range m.f.Core().Cluster().Nodes() {
		catalog = catalog || i.Self && i.Leads
	}
	for _, q := range m.f.View().Snapshot() {
		if !q.Reply && (q.Stream.Leader == self || q.Stream.Leader == 0 && catalog) {
			n++
		}
	}
	return n
}

// churn adds how often something came and went.
func (m *Metrics) churn(p *prom.Page, prefix string) {
	c := m.f.Churn()
	for _, one := range []struct {
		name, help string
		n          uint64
	}{{"connections_opened_total", "Connections opened.", c.ConnectionsOpened.Load()},
		{"connections_closed_total", "Connections closed.", c.ConnectionsClosed.Load()},
		{"channels_opened_total", "Channels opened.", c.ChannelsOpened.Load()},
		{"channels_closed_total", "Channels closed.", c.ChannelsClosed.Load()},
		{"queues_declared_total", "Queue declarations, including those of existing queues.", c.QueuesDeclared.Load()},
		{"queues_created_total", "Queues created.", c.QueuesCreated.Load()},
		{"queues_deleted_total", "Queues deleted.", c.QueuesDeleted.Load()}} {
		p.One(prefix+one.name, prom.Counter, one.help, float64(one.n))
	}
}

// process adds what the machine says of the node.
func (m *Metrics) process(p *prom.Page, prefix string) {
	most, open := prom.Descriptors()
	for _, one := range []struct {
		name, help string
		n          uint64
	}{{"process_open_fds", "Open file descriptors.", open},
		{"process_max_fds", "Maximum number of open file descriptors.", most},
		{"process_resident_memory_bytes", "Resident memory in bytes, without mapped files.", prom.Resident()},
		{"resident_memory_limit_bytes", "Memory limit of the process in bytes.", prom.MemoryLimit()}} {
		p.One(prefix+one.name, prom.Gauge, one.help, float64(one.n))
	}
	if m.o.Disk != nil {
		free, least := m.o.Disk()
		p.One(prefix+"disk_space_available_bytes", prom.Gauge, "Free disk space for the data directory in bytes.", float64(free))
		p.One(prefix+"disk_space_available_limit_bytes", prom.Gauge,
			"Free disk space in bytes below which unreplicated queues stop accepting messages.", float64(least))
	}
	p.One(prefix+"erlang_uptime_seconds", prom.Gauge, "Node uptime in seconds.", uptime.Since(m.since).Seconds())
}

// latency adds how long publishers lately waited for what they sent to be safe, on average.
func (m *Metrics) latency(p *prom.Page, prefix string) {
	v := m.o.Traffic.CommitLatency()
	for _, name := range []string{"raft_commit_latency_seconds", "raft_entry_commit_latency_seconds"} {
		p.One(prefix+name, prom.Gauge, "Average time to commit a published message in seconds, across all queues.", v)
	}
}

// sizes adds how large messages were.
func (m *Metrics) sizes(p *prom.Page) {
	p.Family("rabbitmq_message_size_bytes", prom.Histogram, "Body size of published messages in bytes.")
	for _, protocol := range []model.Protocol{model.AMQP091, model.AMQP10} {
		s := m.f.Counters(protocol).Sizes
		p.Buckets(protocolLabel(protocol), counters.SizeBounds[:], s.Counts[:], float64(s.Bytes))
	}
}

// Memory adds where the memory is, as far as this runtime knows it.
func (m *Metrics) Memory(_ context.Context, _ url.Values, p *prom.Page) error {
	m.identity(p, "memory-breakdown")
	for _, one := range []struct{ name, help, of string }{
		{"binary_heap", "Heap memory used by objects, including those not yet garbage collected.", "/memory/classes/heap/objects:bytes"},
		{"runtime_allocated_unused", "Free heap memory retained by the Go runtime.", "/memory/classes/heap/free:bytes"},
		{"runtime_reserved_unallocated", "Heap memory returned to the operating system.", "/memory/classes/heap/released:bytes"},
		{"other_erlang_process", "Memory used by goroutine stacks.", "/memory/classes/heap/stacks:bytes"},
		{"other_system", "Memory used by Go runtime metadata.", "/memory/classes/metadata/other:bytes"},
	} {
		p.One("rabbitmq_memory_"+one.name+"_bytes", prom.Gauge, one.help, float64(prom.Runtime(one.of)))
	}
	return nil
}
