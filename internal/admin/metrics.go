package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"trine/internal/core"
	"trine/internal/front/interop/registry"
	"trine/internal/front/interop/sharing"
)

// collector counts what this node's copy of the catalog says, when it is asked.
type collector struct {
	a       *Admin
	runtime prometheus.Collector
	process prometheus.Collector

	ready, alive, nodes, streams, led, leaderless, below, down, risk, short, states *prometheus.Desc
	unknown, oneZone, zoneRisk, zoneMetadata, condition, unreachable                *prometheus.Desc
}

func newCollector(a *Admin) *collector {
	d := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("trine_"+name, help, labels, nil)
	}
	return &collector{a: a,
		runtime:    collectors.NewGoCollector(),
		process:    collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		ready:      d("node_serving", "Whether this node is serving clients and can reach a quorum (1) or not (0)."),
		nodes:      d("nodes", "Number of nodes in the cluster."),
		alive:      d("nodes_alive", "Number of nodes that are alive and reachable from this node."),
		streams:    d("streams", "Number of queues and partitions in the cluster."),
		led:        d("streams_led", "Number of queues and partitions led by this node."),
		leaderless: d("streams_without_leader", "Number of queues and partitions without a known leader."),
		below:      d("streams_below_minimum", "Number of queues and partitions with fewer in-sync replicas than their minimum."),
		down:       d("streams_down", "Number of queues and partitions that are unavailable or read-only."),
		risk:       d("streams_at_risk", "Number of available queues and partitions that are configured to tolerate a node failure but currently cannot."),
		short:      d("copies_missing", "Number of replicas that are offline, lagging or not yet created."),
		states: prometheus.NewDesc("trine_streams_by_state", "Number of queues and partitions by protocol and state (ok, at_risk, down or unknown).",
			[]string{"protocol", "state"}, nil),
		unknown: d("streams_risk_unknown", "Number of available queues and partitions whose leaders did not report replica status."),
		oneZone: d("streams_in_one_zone", "Number of queues and partitions with replicas in several zones but in-sync replicas in only one."),
		zoneRisk: d("zone_streams_at_risk",
			"Number of queues and partitions with automatic failover that would become unavailable or lose messages if the zone failed.", "rack"),
		zoneMetadata: d("zone_metadata_at_risk", "Whether the cluster metadata would lose quorum if the zone failed (1) or not (0).", "rack"),
		condition:    d("node_condition", "Whether a running node reports the condition (1) or not (0), as seen by this node.", "node_id", "condition"),
		unreachable:  d("node_unreachable", "Whether a running node is unable to reach a running peer (1) or not (0).", "node_id", "peer_id"),
	}
}

// Describe gives nothing: what is collected is not the same at all times.
func (m *collector) Describe(chan<- *prometheus.Desc) {}

// sample adds one gauge to a scrape.
type sample func(d *prometheus.Desc, v int, labels ...string)

// Collect counts.
func (m *collector) Collect(out chan<- prometheus.Metric) {
	m.runtime.Collect(out)
	m.process.Collect(out)
	gauge := func(d *prometheus.Desc, v int, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), labels...)
	}
	c, err := m.a.seam()
	if err != nil {
		gauge(m.ready, 0)
		return
	}
	said := c.leaders(context.Background()) // ends within statusWait
	nodes, streams := c.heard(said), c.Streams().List("")
	o := core.NewOutlook(nodes)
	gauge(m.ready, one(o.Majority()))
	m.collectNodes(gauge, nodes, c.Self().Node)
	m.collectLeaders(gauge, o, streams, c.Self().Node)
	m.collectPromises(gauge, o, streams, said)
	if o.Majority() { // otherwise every forecast is unknown
		m.collectZones(gauge, o, streams, said)
	}
}

