package metrics

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/monitor"
	"trine/internal/util/background"
	"trine/internal/util/pcre"
	"trine/internal/util/prom"
)

// row is a queue or topic with what this node knows of it.
type row struct {
	labels                                  string
	leads                                   bool // any of its streams
	queue                                   bool
	in, out, bytesIn, bytesOut              float64
	waiting, lent, consumers, stored, bytes float64
	forwarding                              float64
	lag                                     core.Time
	tiered                                  bool
	tier                                    monitor.TierSizes
	losses                                  core.LossCounts
}

// ofStreams are the metrics of queues and topics. Traffic is told of those that had any here, the rest of
// those that this node leads.
var ofStreams = []struct {
	name, help string
	t          prom.Type
	value      func(*row) (v float64, known bool)
}{
	{"messages_in_total", "Total number of messages published to the queue or topic.", prom.Counter,
		func(r *row) (float64, bool) { return r.in, r.in > 0 }},
	{"bytes_in_total", "Total bytes published to the queue or topic.", prom.Counter, func(r *row) (float64, bool) { return r.bytesIn, r.in > 0 }},
	{"messages_out_total", "Total number of messages delivered from the queue or topic.", prom.Counter,
		func(r *row) (float64, bool) { return r.out, r.out > 0 }},
	{"bytes_out_total", "Total bytes delivered from the queue or topic.", prom.Counter, func(r *row) (float64, bool) { return r.bytesOut, r.out > 0 }},
	{"waiting_messages", "Number of messages in the queue that are ready for delivery.", prom.Gauge,
		func(r *row) (float64, bool) { return r.waiting, r.queue }},
	{"unacknowledged_messages", "Number of messages in the queue delivered but not yet acknowledged.", prom.Gauge,
		func(r *row) (float64, bool) { return r.lent, r.queue }},
	{"unforwarded_messages", "Number of dead letters in the queue that a target has not stored yet.", prom.Gauge,
		func(r *row) (float64, bool) { return r.forwarding, r.queue }},
	{"consumers", "Number of consumers of the queue.", prom.Gauge, func(r *row) (float64, bool) { return r.consumers, r.queue }},
	{"stored_messages", "Number of messages retained in the topic.", prom.Gauge,
		func(r *row) (float64, bool) { return r.stored, r.leads && !r.queue }},
	{"stored_bytes", "Bytes stored on the leaders' disks, including acknowledged messages not yet cleaned up.", prom.Gauge,
		func(r *row) (float64, bool) { return r.bytes, r.leads }},
	{"remote_bytes", "Bytes of the topic in tiered storage.", prom.Gauge,
		func(r *row) (float64, bool) { return float64(r.tier.RemoteBytes), r.tiered }},
	{"remote_only_bytes", "Bytes of the topic that can be read only from tiered storage.", prom.Gauge,
		func(r *row) (float64, bool) { return float64(r.tier.RemoteOnlyBytes), r.tiered }},
	{"upload_lag_bytes", "Bytes of the topic not yet uploaded to tiered storage.", prom.Gauge,
		func(r *row) (float64, bool) { return float64(r.tier.UploadLagBytes), r.tiered }},
	{"copy_lag_seconds", "Lag of the slowest replica in seconds, while the queue or topic is receiving writes.", prom.Gauge,
		func(r *row) (float64, bool) { return float64(r.lag) / float64(core.Second), r.leads }},
}

// wanted says which queues, topics and groups a page is about.
type wanted struct {
	protocol, host string
	name           *pcre.Regexp // nil: all
}

func (w *wanted) has(p sharing.Protocol, host, name string) bool {
	return (w.protocol == "" || w.protocol == string(p)) && (w.host == "" || w.host == host) &&
		(w.name == nil || w.name.MatchString(name))
}

// Streams adds the queues, topics and groups that are asked for by protocol, vhost and name, an expression.
func (m *Metrics) Streams(ctx context.Context, q url.Values, p *prom.Page) error {
	w := wanted{protocol: q.Get("protocol"), host: q.Get("vhost")}
	if name := q.Get("name"); name != "" {
		var err error
		if w.name, err = pcre.Compile(name); err != nil {
			return &core.Error{Op: "parse parameter", Name: "name", Kind: core.Invalid, Err: err}
		}
	}
	led, err := m.o.Led.Get(ctx)
	if err != nil {
		return err
	}
	rows := m.rows(led, &w)
	for _, f := range ofStreams {
		p.Family("trine_stream_"+f.name, f.t, f.help)
		for _, r := range background.All(rows) {
			if v, known := f.value(r); known {
				p.Add(r.labels, v)
			}
		}
	}
	addStreamLosses(p, rows)
	groups, _ := m.groups(ctx)
	late(p, groups, led, &w)
	return nil
}

