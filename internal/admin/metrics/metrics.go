// Package metrics has Trine's own metrics, which are the same for all protocols.
//
//	/metrics           a node, in a few hundred lines, whatever it holds (Node)
//	/metrics/streams   a line for each queue, topic and group (Streams)
//
// What a node's clients did, and what it leads, it alone tells: the nodes' figures add up.
package metrics

import (
	"context"
	"net/url"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/counters"
	"trine/internal/front/interop/registry"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/monitor"
	"trine/internal/front/prom"
)

// Options are where a node's figures are. All must be set.
type Options struct {
	Release string
	Cluster func() string // its name
	Rack    string
	Disk    func() (free, least int64) // bytes where the data is
	Flushes func() (bounds []float64, counts []uint64, seconds float64)
	Led     *monitor.Led
	Survey  func() (*monitor.Survey, error)
	Traffic *counters.Tally
	Budget  *front.Budget
	Events  *front.Events
	Roster  *front.Roster
}

// Metrics are one node's.
type Metrics struct {
	core front.Core
	o    Options
}

// New asks nobody until it is asked.
func New(c front.Core, o Options) *Metrics { return &Metrics{c, o} }

// protocol is one whose clients there are.
type protocol struct {
	id     counters.Protocol
	name   string
	labels string // that name it
}

func protocols() []protocol {
	all := make([]protocol, len(registry.All()))
	for i, p := range registry.All() {
		all[i] = protocol{counters.Protocol(i), string(p.Protocol), prom.Labels("protocol", string(p.Protocol))}
	}
	return all
}

