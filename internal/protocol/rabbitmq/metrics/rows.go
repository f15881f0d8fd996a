package metrics

import (
	"context"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/background"
	"trine/internal/util/prom"
)

// row is one thing that has metrics: only what it is is set.
type row struct {
	labels  string
	kind    string // of a queue
	leads   *core.Figures
	readers int // of a stream, on this node
	counted topology.Tallied
	channel *model.ChannelInfo
	conn    *model.ConnectionInfo
}

// rows are all things of a node, by kind.
type rows struct {
	queues    []*row // that this node leads
	quorum    []*row // of these, the quorum queues
	read      []*row // queues, and the streams that this node's clients read
	passed    []*row // queues with which this node's clients did something
	exchanges []*row
	channels  []*row
	consumed  []*row // what a channel got of a queue
	conns     []*row
}

// gather asks the node and its connections. sums: nobody reads what the queues and exchanges are called.
func (m *Metrics) gather(ctx context.Context, of all, sums bool) (*rows, error) {
	led, err := m.o.Led.Get(ctx)
	if err != nil {
		return nil, err
	}
	m.f.CollectCounters(nil)
	r, labels := &rows{}, prom.Labels
	if sums {
		labels = func(...string) string { return "" }
	}
	consumers, readers := m.f.Consumers(), map[core.StreamID]int{}
	for i := range consumers {
		readers[consumers[i].Stream]++
	}
	for _, q := range background.All(m.f.View().Snapshot()) {
		if q.Reply || !of.has(q.VHost, q.Name) {
			continue
		}
		f, leads := led[q.Stream.ID]
		counted := q.Tally.Read()
		if !leads && counted.Zero() && readers[q.Stream.ID] == 0 {
			continue
		}
		one := &row{kind: q.Kind, labels: labels("vhost", q.VHost, "queue", q.Name), counted: counted}
		if q.Kind == topology.Stream { // a stream's leader does not know its consumers
			one.readers = readers[q.Stream.ID]
		}
		if leads {
			one.leads = new(f)
		}
		r.addQueue(one)
	}
	m.f.View().EachExchange(func(host, name string, t *topology.Tally) {
		if n := t.Read(); of.host(host) && !n.Zero() {
			r.exchanges = append(r.exchanges, &row{labels: labels("vhost", host, "exchange", name), counted: n})
		}
	})
	for _, c := range m.f.Connections() {
		r.conns = append(r.conns, &row{labels: prom.Labels("connection", c.Name), conn: &c})
	}
	for _, ch := range m.f.Channels() {
		r.channels = append(r.channels, &row{labels: prom.Labels("channel", ch.Name()), channel: &ch, counted: ch.Counted})
	}
	at := map[string]int{}
	for _, cs := range consumers {
		if cs.Channel.Connection.Protocol != model.AMQP091 {
			continue
		}
		labels := prom.Labels("channel", cs.Channel.Name(), "vhost", cs.VHost, "queue", cs.Queue)
		i, known := at[labels]
		if !known {
			i = len(r.consumed)
			at[labels] = i
			r.consumed = append(r.consumed, &row{labels: labels})
		}
		r.consumed[i].counted.Add(&cs.Counted)
	}
	if sums {
		return r, nil
	}
	for _, some := range [][]*row{r.queues, r.quorum, r.read, r.passed, r.exchanges} {
		slices.SortFunc(some, func(a, b *row) int { return strings.Compare(a.labels, b.labels) })
	}
	return r, nil
}

// addQueue adds a queue to the lists to which it belongs.
func (r *rows) addQueue(one *row) {
	if one.leads != nil {
		r.queues = append(r.queues, one)
		if one.kind == topology.Quorum {
			r.quorum = append(r.quorum, one)
		}
	}
	if one.leads != nil || one.readers > 0 {
		r.read = append(r.read, one)
	}
	if !one.counted.Zero() {
		r.passed = append(r.passed, one)
	}
}

// family is one metric, of one kind of rows.
type family struct {
	of    []string // the families of /metrics/detailed in which it is
	name  string
	t     prom.Type
	help  string
	rows  func(*rows) []*row
	value func(*row) (v float64, known bool)
}

// write adds the rows, or their sum.
func (f *family) write(p *prom.Page, prefix string, r *rows, sums bool) {
	p.Family(prefix+f.name, f.t, f.help)
	all := 0.0
	var pacer background.Pacer
	for i, some := 0, f.rows(r); i < len(some); i++ {
		pacer.Step()
		if v, known := f.value(some[i]); !known {
			continue
		} else if all += v; !sums {
			p.Add(some[i].labels, v)
		}
	}
	if sums {
		p.Add("", all)
	}
}
