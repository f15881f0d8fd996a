package monitoring

import (
	"context"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/monitor"
	"trine/internal/util/prom"
)

// Reporter is the monitoring of one node. It is safe for concurrent use.
type Reporter struct {
	Node        *env.Node
	Routes      *nameserver.Groups
	Admin       *admin.Service
	Members     *membership.Registry
	ClusterName string

	portErrors sync.Map // by broker name
}

// SetPortError records why this node cannot listen on a broker's fixed port, or nil if it can.
func (r *Reporter) SetPortError(broker string, err error) {
	if err == nil {
		r.portErrors.Delete(broker)
	} else {
		r.portErrors.Store(broker, err)
	}
}

// Outages implements monitor.OutageReporter. It reports wiped write permissions, and brokers whose routes lead to a port that
// this node has failed to open.
func (r *Reporter) Outages() []monitor.Outage {
	outages := r.wipedBrokers()
	for _, g := range r.Node.View.Groups() {
		if err, failed := r.portErrors.Load(g.Name); failed && g.Name != topology.SharedGroup && r.Routes.ServesOnFixedPort(g) {
			outages = append(outages, monitor.Outage{Kind: "no_writable_broker",
				Text:   fmt.Sprintf("RocketMQ broker %s is unreachable on node %d: %v", g.Name, r.Node.ID(), err),
				Remedy: "free that port; the node then opens it automatically"})
		}
	}
	return outages
}

// wipedBrokers reports when wipeWritePerm has left producers without a route.
func (r *Reporter) wipedBrokers() []monitor.Outage {
	brokers := r.Node.View.Groups()
	var wiped []string
	for _, g := range brokers {
		if g.Wiped {
			wiped = append(wiped, g.Name)
		}
	}
	if len(wiped) == 0 {
		return nil
	}
	text := "no RocketMQ broker is writable"
	if len(wiped) < len(brokers) {
		topics := topicsOnlyOn(r.Node.View, wiped)
		if len(topics) == 0 {
			return nil
		}
		if text += fmt.Sprintf(" for topic %q", topics[0]); len(topics) > 1 {
			text += fmt.Sprintf(" and %d more", len(topics)-1)
		}
	}
	return []monitor.Outage{{Kind: "no_writable_broker",
		Text:   text + ": the write permission of " + strings.Join(wiped, ", ") + " was wiped",
		Remedy: "restore the write permission with mqadmin addWritePerm -b BROKER"}}
}

// topicsOnlyOn returns the clients' topics that have writable queues on the given brokers, and on no others.
func topicsOnlyOn(v *topology.View, brokers []string) (topics []string) {
	for _, name := range v.Topics() {
		t := v.Topic([]byte(name))
		if t == nil || topology.Internal(name) {
			continue
		}
		inside, outside := false, false
		for _, p := range t.Parts {
			if p.Write > 0 && p.Perm&wire.PermWrite != 0 {
				listed := slices.Contains(brokers, p.Group)
				inside, outside = inside || listed, outside || !listed
			}
		}
		if inside && !outside {
			topics = append(topics, name)
		}
	}
	return topics
}

// defaultHost is used in the labels of a node that advertises no host.
const defaultHost = "127.0.0.1:0"

// Readings implements monitor.Meter. It returns the statistics of the brokers whose routes point to this node.
func (r *Reporter) Readings(ctx context.Context) ([]monitor.Reading, error) {
	return admin.Survey{Service: r.Admin}.ReadingsOf(ctx, r.Routes.Speakers(defaultHost))
}

// Exporter returns the metrics of brokers, topics and consumer groups. survey gives access to the figures of all nodes.
func (r *Reporter) Exporter(survey func() (*monitor.Survey, error)) prom.Source {
	return func(ctx context.Context, _ url.Values, p *prom.Page) error {
		s, err := survey()
		if err != nil {
			return err
		}
		readings, err := s.Readings(ctx, interop.Name)
		if err != nil {
			return err
		}
		ends, err := s.Ends(ctx)
		if err != nil {
			return err
		}
		groups, _ := s.GroupsInTime(ctx) // the other metrics are useful without them
		for i, reading := range readings {
			if i == 0 || reading.Name != readings[i-1].Name {
				p.Family(reading.Name, prom.Gauge, "Equivalent to the rocketmq-exporter metric of the same name.")
			}
			p.Add(reading.Labels, reading.Value)
		}
		r.exportTopics(p, ends)
		r.exportGroups(p, groups)
		return nil
	}
}

