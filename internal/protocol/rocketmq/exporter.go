package rocketmq

import (
	"context"
	"net/url"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/monitor"
	"trine/internal/util/prom"
)

// surveyed is a survey.Meter too.
type surveyed struct {
	admin.Survey
	f *Front
}

// unnamed stands for the host of a node that named none.
const unnamed = "127.0.0.1:0"

// Readings gives this node's part of what Exporter shows.
func (s surveyed) Readings(ctx context.Context) ([]monitor.Reading, error) {
	return s.ReadingsOf(ctx, s.f.own.Speakers(unnamed))
}

// Exporter shows brokers, topics and groups under the names that rocketmq-exporter has for them. As that does,
// each node shows the whole cluster.
func (f *Front) Exporter(cluster func() (*monitor.Survey, error)) prom.Source {
	return func(ctx context.Context, _ url.Values, p *prom.Page) error {
		s, err := cluster()
		if err != nil {
			return err
		}
		all, err := s.Readings(ctx, interop.Name)
		if err != nil {
			return err
		}
		ends, err := s.Ends(ctx)
		if err != nil {
			return err
		}
		groups, _ := s.GroupsInTime(ctx) // without them there is the rest
		for i, r := range all {
			if i == 0 || r.Name != all[i-1].Name {
				p.Family(r.Name, prom.Gauge, "Equivalent to the rocketmq-exporter metric of the same name.")
			}
			p.Add(r.Labels, r.Value)
		}
		f.exportTopics(p, ends)
		f.exportGroups(p, groups)
		return nil
	}
}

// table is one metric with its rows. Rows with equal labels are one: joined by add.
type table struct {
	name, help string
	rows       map[string]int
	labels     []string
	values     []float64
}

func newTable(name, help string) *table {
	return &table{name: name, help: help, rows: map[string]int{}}
}

func (t *table) put(labels string, v float64, join func(a, b float64) float64) {
	if i, has := t.rows[labels]; has {
		t.values[i] = join(t.values[i], v)
		return
	}
	t.rows[labels] = len(t.labels)
	t.labels, t.values = append(t.labels, labels), append(t.values, v)
}

func (t *table) write(p *prom.Page) {
	p.Family("rocketmq_"+t.name, prom.Gauge, t.help)
	for i := range t.labels {
		p.Add(t.labels[i], t.values[i])
	}
}

func plus(a, b float64) float64 { return a + b }

func most(a, b float64) float64 { return max(a, b) }

// exportTopics adds where topics end.
func (f *Front) exportTopics(p *prom.Page, ends func(core.StreamID) (start, end core.Offset, known bool)) {
	topics, retries := newTable("producer_offset", "Total messages produced to the topic."),
		newTable("topic_retry_offset", "Total messages sent back for retry.")
	letters := newTable("topic_dlq_offset", "Total messages moved to the group's dead-letter queue.")
	for _, name := range f.view.Topics() {
		t := f.view.Topic([]byte(name))
		if t == nil {
			continue
		}
		to, of, what := topics, "topic", name
		if strings.HasPrefix(name, topology.RetryPrefix) {
			to = retries
		} else if group, is := strings.CutPrefix(name, topology.DlqPrefix); is {
			to, of, what = letters, "group", group
		}
		for _, part := range t.Parts {
			sum, whole := 0.0, true
			for _, q := range part.Queues {
				if st := q.Stream.Load(); st != nil {
					_, end, known := ends(st.ID)
					sum, whole = sum+float64(end), whole && known
				}
			}
			if whole { // a sum without some queue would be wrong
				to.put(prom.Labels("cluster", f.o.Cluster, "broker", part.Group, of, what), sum, plus)
			}
		}
	}
	for _, t := range []*table{topics, retries, letters} {
		t.write(p)
	}
}

// exportGroups adds how far consumer groups are.
func (f *Front) exportGroups(p *prom.Page, all []monitor.Group) {
	behind, again := newTable("group_diff", "Messages not yet consumed by the group."),
		newTable("group_retrydiff", "Retry messages not yet consumed by the group.")
	at := newTable("consumer_offset", "Consumer offset of the group, summed over the topic's queues.")
	late := newTable("group_get_latency_by_storetime", "Age of the oldest message not yet consumed by the group, in milliseconds.")
	for i := range all {
		g := &all[i]
		if g.Protocol != interop.Name {
			continue
		}
		model := "1"
		if ms := (adminHost{popHost{f}}).Members(g.Name); len(ms) > 0 && ms[0].Model == "BROADCASTING" {
			model = "0" // each member has an offset of its own, which brokers do not know
		}
		for _, part := range g.Partitions {
			if part.Offset == nil {
				continue
			}
			labels := prom.Labels("cluster", f.o.Cluster, "broker", part.Broker, "topic", part.Topic, "group", g.Name)
			at.put(labels, float64(*part.Offset), plus)
			if part.Lag == nil || model == "0" {
				continue
			}
			to := behind
			if strings.HasPrefix(part.Topic, topology.RetryPrefix) {
				to = again
			}
			to.put(prom.Labels("group", g.Name, "topic", part.Topic, "countOfOnlineConsumers", strconv.Itoa(g.MemberCount),
				"msgModel", model), float64(*part.Lag), plus)
			if *part.Lag == 0 {
				late.put(labels, 0, most)
			} else if part.LagMs != nil {
				late.put(labels, float64(*part.LagMs), most)
			}
		}
	}
	for _, t := range []*table{behind, again, at, late} {
		t.write(p)
	}
}
