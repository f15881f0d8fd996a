package metrics

import (
	"context"
	"net/url"
	"time"

	"trine/internal/front/counters"
	"trine/internal/front/prom"
	"trine/internal/protocol/amqp/topology"
)

// identity says whose metrics a page has: boards join all others with it.
func (m *Metrics) identity(p *prom.Page, endpoint string) {
	v := m.f.Version()
	p.Family("rabbitmq_identity_info", prom.Untyped, "The node and its cluster.")
	p.Add(prom.Labels("rabbitmq_node", topology.NodeName(m.f.Core().Self().Node), "rabbitmq_cluster", m.f.ClusterName(),
		"rabbitmq_cluster_permanent_id", "rabbitmq-cluster-id-"+m.o.Cluster(), "rabbitmq_endpoint", endpoint), 1)
	p.Family("rabbitmq_build_info", prom.Untyped, "The version of RabbitMQ whose clients are served, and this program's.")
	p.Add(prom.Labels("rabbitmq_version", v, "prometheus_plugin_version", v, "prometheus_client_version", v,
		"erlang_version", "none", "product_name", "Trine", "product_version", m.o.Release), 1)
}

// node adds what there is once on a node.
func (m *Metrics) node(p *prom.Page, prefix string) {
	m.churn(p, prefix)
	m.process(p, prefix)
	connections, channels, consumers := m.f.Sizes()
	for _, one := range []struct {
		name, help string
		v          int
	}{{"connections", "Open connections.", connections}, {"channels", "Open channels.", channels},
		{"consumers", "Consumers.", consumers}, {"queues", "Queues that this node leads.", m.leads()}} {
		p.One(prefix+one.name, prom.Gauge, one.help, float64(one.v))
	}
	short, cramped := m.o.Short != nil && m.o.Short(), false
	for _, n := range m.f.Core().Cluster().Nodes() {
		cramped = cramped || n.Self && n.Cramped
	}
	for _, one := range []struct {
		name, help string
		is         bool
	}{{"free_disk_space_watermark", "1 while the disk has hardly room.", cramped},
		{"memory_used_watermark", "1 while memory is short and some clients are not read.", short},
		{"file_descriptor_limit", "Always 0: new connections are refused before files run out.", false}} {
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
	m.f.View().Each(func(q *topology.Queue) {
		if !q.Reply && (q.Stream.Leader == self || q.Stream.Leader == 0 && catalog) {
			n++
		}
	})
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
		{"queues_declared_total", "Queues declared, with those that were there.", c.QueuesDeclared.Load()},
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
	}{{"process_open_fds", "Open files and sockets.", open},
		{"process_max_fds", "Files and sockets that may be open.", most},
		{"process_resident_memory_bytes", "Memory in use.", prom.Resident()},
		{"resident_memory_limit_bytes", "Memory that the process keeps below.", prom.MemoryLimit()}} {
		p.One(prefix+one.name, prom.Gauge, one.help, float64(one.n))
	}
	if m.o.Disk != nil {
		free, least := m.o.Disk()
		p.One(prefix+"disk_space_available_bytes", prom.Gauge, "Free bytes where the data is.", float64(free))
		p.One(prefix+"disk_space_available_limit_bytes", prom.Gauge,
			"Free bytes below which streams that no other node has take nothing.", float64(least))
	}
	p.One(prefix+"erlang_uptime_seconds", prom.Gauge, "Since the node started.", time.Since(m.since).Seconds())
}

// The labels of what all clients of this protocol did.
const protocol = `protocol="amqp091"`

var ofKind = [3]string{protocol + `,queue_type="rabbit_classic_queue"`, protocol + `,queue_type="rabbit_quorum_queue"`,
	protocol + `,queue_type="rabbit_stream_queue"`}

