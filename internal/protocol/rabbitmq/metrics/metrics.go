package metrics

import (
	"context"
	"net/url"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/mqtt"
	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/service/counters"
	"trine/internal/service/monitor"
	"trine/internal/util/pcre"
	"trine/internal/util/prom"
	"trine/internal/util/uptime"
)

// Options are what the metrics say that the front end does not know.
type Options struct {
	Release string                     // of this program
	Cluster func() string              // its id, which stays when its name changes
	Disk    func() (free, least int64) // bytes where the data is
	Short   func() bool                // memory is short: some clients are not read
	Led     *monitor.Led
	Traffic *counters.Meter

	Transfers    *transfer.Supervisor             // optional
	StreamErrors func(wire.Code) uint64           // counts the stream protocol's error responses; optional
	MQTT         func(context.Context) mqtt.Stats // optional
}

// Metrics are one node's.
type Metrics struct {
	f     *amqp091.Front
	o     Options
	since time.Time
}

// New asks nobody until it is asked.
func New(f *amqp091.Front, o Options) *Metrics { return &Metrics{f: f, o: o, since: uptime.Now()} }

// Sums adds what this node has, together.
func (m *Metrics) Sums(ctx context.Context, _ url.Values, p *prom.Page) error {
	return m.page(ctx, p, "aggregated", true)
}

// PerObject adds a line for each queue, channel and connection that this node leads or has.
func (m *Metrics) PerObject(ctx context.Context, _ url.Values, p *prom.Page) error {
	return m.page(ctx, p, "per-object", false)
}

func (m *Metrics) page(ctx context.Context, p *prom.Page, endpoint string, sums bool) error {
	rows, err := m.gather(ctx, all{}, sums)
	m.identity(p, endpoint)
	m.node(p, "rabbitmq_")
	m.global(p)
	m.streamErrors(p)
	m.streamLag(ctx, p, "rabbitmq_", all{}, sums)
	m.sizes(p)
	m.transfers(p)
	m.mqtt(ctx, p)
	m.latency(p, "rabbitmq_")
	if err != nil {
		return err
	}
	for _, f := range families {
		f.write(p, "rabbitmq_", rows, sums)
	}
	return nil
}

// Detailed adds the families that are asked for, of some virtual hosts and queues, as RabbitMQ does:
// it passes over families and virtual hosts that it does not know.
func (m *Metrics) Detailed(ctx context.Context, q url.Values, p *prom.Page) error {
	of := all{hosts: q["vhost"]}
	if of.hosts != nil {
		of.hosts = slices.DeleteFunc(slices.Clone(of.hosts), func(h string) bool { return !m.f.View().HasHost(h) })
	}
	if name := q.Get("queue"); name != "" {
		var err error
		if of.queue, err = pcre.Compile(name); err != nil {
			return &core.Error{Op: "parse query parameter", Name: "queue", Kind: core.Invalid, Err: err}
		}
	}
	rows, err := m.gather(ctx, of, false)
	if err != nil {
		return err
	}
	m.identity(p, "detailed")
	wanted, told := q["family"], map[string]bool{}
	for _, f := range families {
		if slices.ContainsFunc(f.of, func(of string) bool { return slices.Contains(wanted, of) }) && !told[f.name] {
			told[f.name] = true
			f.write(p, "rabbitmq_detailed_", rows, false)
		}
	}
	if slices.Contains(wanted, "ra_metrics") {
		m.latency(p, "rabbitmq_detailed_")
	}
	if slices.Contains(wanted, "stream_consumer_metrics") {
		m.streamLag(ctx, p, "rabbitmq_detailed_", of, false)
	}
	if slices.Contains(wanted, "connection_churn_metrics") {
		m.churn(p, "rabbitmq_detailed_")
	}
	if slices.ContainsFunc([]string{"node_coarse_metrics", "node_metrics", "node_persister_metrics"},
		func(of string) bool { return slices.Contains(wanted, of) }) {
		m.process(p, "rabbitmq_detailed_")
	}
	m.cluster(p, wanted, of)
	return nil
}

// all says of which virtual hosts and queues something is told.
type all struct {
	hosts []string // nil: all
	queue *pcre.Regexp
}

func (a *all) host(name string) bool { return a.hosts == nil || slices.Contains(a.hosts, name) }

func (a *all) has(host, queue string) bool {
	return a.host(host) && (a.queue == nil || a.queue.MatchString(queue))
}

// cluster adds what every node knows alike.
func (m *Metrics) cluster(p *prom.Page, wanted []string, of all) {
	view := m.f.View()
	if slices.Contains(wanted, "vhost_status") {
		p.Family("rabbitmq_cluster_vhost_status", prom.Gauge, "Status of the virtual host; always 1.")
		for _, h := range view.Hosts() {
			if of.host(h.Name) {
				p.Add(prom.Labels("vhost", h.Name), 1)
			}
		}
	}
	names, bindings := slices.Contains(wanted, "exchange_names"), slices.Contains(wanted, "exchange_bindings")
	if !names && !bindings {
		return
	}
	bound := map[[2]string]int{}
	for _, b := range view.Bindings("") {
		bound[[2]string{b.VHost, b.Source}]++
	}
	add := func(name, help string, value func(x *topology.ExchangeInfo) int) {
		p.Family(name, prom.Gauge, help)
		for _, x := range view.Exchanges("") {
			if x.Name != "" && of.host(x.VHost) {
				p.Add(prom.Labels("vhost", x.VHost, "exchange", x.Name, "type", x.Type), float64(value(&x)))
			}
		}
	}
	if bindings {
		add("rabbitmq_cluster_exchange_bindings", "Number of bindings with this exchange as their source.",
			func(x *topology.ExchangeInfo) int { return bound[[2]string{x.VHost, x.Name}] })
	}
	if names {
		add("rabbitmq_cluster_exchange_name", "Information about each exchange; always 1.", func(*topology.ExchangeInfo) int { return 1 })
	}
}