// gauge is a metric whose samples with equal labels are combined.
type gauge struct {
	name, help string
	labels     []string // in the order of their first sample
	values     map[string]float64
}

func newGauge(name, help string) *gauge {
	return &gauge{name: name, help: help, values: map[string]float64{}}
}

func (g *gauge) add(labels string, v float64, combine func(a, b float64) float64) {
	if old, exists := g.values[labels]; exists {
		g.values[labels] = combine(old, v)
		return
	}
	g.labels, g.values[labels] = append(g.labels, labels), v
}

func sum(a, b float64) float64 { return a + b }

func writeGauges(p *prom.Page, gauges ...*gauge) {
	for _, g := range gauges {
		p.Family("rocketmq_"+g.name, prom.Gauge, g.help)
		for _, labels := range g.labels {
			p.Add(labels, g.values[labels])
		}
	}
}

// exportTopics adds the end offsets of each topic on each broker.
func (r *Reporter) exportTopics(p *prom.Page, ends func(core.StreamID) (start, end core.Offset, known bool)) {
	produced := newGauge("producer_offset", "Total messages produced to the topic.")
	retried := newGauge("topic_retry_offset", "Total messages sent back for retry.")
	deadLettered := newGauge("topic_dlq_offset", "Total messages moved to the group's dead-letter queue.")
	for _, name := range r.Node.View.Topics() {
		t := r.Node.View.Topic([]byte(name))
		if t == nil {
			continue
		}
		metric, label, value := produced, "topic", name
		if strings.HasPrefix(name, topology.RetryPrefix) {
			metric = retried
		} else if group, isDLQ := strings.CutPrefix(name, topology.DlqPrefix); isDLQ {
			metric, label, value = deadLettered, "group", group
		}
		for _, part := range t.Parts {
			total, complete := 0.0, true
			for _, q := range part.Queues {
				if stream := q.Stream.Load(); stream != nil {
					_, end, known := ends(stream.ID)
					total, complete = total+float64(end), complete && known
				}
			}
			if complete {
				metric.add(prom.Labels("cluster", r.ClusterName, "broker", part.Group, label, value), total, sum)
			}
		}
	}
	writeGauges(p, produced, retried, deadLettered)
}

// exportGroups adds the offsets and the lag of consumer groups.
func (r *Reporter) exportGroups(p *prom.Page, groups []monitor.Group) {
	lag := newGauge("group_diff", "Messages not yet consumed by the group.")
	retryLag := newGauge("group_retrydiff", "Retry messages not yet consumed by the group.")
	offset := newGauge("consumer_offset", "Consumer offset of the group, summed over the topic's queues.")
	latency := newGauge("group_get_latency_by_storetime", "Age of the oldest message not yet consumed by the group, in milliseconds.")
	for i := range groups {
		g := &groups[i]
		if g.Protocol != interop.Name {
			continue
		}
		members := r.Members.Members(g.Name)
		broadcasts := len(members) > 0 && members[0].Model == "BROADCASTING" // its members keep their offsets themselves
		for _, part := range g.Partitions {
			if part.Offset == nil {
				continue
			}
			labels := prom.Labels("cluster", r.ClusterName, "broker", part.Broker, "topic", part.Topic, "group", g.Name)
			offset.add(labels, float64(*part.Offset), sum)
			if part.Lag == nil || broadcasts {
				continue
			}
			metric := lag
			if strings.HasPrefix(part.Topic, topology.RetryPrefix) {
				metric = retryLag
			}
			metric.add(prom.Labels("group", g.Name, "topic", part.Topic, "countOfOnlineConsumers", strconv.Itoa(g.MemberCount),
				"msgModel", "1"), float64(*part.Lag), sum)
			if *part.Lag == 0 {
				latency.add(labels, 0, math.Max)
			} else if part.LagMs != nil {
				latency.add(labels, float64(*part.LagMs), math.Max)
			}
		}
	}
	writeGauges(p, lag, retryLag, offset, latency)
}