// global adds what was counted since the node started.
func (m *Metrics) global(p *prom.Page) {
	const prefix = "rabbitmq_global_"
	_, _, consumers := m.f.Sizes()
	p.Family(prefix+"consumers", prom.Gauge, "Consumers.")
	p.Add(protocol, float64(consumers))
	p.Family(prefix+"publishers", prom.Gauge, "Channels that have published.")
	p.Add(protocol, float64(m.f.Publishers()))
	kinds := m.f.Delivered()
	for _, one := range []struct {
		name, help string
		of         []topology.Count
	}{{"delivered", "Messages delivered, in any way.",
		[]topology.Count{topology.Delivered, topology.DeliveredAll, topology.Got, topology.GotAll}},
		{"delivered_consume_manual_ack", "Messages delivered to consumers that acknowledge.", []topology.Count{topology.Delivered}},
		{"delivered_consume_auto_ack", "Messages delivered to consumers that do not acknowledge.",
			[]topology.Count{topology.DeliveredAll}},
		{"delivered_get_manual_ack", "Messages got one by one, to be acknowledged.", []topology.Count{topology.Got}},
		{"delivered_get_auto_ack", "Messages got one by one, not to be acknowledged.", []topology.Count{topology.GotAll}},
		{"get_empty", "Requests for one message that found none.", []topology.Count{topology.GotNothing}},
		{"redelivered", "Messages delivered that may have been before.", []topology.Count{topology.Again}},
		{"acknowledged", "Messages acknowledged.", []topology.Count{topology.Acked}}} {
		p.Family(prefix+"messages_"+one.name+"_total", prom.Counter, one.help)
		for i := range kinds {
			p.Add(ofKind[i], sum(&kinds[i], one.of))
		}
	}
	all := m.f.Counted()
	routed, sure := m.f.Routed()
	for _, one := range []struct {
		name, help string
		n          uint64
	}{{"received", "Messages published.", all[topology.Published]},
		{"received_confirm", "Messages published that are to be confirmed.", sure},
		{"routed", "Messages put into queues, once for each.", routed},
		{"confirmed", "Messages confirmed.", all[topology.Confirmed]},
		{"unroutable_dropped", "Messages dropped for want of a queue.", all[topology.Dropped]},
		{"unroutable_returned", "Messages given back for want of a queue.", all[topology.Returned]}} {
		p.Family(prefix+"messages_"+one.name+"_total", prom.Counter, one.help)
		p.Add(protocol, float64(one.n))
	}
}

func sum(t *topology.Tallied, of []topology.Count) (n float64) {
	for _, c := range of {
		n += float64(t[c])
	}
	return n
}

// latency adds how long publishers lately waited for what they sent to be safe, on average.
func (m *Metrics) latency(p *prom.Page, prefix string) {
	_, late := m.o.Traffic.Commits(counters.AMQP)
	v := 0.0
	if n := late.Count(); n > 0 {
		v = late.Seconds / float64(n)
	}
	for _, name := range []string{"raft_commit_latency_seconds", "raft_entry_commit_latency_seconds"} {
		p.One(prefix+name, prom.Gauge, "Until what was published is committed: of all queues, on average.", v)
	}
}

// sizes adds how large messages were.
func (m *Metrics) sizes(p *prom.Page) {
	s := m.o.Traffic.Sizes(counters.AMQP)
	p.Family("rabbitmq_message_size_bytes", prom.Histogram, "The bodies of published messages.")
	p.Buckets(protocol, counters.SizeBounds[:], s.Counts[:], float64(s.Bytes))
}

// Memory adds where the memory is, as far as this runtime knows it.
func (m *Metrics) Memory(_ context.Context, _ url.Values, p *prom.Page) error {
	m.identity(p, "memory-breakdown")
	for _, one := range []struct{ name, help, of string }{
		{"binary_heap", "Living and dead objects.", "/memory/classes/heap/objects:bytes"},
		{"runtime_allocated_unused", "Memory that the runtime keeps for new objects.", "/memory/classes/heap/free:bytes"},
		{"runtime_reserved_unallocated", "Memory given back to the system.", "/memory/classes/heap/released:bytes"},
		{"other_erlang_process", "Stacks.", "/memory/classes/heap/stacks:bytes"},
		{"other_system", "The runtime's own.", "/memory/classes/metadata/other:bytes"},
	} {
		p.One("rabbitmq_memory_"+one.name+"_bytes", prom.Gauge, one.help, float64(prom.Runtime(one.of)))
	}
	return nil
}
