package metrics

import (
	"context"
	"net/url"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/socket"
	"trine/internal/service/counters"
	"trine/internal/service/monitor"
	"trine/internal/service/tier"
	"trine/internal/util/background"
	"trine/internal/util/memory"
	"trine/internal/util/panics"
	"trine/internal/util/prom"
)

// Options are where a node's figures are. All must be set.
type Options struct {
	Release string
	Cluster func() string // its name
	Rack    string
	Disk    func() (free, least int64) // bytes where the data is
	Led     *monitor.Led
	Survey  func() (*monitor.Survey, error)
	Traffic *counters.Tally
	Budget  *socket.Budget
	Events  *events.Events
	Roster  *socket.Roster
	Tier    func() tier.Status
}

// Metrics are one node's.
type Metrics struct {
	core front.Core
	o    Options
}

// New does not contact other nodes; they are queried when metrics are requested.
func New(c front.Core, o Options) *Metrics { return &Metrics{c, o} }

// perProtocol adds a family with one sample for each protocol.
func perProtocol(p *prom.Page, name string, t prom.Type, help string, value func(interop.Protocol) uint64) {
	p.Family(name, t, help)
	for _, i := range interop.All() {
		p.Add(protocolLabel(i.Protocol), float64(value(i.Protocol)))
	}
}

func protocolLabel(p interop.Protocol) string { return prom.Labels("protocol", string(p)) }

// Node adds what there is once on a node, and sums over what it leads.
func (m *Metrics) Node(ctx context.Context, _ url.Values, p *prom.Page) error {
	m.identity(p)
	m.clients(p)
	m.traffic(p)
	m.machine(p)
	m.losses(p)
	led, err := m.o.Led.Get(ctx)
	if addTier(p, m.o.Tier(), led); err != nil {
		return nil // what came before it is true
	}
	m.backlog(ctx, p, led)
	return nil
}

func (m *Metrics) identity(p *prom.Page) {
	p.Family("trine_node_info", prom.Gauge, "Node and cluster identity, as labels. The value is always 1.")
	p.Add(prom.Labels("node", strconv.Itoa(int(m.core.Self().Node)), "cluster", m.o.Cluster(), "version", m.o.Release,
		"rack", m.o.Rack), 1)
}

// clients adds connections, and what clients were refused.
func (m *Metrics) clients(p *prom.Page) {
	conns, refused := m.o.Roster.Count(), m.o.Events.Refusals()
	perProtocol(p, "trine_connections", prom.Gauge,
		"Number of open client connections. The protocol amqp includes MQTT, STOMP and RabbitMQ's stream protocol.",
		func(of interop.Protocol) uint64 { return uint64(conns[string(of)].Open) })
	perProtocol(p, "trine_connections_opened_total", prom.Counter, "Total number of client connections opened.",
		func(of interop.Protocol) uint64 { return conns[string(of)].Opened })
	perProtocol(p, "trine_refusals_total", prom.Counter, "Total number of rejected client logins, connections and requests.",
		func(of interop.Protocol) uint64 { return refused[string(of)] })
	p.Add(`protocol="http"`, float64(refused["http"]))
	p.Family("trine_handler_panics_total", prom.Counter, "Total number of panics that the node survived while it served a request.")
	p.Add("", float64(panics.Count()))
}

// traffic adds what came and went, and how long it took.
func (m *Metrics) traffic(p *prom.Page) {
	totals := map[interop.Protocol]counters.Traffic{}
	for _, i := range interop.All() {
		totals[i.Protocol] = m.o.Traffic.For(i.Protocol).Total()
	}
	perProtocol(p, "trine_messages_in_total", prom.Counter, "Total number of messages published, counted once per destination queue or topic.",
		func(of interop.Protocol) uint64 { return totals[of].In.Messages })
	perProtocol(p, "trine_bytes_in_total", prom.Counter, "Total size of published messages in bytes.",
		func(of interop.Protocol) uint64 { return totals[of].In.Bytes })
	perProtocol(p, "trine_messages_out_total", prom.Counter, "Total number of messages delivered, including redeliveries.",
		func(of interop.Protocol) uint64 { return totals[of].Out.Messages })
	perProtocol(p, "trine_bytes_out_total", prom.Counter, "Total size of delivered messages in bytes.",
		func(of interop.Protocol) uint64 { return totals[of].Out.Bytes })
	p.Family("trine_message_bytes", prom.Histogram, "Size of published messages in bytes. Each message in a batch is recorded with the batch's average message size.")
	for _, i := range interop.All() {
		s := m.o.Traffic.For(i.Protocol).Sizes()
		p.Buckets(protocolLabel(i.Protocol), counters.SizeBounds[:], s.Counts[:], float64(s.Bytes))
	}
	p.Family("trine_commit_seconds", prom.Histogram, "Time to commit a published message with the durability that its queue or topic requires.")
	for _, i := range interop.All() {
		t := m.o.Traffic.For(i.Protocol).Commits()
		p.Buckets(protocolLabel(i.Protocol), counters.TimeBounds[:], t.Counts[:], t.Seconds)
	}
	m.requests(p)
}

