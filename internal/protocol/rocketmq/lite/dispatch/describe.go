package dispatch

import (
	"cmp"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// Report is what operators see of the lite topics in Request.Names, or of all, and of the request's group and client.
// Lists have up to Request.Max items.
type Report struct {
	Topics      int
	Lag         int64      // of the group, in all of them
	Longest     []Progress // by lag
	Oldest      []Progress // by the age of the first message that waits
	Subscribers []Client   // of the named lite topics

	Subscriptions int // of the client
	Names         []string
	Heard, Took   core.Stamp
}

// Progress is how far a group is in a lite topic.
type Progress struct {
	Topic           string
	First, Low, End int64
	Waiting, Last   core.Stamp // of the message at Low, and of the newest
}

// Lag counts the messages from the first unacknowledged one on.
func (p Progress) Lag() int64 { return p.End - p.Low }

func (m *Machine) describe(q *Request) *Report {
	r := &Report{}
	topics := m.sweep
	if len(q.Names) > 0 {
		topics = nil
	}
	for _, name := range q.Names {
		if t := m.topics[name]; t != nil {
			topics = append(topics, t)
		}
		for _, s := range m.readers[name][:min(len(m.readers[name]), q.Max)] {
			r.Subscribers = append(r.Subscribers, s.Client)
		}
	}
	if q.ID != "" {
		if s := m.subscribers[q.Client]; s != nil {
			names := s.active()
			r.Subscriptions, r.Names, r.Heard, r.Took = len(names), names[:min(len(names), q.Max)], s.heard, s.took
		}
		return r
	}
	for _, t := range topics {
		if !strings.HasPrefix(m.queues[t.last.queue].name, q.Queues) {
			continue
		}
		r.Topics++
		if len(q.Names) == 0 && !m.reads(t, q) {
			continue
		}
		first, _ := m.next(t, t.first)
		low, e := m.next(t, t.low(q.Group))
		if p := (Progress{t.name, first, low, t.end, e.stamp, t.newest}); p.Lag() > 0 || len(q.Names) > 0 {
			r.Lag += p.Lag()
			r.Longest = ranked(r.Longest, p, q.Max, func(a, b Progress) int { return cmp.Compare(b.Lag(), a.Lag()) })
			r.Oldest = ranked(r.Oldest, p, q.Max, func(a, b Progress) int { return cmp.Compare(a.Waiting, b.Waiting) })
		}
	}
	return r
}

// reads reports whether the request's group reads a lite topic, or did.
func (m *Machine) reads(t *topic, q *Request) bool {
	return q.Wildcard || t.find(q.Group) != nil ||
		slices.ContainsFunc(m.readers[t.name], func(s *subscriber) bool { return s.Group == q.Group })
}

// ranked inserts p into a sorted list of at most n items.
func ranked(list []Progress, p Progress, n int, order func(a, b Progress) int) []Progress {
	i, _ := slices.BinarySearchFunc(list, p, func(a, b Progress) int { return cmp.Or(order(a, b), cmp.Compare(a.Topic, b.Topic)) })
	list = slices.Insert(list, i, p)
	return list[:min(len(list), n)]
}

func (r *Report) fields(c *wire.Coder) {
	wire.Int(c, 1, &r.Topics)
	wire.Int(c, 2, &r.Lag)
	wire.List(c, 3, &r.Longest, (*Progress).fields)
	wire.List(c, 4, &r.Oldest, (*Progress).fields)
	wire.List(c, 5, &r.Subscribers, func(s *Client, c *wire.Coder) {
		c.Text(1, &s.Group)
		c.Text(2, &s.ID)
	})
	wire.Int(c, 6, &r.Subscriptions)
	c.Texts(7, &r.Names)
	wire.Int(c, 8, &r.Heard)
	wire.Int(c, 9, &r.Took)
}

func (p *Progress) fields(c *wire.Coder) {
	c.Text(1, &p.Topic)
	wire.Int(c, 2, &p.First)
	wire.Int(c, 3, &p.Low)
	wire.Int(c, 4, &p.End)
	wire.Int(c, 5, &p.Waiting)
	wire.Int(c, 6, &p.Last)
}
