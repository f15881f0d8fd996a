package monitor

import (
	"context"
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

// crowd is a node that leads many streams, which rest.
type crowd struct {
	*fronttest.Broker
	all     []*core.Stream
	figures []core.Figures
}

type crowdStreams struct {
	front.Streams
	of *crowd
}

type crowdLog struct {
	front.Log
	of *crowd
}

func (c *crowd) Streams() front.Streams { return crowdStreams{c.Broker.Streams(), c} }
func (c *crowd) Log() front.Log         { return crowdLog{c.Broker.Log(), c} }

func (s crowdStreams) List(string) []*core.Stream        { return s.of.all }
func (l crowdLog) Figures(done func(all []core.Figures)) { done(l.of.figures) }

func newCrowd(t testing.TB, n int) (*crowd, *Viewer) {
	b := fronttest.New()
	t.Cleanup(b.Close)
	c := &crowd{Broker: b}
	me := b.Self()
	for i := range n {
		id := core.StreamID(i + 1)
		c.all = append(c.all, &core.Stream{ID: id, Leader: me.Node, Members: []core.Member{{Node: me.Node, Disk: me.Disk, InSync: true}},
			Definition: core.Definition{Name: fmt.Sprintf("amqp/q/%%2F/q%05d", i), Policy: core.Single(core.FlushLazy),
				Queue: &core.QueueSettings{}}})
		c.figures = append(c.figures, core.Figures{Stream: id, Queue: true, Ready: int64(i % 97), Committed: core.Offset(i)})
	}
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	if err != nil {
		t.Fatal(err)
	}
	b.Idle()
	v, err := NewViewer(g, auth.Principal{User: "guest"})
	if err != nil {
		t.Fatal(err)
	}
	return c, v
}

// BenchmarkObjects shows what a page costs: the first one, one after the figures are old, one within
// the same five seconds, and what another node is told.
func BenchmarkObjects(b *testing.B) {
	for _, n := range []int{1000, 10_000, 100_000} {
		c, v := newCrowd(b, n)
		s := New(c, auth.NewNodes(c.Cluster(), nil), nil, nil)
		b.Cleanup(s.Close)
		run := func(name string, fn func() error) {
			b.Run(fmt.Sprint(name, "/", n), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if err := fn(); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
		page := func() error {
			all, err := s.Objects(b.Context())
			if err == nil {
				_, err = Find(all, v, ObjectFilter{Sort: "-waiting"})
			}
			return err
		}
		run("first", func() error { s.objects.shapes = nil; return page() })
		run("old", func() error { s.objects.of = nil; return page() })
		run("page", page)
		run("told", func() error { _, err := s.report(b.Context()); return err })
	}
}

func TestObjectsAreFilteredAndSortedByTheirNumbers(t *testing.T) {
	c, v := newCrowd(t, 200)
	s := New(c, auth.NewNodes(c.Cluster(), nil), nil, nil)
	t.Cleanup(s.Close)
	all, err := s.Objects(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		query ObjectFilter
		found int
		first string
	}{
		{ObjectFilter{Sort: "-waiting"}, 200, "q00096"},
		{ObjectFilter{Sort: "waiting"}, 200, "q00000"},
		{ObjectFilter{Sort: "-stored"}, 200, "q00000"}, // which queues do not say
		{ObjectFilter{Sort: "-name", Name: "Q001"}, 100, "q00199"},
		{ObjectFilter{Name: "waiting>94"}, 4, "q00095"},
		{ObjectFilter{Name: "waiting:0 Q0019"}, 1, "q00194"},
		{ObjectFilter{Name: "state:single waiting<=1"}, 6, "q00000"},
		{ObjectFilter{Name: "state:down"}, 0, ""},
		{ObjectFilter{Name: "colour:red"}, 0, ""}, // is text
		{ObjectFilter{Name: "stored:0"}, 0, ""},
	} {
		p, err := Find(all, v, test.query)
		first := ""
		if err == nil && len(p.Items) > 0 {
			first = p.Items[0].Name
		}
		if err != nil || p.Filtered != test.found || p.Total != 200 || first != test.first {
			t.Errorf("%v: %d, first %q, %v; should be %d, %q", test.query, p.Filtered, first, err, test.found, test.first)
		}
	}
}

// reading is a source of groups that read a topic each.
type reading struct {
	Source
	topics []string
}

func (reading) Clients(context.Context) ([]Client, error) { return nil, nil }

func (r reading) Groups(context.Context) (all []Group, _ error) {
	for i, t := range r.topics {
		all = append(all, Group{Protocol: "kafka", Name: fmt.Sprint("g", i), Topics: []string{t}})
	}
	return all, nil
}

func TestTopicsCountTheirGroups(t *testing.T) {
	s := newShop(t)
	s.survey.sources = []Source{reading{topics: []string{"a", "b", "b"}}}
	for _, name := range []string{"a", "b", "c"} {
		s.define("kafka/"+name+"/0", nil)
	}
	for name, want := range map[string]int{"a": 1, "b": 2, "c": 0} {
		o := s.object("kafka", "", name)
		if o.Groups == nil || *o.Groups != want {
			t.Errorf("%s has %v groups, should have %d", name, o.Groups, want)
		}
		if got := len(s.survey.Describe(t.Context(), o, nil).Reading); got != want {
			t.Errorf("%s lists %d groups, should list %d", name, got, want)
		}
	}
}