// requests adds the latency and failures of requests, for the protocols that answer each one.
func (m *Metrics) requests(p *prom.Page) {
	protocols := slices.DeleteFunc(slices.Clone(interop.All()), func(i *interop.Idiom) bool { return i.Asynchronous })
	p.Family("trine_request_seconds", prom.Histogram, "Latency of client requests, including time spent waiting. Not reported for AMQP.")
	for _, i := range protocols {
		t, _ := m.o.Traffic.For(i.Protocol).Requests()
		p.Buckets(protocolLabel(i.Protocol), counters.TimeBounds[:], t.Counts[:], t.Seconds)
	}
	p.Family("trine_requests_failed_total", prom.Counter, "Total number of client requests that returned an error. Not reported for AMQP.")
	for _, i := range protocols {
		_, failed := m.o.Traffic.For(i.Protocol).Requests()
		p.Add(protocolLabel(i.Protocol), float64(failed))
	}
}

// machine adds memory and disk.
func (m *Metrics) machine(p *prom.Page) {
	free, least := m.o.Disk()
	for _, one := range []struct {
		name, help string
		v          float64
	}{{"memory_limit_bytes", "Memory limit of the process in bytes.", float64(prom.MemoryLimit())},
		{"memory_used_bytes", "Resident memory of the process in bytes, without mapped files.", float64(prom.Resident())},
		{"budget_limit_bytes", "Memory budget for in-flight requests and responses in bytes.", float64(m.o.Budget.Max())},
		{"budget_used_bytes", "Bytes of the memory budget in use. Clients are throttled above three quarters of the budget.", float64(m.o.Budget.Level())},
		{"disk_free_bytes", "Free disk space for the data directory in bytes.", float64(free)},
		{"disk_reserve_bytes", "Free disk space in bytes below which unreplicated queues and topics reject writes.", float64(least)}} {
		p.One("trine_"+one.name, prom.Gauge, one.help, one.v)
	}
	account := m.o.Budget.Account()
	p.Family("trine_memory_reserved_bytes", prom.Gauge, "Memory that is reserved for each use in bytes.")
	for use := range memory.UseCount {
		p.Add(prom.Labels("use", use.String()), float64(account.Used(use)))
	}
	p.Family("trine_memory_waiting_reservations", prom.Gauge, "Number of reservations that wait for memory.")
	for use := range memory.UseCount {
		p.Add(prom.Labels("use", use.String()), float64(account.Waiting(use)))
	}
}

// backlog adds what waits in what this node leads.
func (m *Metrics) backlog(ctx context.Context, p *prom.Page, led map[core.StreamID]core.Figures) {
	lag := core.Time(0)
	waits := map[interop.Protocol]float64{}
	lent, forwarding := 0.0, 0.0
	for _, f := range led {
		lag, forwarding = max(lag, f.Lag), forwarding+float64(f.Forwarding)
	}
	for _, s := range background.All(m.core.Streams().List("")) {
		if f, is := led[s.ID]; is && f.Queue {
			if of := sharing.ObjectOf(s); of.Kind != "" && of.Kind != "topic" { // else it is what a protocol delays
				waits[of.Protocol] += float64(f.Ready)
				lent += float64(f.Lent)
			}
		}
	}
	p.One("trine_copy_lag_seconds", prom.Gauge, "Maximum replica lag in seconds among the queues and partitions that this node leads and that are receiving writes.",
		float64(lag)/float64(core.Second))
	p.One("trine_unacknowledged_messages", prom.Gauge, "Number of queue messages delivered but not yet acknowledged.", lent)
	p.One("trine_unforwarded_messages", prom.Gauge, "Number of dead letters and due delayed messages that a target has not stored yet.", forwarding)
	groups, known := m.groups(ctx)
	for i := range groups {
		g := &groups[i]
		for k := range g.Partitions {
			if at := &g.Partitions[k]; at.Lag != nil {
				if _, is := led[at.Stream]; is {
					waits[g.Protocol] += float64(*at.Lag)
				}
			}
		}
	}
	p.Family("trine_waiting_messages", prom.Gauge, "Message backlog: ready messages in queues, and the lag of each consumer group in topics.")
	for _, i := range interop.All() {
		if known || i.Single { // the backlog of queues does not depend on groups
			p.Add(protocolLabel(i.Protocol), waits[i.Protocol])
		}
	}
}

// groups returns the cluster's consumer groups, if they can be collected in time.
func (m *Metrics) groups(ctx context.Context) (all []monitor.Group, known bool) {
	s, err := m.o.Survey()
	if err != nil {
		return nil, false
	}
	return s.GroupsInTime(ctx)
}