// Node adds what there is once on a node, and sums over what it leads.
func (m *Metrics) Node(ctx context.Context, _ url.Values, p *prom.Page) error {
	m.identity(p)
	m.clients(p)
	m.traffic(p)
	m.machine(p)
	led, err := m.o.Led.Get(ctx)
	if err != nil {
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
	p.Family("trine_connections", prom.Gauge, "Number of open client connections.")
	for _, of := range protocols() {
		p.Add(of.labels, float64(conns[of.name].Open))
	}
	p.Family("trine_connections_opened_total", prom.Counter, "Total number of client connections opened.")
	for _, of := range protocols() {
		p.Add(of.labels, float64(conns[of.name].Opened))
	}
	p.Family("trine_refusals_total", prom.Counter, "Total number of rejected client logins, connections and requests.")
	for _, of := range protocols() {
		p.Add(of.labels, float64(refused[of.name]))
	}
	p.Add(`protocol="http"`, float64(refused["http"]))
}

// traffic adds what came and went, and how long it took.
func (m *Metrics) traffic(p *prom.Page) {
	all := m.o.Traffic.Total()
	for _, one := range []struct {
		name, help string
		of         func(*counters.Traffic) uint64
	}{{"messages_in", "Total number of messages published, counted once per destination queue or topic.",
		func(t *counters.Traffic) uint64 { return t.In.Messages }},
		{"bytes_in", "Total size of published messages in bytes.", func(t *counters.Traffic) uint64 { return t.In.Bytes }},
		{"messages_out", "Total number of messages delivered, including redeliveries.", func(t *counters.Traffic) uint64 { return t.Out.Messages }},
		{"bytes_out", "Total size of delivered messages in bytes.", func(t *counters.Traffic) uint64 { return t.Out.Bytes }}} {
		p.Family("trine_"+one.name+"_total", prom.Counter, one.help)
		for _, of := range protocols() {
			p.Add(of.labels, float64(one.of(&all[of.id])))
		}
	}
	p.Family("trine_message_bytes", prom.Histogram, "Size of published messages in bytes. Messages in a batch count as the batch's average size.")
	for _, of := range protocols() {
		s := m.o.Traffic.Sizes(of.id)
		p.Buckets(of.labels, counters.SizeBounds[:], s.Counts[:], float64(s.Bytes))
	}
	p.Family("trine_commit_seconds", prom.Histogram, "Time to commit a published message with the durability that its queue or topic requires.")
	for _, of := range protocols() {
		t, _ := m.o.Traffic.Commits(of.id)
		p.Buckets(of.labels, counters.TimeBounds[:], t.Counts[:], t.Seconds)
	}
	m.requests(p)
}

// requests adds them by protocol: of single kinds there are hundreds.
func (m *Metrics) requests(p *prom.Page) {
	took, failed := map[counters.Protocol]*counters.Times{}, map[counters.Protocol]uint64{}
	for _, of := range protocols() {
		took[of.id] = &counters.Times{}
	}
	for _, r := range m.o.Traffic.Requests() {
		t := took[r.Protocol]
		for i, n := range r.Took.Counts {
			t.Counts[i] += n
		}
		t.Seconds += r.Took.Seconds
		failed[r.Protocol] += r.Failed
	}
	p.Family("trine_request_seconds", prom.Histogram, "Latency of Kafka and RocketMQ requests, including time spent waiting.")
	for _, of := range protocols() {
		if of.id != counters.AMQP { // most of its methods have no answer
			p.Buckets(of.labels, counters.TimeBounds[:], took[of.id].Counts[:], took[of.id].Seconds)
		}
	}
	p.Family("trine_requests_failed_total", prom.Counter, "Total number of Kafka and RocketMQ requests that returned an error.")
	for _, of := range protocols() {
		if of.id != counters.AMQP {
			p.Add(of.labels, float64(failed[of.id]))
		}
	}
}

// machine adds memory and disk.
func (m *Metrics) machine(p *prom.Page) {
	free, least := m.o.Disk()
	for _, one := range []struct {
		name, help string
		v          float64
	}{{"memory_limit_bytes", "Memory limit of the process in bytes.", float64(prom.MemoryLimit())},
		{"memory_used_bytes", "Resident memory of the process in bytes.", float64(prom.Resident())},
		{"budget_limit_bytes", "Memory budget for in-flight requests and responses in bytes.", float64(m.o.Budget.Max())},
		{"budget_used_bytes", "Bytes of the memory budget in use. Clients are throttled above three quarters of the budget.", float64(m.o.Budget.Used())},
		{"disk_free_bytes", "Free disk space for the data directory in bytes.", float64(free)},
		{"disk_reserve_bytes", "Free disk space in bytes below which unreplicated queues and topics reject writes.", float64(least)}} {
		p.One("trine_"+one.name, prom.Gauge, one.help, one.v)
	}
	bounds, counts, seconds := m.o.Flushes()
	p.Family("trine_flush_seconds", prom.Histogram, "Latency of write-ahead log flushes (fsync).")
	p.Buckets("", bounds, counts, seconds)
}

// backlog adds what waits in what this node leads.
func (m *Metrics) backlog(ctx context.Context, p *prom.Page, led map[core.StreamID]core.Figures) {
	lag := core.Time(0)
	waits := map[counters.Protocol]float64{}
	lent := 0.0
	for _, f := range led {
		lag = max(lag, f.Lag)
	}
	for _, s := range m.core.Streams().List("") {
		if f, is := led[s.ID]; is && f.Queue {
			if of := sharing.ObjectOf(s); of.Kind != "" && of.Kind != "topic" { // else it is what a protocol delays
				waits[counters.Of(of.Protocol)] += float64(f.Ready)
				lent += float64(f.Lent)
			}
		}
	}
	p.One("trine_copy_lag_seconds", prom.Gauge, "Maximum replica lag in seconds among the queues and partitions that this node leads and that are receiving writes.",
		float64(lag)/float64(core.Second))
	p.One("trine_unacknowledged_messages", prom.Gauge, "Number of queue messages delivered but not yet acknowledged.", lent)
	groups, known := m.groups(ctx)
	for i := range groups {
		g := &groups[i]
		for k := range g.Partitions {
			if at := &g.Partitions[k]; at.Lag != nil {
				if _, is := led[at.Stream]; is {
					waits[counters.Of(g.Protocol)] += float64(*at.Lag)
				}
			}
		}
	}
	p.Family("trine_waiting_messages", prom.Gauge, "Message backlog: ready messages in queues, and the lag of each consumer group in topics.")
	for _, of := range protocols() {
		if known || of.id == counters.AMQP {
			p.Add(of.labels, waits[of.id])
		}
	}
}

// groups gives those of the cluster, where they are known in time.
func (m *Metrics) groups(ctx context.Context) (all []monitor.Group, known bool) {
	s, err := m.o.Survey()
	if err != nil {
		return nil, false
	}
	return s.GroupsInTime(ctx)
}