func (m *collector) collectNodes(gauge sample, nodes []core.NodeInfo, self core.NodeID) {
	causes, alive := causesOf(nodes, time.Now()), 0
	for i := range nodes {
		n := &nodes[i]
		alive += one(n.Reachable())
		if !n.Health.Reported {
			continue
		}
		own := causesAt(causes, n.Node)
		for _, kind := range causeKinds {
			gauge(m.condition, one(slices.ContainsFunc(own, func(c Cause) bool { return c.Kind == kind })), fmt.Sprint(n.Node), kind)
		}
	}
	for i := range nodes { // links from other nodes appear only while they are broken, to keep the series few
		if id := nodes[i].Node; id != self && !slices.ContainsFunc(causes, func(c Cause) bool { return c.Node == self && c.Peer == id }) &&
			nodes[i].Reachable() {
			gauge(m.unreachable, 0, fmt.Sprint(self), fmt.Sprint(id))
		}
	}
	for _, c := range causes {
		if c.Kind == causeUnreachable {
			gauge(m.unreachable, 1, fmt.Sprint(c.Node), fmt.Sprint(c.Peer))
		}
	}
	gauge(m.nodes, len(nodes))
	gauge(m.alive, alive)
}

func (m *collector) collectLeaders(gauge sample, o *core.Outlook, streams []*core.Stream, self core.NodeID) {
	led, leaderless, below := 0, 0, 0
	for _, s := range streams {
		led += one(s.Leader == self)
		inSync, leads := 0, false
		for _, copied := range s.Members {
			if o.Alive(copied.Disk) {
				inSync += one(copied.InSync)
				leads = leads || copied.Node == s.Leader
			}
		}
		leaderless += one(!leads)
		below += one(inSync < s.Policy.MinInSync)
	}
	gauge(m.streams, len(streams))
	gauge(m.led, led)
	gauge(m.leaderless, leaderless)
	gauge(m.below, below)
}

func (m *collector) collectPromises(gauge sample, o *core.Outlook, streams []*core.Stream, said *told) {
	states := map[sharing.Protocol]*[len(stateNames)]int{}
	for _, p := range registry.All() {
		states[p.Protocol] = new([len(stateNames)]int)
	}
	var all [len(stateNames)]int
	short, oneZone := 0, 0
	for _, s := range streams {
		p := o.Promise(s, said.leader(s))
		short, oneZone = short+p.Short, oneZone+one(p.OneZone && p.Now != core.Stopped)
		state := standing(&p)
		all[state]++
		if of := states[sharing.ObjectOf(s).Protocol]; of != nil {
			of[state]++
		}
	}
	for protocol, of := range states {
		for state, n := range of {
			gauge(m.states, n, string(protocol), stateNames[state])
		}
	}
	gauge(m.down, all[down])
	gauge(m.risk, all[atRisk])
	gauge(m.unknown, all[notKnown])
	gauge(m.short, short)
	gauge(m.oneZone, oneZone)
}

func (m *collector) collectZones(gauge sample, o *core.Outlook, streams []*core.Stream, said *told) {
	for _, z := range failureZones(o) {
		n := 0
		for _, s := range streams {
			if failsOver(s) {
				f := o.Forecast(s, said.leader(s), z.Nodes)
				n += one(f.Service < core.Serving || f.Loses >= core.LosesLatest)
			}
		}
		name := strings.ToValidUTF8(z.Name, "?")
		gauge(m.zoneRisk, n, name)
		gauge(m.zoneMetadata, one(!o.MetadataCommits(z.Nodes)), name)
	}
}

// The states of streams that are counted.
const (
	fine = iota
	atRisk
	down
	notKnown
)

var stateNames = [...]string{stateOK, stateAtRisk, stateDown, stateUnknown}

// standing tells how a stream is. One that is as safe as its mode allows is at no risk.
func standing(p *core.Promise) int {
	switch {
	case p.Now != core.Serving:
		return down
	case p.Survives == 0 && (p.Short > 0 || p.Full > 0):
		return atRisk
	case p.Survives > 0 && uncertain(p):
		return notKnown
	}
	return fine
}

func one(is bool) int {
	if is {
		return 1
	}
	return 0
}