// rows joins the streams of each queue and topic.
func (m *Metrics) rows(led map[core.StreamID]core.Figures, w *wanted) []*row {
	type key struct {
		protocol   sharing.Protocol
		host, name string
	}
	of, passed := map[key]*row{}, m.o.Traffic.Streams()
	var all []*row
	for _, s := range background.All(m.core.Streams().List("")) {
		f, leads := led[s.ID]
		traffic, counted := passed[s.ID]
		if !leads && !counted && s.Losses == (core.LossCounts{}) {
			continue
		}
		is := sharing.ObjectOf(s)
		if is.Kind != "queue" && is.Kind != "stream" && is.Kind != "topic" || !w.has(is.Protocol, is.VHost, is.Name) {
			continue
		}
		k := key{is.Protocol, is.VHost, is.Name}
		r := of[k]
		if r == nil {
			r = &row{labels: prom.Labels("protocol", string(k.protocol), "name", k.name)}
			if k.protocol.HasVHosts() {
				r.labels = prom.Labels("protocol", string(k.protocol), "vhost", k.host, "name", k.name)
			}
			of[k] = r
			all = append(all, r)
		}
		if leads {
			r.leads, r.queue = true, is.Kind == "queue"
			r.waiting, r.lent, r.consumers = r.waiting+float64(f.Ready), r.lent+float64(f.Lent), r.consumers+float64(f.Consumers)
			r.forwarding += float64(f.Forwarding)
			r.stored, r.bytes, r.lag = r.stored+float64(f.Gap.Count(f.Start, f.Committed)), r.bytes+float64(f.Bytes), max(r.lag, f.Lag)
		}
		if t := monitor.TierOf(&f); t != nil {
			r.tiered = true
			r.tier.Add(t.TierSizes)
		}
		r.losses.Certain += s.Losses.Certain
		r.losses.Possible += s.Losses.Possible
		r.in, r.bytesIn = r.in+float64(traffic.In.Messages), r.bytesIn+float64(traffic.In.Bytes)
		r.out, r.bytesOut = r.out+float64(traffic.Out.Messages), r.bytesOut+float64(traffic.Out.Bytes)
	}
	slices.SortFunc(all, func(a, b *row) int { return cmp.Compare(a.labels, b.labels) })
	return all
}

// late adds how far groups are behind in what this node leads.
func late(p *prom.Page, groups []monitor.Group, led map[core.StreamID]core.Figures, w *wanted) {
	type behind struct {
		labels   string
		messages float64
		ms       int64
		aged     bool // ms is known
	}
	var all []*behind
	for i := range groups {
		g, of := &groups[i], map[string]*behind{}
		for k := range g.Partitions {
			at := &g.Partitions[k]
			if _, leads := led[at.Stream]; !leads || at.Lag == nil || !w.has(g.Protocol, "", at.Topic) {
				continue
			}
			b := of[at.Topic]
			if b == nil {
				b = &behind{labels: prom.Labels("protocol", string(g.Protocol), "group", g.Name, "name", at.Topic), aged: true}
				of[at.Topic] = b
				all = append(all, b)
			}
			b.messages += float64(*at.Lag)
			if at.LagMs != nil {
				b.ms = max(b.ms, *at.LagMs)
			} else if *at.Lag > 0 {
				b.aged = false
			}
		}
	}
	p.Family("trine_group_lag_messages", prom.Gauge, "Number of messages in the topic that the consumer group has not consumed.")
	for _, b := range all {
		p.Add(b.labels, b.messages)
	}
	p.Family("trine_group_lag_seconds", prom.Gauge, "Age in seconds of the oldest message that the consumer group has not consumed, if known.")
	for _, b := range all {
		if b.aged {
			p.Add(b.labels, float64(b.ms)/1000)
		}
	}
}
