package topology

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/wire"
)

func document(t testing.TB, key string, v any, revision core.Revision) core.Document {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return core.Document{Key: key, Value: b, Revision: revision}
}

func stream(name string, id core.StreamID) *core.Stream {
	return &core.Stream{Definition: core.Definition{Name: StreamName("/", name),
		Policy: core.Single(core.FlushEach), Queue: &core.QueueSettings{},
		Labels: []byte(`{"kind":"classic","durable":true}`)}, ID: id, Revision: core.Revision(id), Leader: 1}
}

func bind(t *testing.T, v *View, source, queue string, sourceRevision core.Revision, id core.StreamID) {
	t.Helper()
	v.Documents([]core.Document{document(t, BindingKey("/", source, true, queue, "k", nil),
		BindingDoc{Source: source, Destination: queue, ToQueue: true, Key: "k",
			SourceRevision: sourceRevision, Stream: id}, 100)})
}

func queues(v *View, exchange, key string) int {
	return len(v.Resolve("/", v.Exchange("/", exchange), &route.Message{Key: []byte(key)}).Queues)
}

func TestABindingLeftBehindBindsNothingOfTheSameName(t *testing.T) {
	v := NewView()
	key := ExchangeKey("/", "x")
	v.Documents([]core.Document{document(t, key, ExchangeDoc{Type: "direct"}, 5)})
	bind(t, v, "x", "q", 5, 7) // before its queue is seen
	if queues(v, "x", "k") != 0 {
		t.Fatal("it leads to a queue that is not there")
	}
	v.StreamChanged(stream("q", 7), false)
	if queues(v, "x", "k") != 1 {
		t.Fatal("it does not lead to its queue")
	}
	v.StreamChanged(stream("q", 7), true)
	v.StreamChanged(stream("q", 8), false)
	if queues(v, "x", "k") != 0 {
		t.Fatal("it leads to another queue of the name")
	}
	bind(t, v, "x", "q", 5, 8)
	v.Documents([]core.Document{{Key: key, Revision: 9}})
	v.Documents([]core.Document{document(t, key, ExchangeDoc{Type: "direct"}, 10)})
	if queues(v, "x", "k") != 0 {
		t.Fatal("it leads from another exchange of the name")
	}
}

func TestNamesOfAnyBytesStayApart(t *testing.T) {
	for _, c := range [][2]string{{"/", "a/b"}, {"a/b", "c"}, {"%2F", "%"}, {"", ""}} {
		vhost, name, ok := CutName(StreamName(c[0], c[1]), StreamPrefix)
		if !ok || vhost != c[0] || name != c[1] {
			t.Errorf("%q became %q, %q", c, vhost, name)
		}
	}
	a := BindingKey("/", "a/b", true, "c", "", nil)
	if a == BindingKey("/", "a", true, "b/c", "", nil) || a == BindingKey("/", "a/b", false, "c", "", nil) {
		t.Error("two bindings have one key")
	}
}

func TestAnAutoDeleteExchangeGoesWithItsLastBinding(t *testing.T) {
	v := NewView()
	v.Documents([]core.Document{
		document(t, ExchangeKey("/", "x"), ExchangeDoc{Type: "direct", AutoDelete: true}, 5),
		document(t, ExchangeKey("/", "up"), ExchangeDoc{Type: "fanout", AutoDelete: true}, 6),
		document(t, BindingKey("/", "up", false, "x", "", nil), BindingDoc{Source: "up", Destination: "x",
			SourceRevision: 6, DestRevision: 5}, 7)})
	v.StreamChanged(stream("q", 7), false)
	v.StreamChanged(stream("r", 8), false)
	bind(t, v, "x", "q", 5, 7)
	bind(t, v, "x", "r", 5, 8)
	b := fronttest.New()
	defer b.Close()
	removal := func(queue string) []core.Change {
		return fronttest.Planned(b.Cluster(), func(tx *front.Tx) { tx.Apply(v.RemoveQueue(tx, v.Queue("/", queue))...) })
	}
	if n := len(removal("r")); n != 2 {
		t.Errorf("%d changes while another binding stays", n)
	}
	v.StreamChanged(stream("r", 8), true)
	v.Documents([]core.Document{{Key: BindingKey("/", "x", true, "r", "k", nil), Revision: 9}})
	if n := len(removal("q")); n != 5 { // q, its binding, x, the binding to it, up
		t.Errorf("%d changes", n)
	}
}

func TestAPolicyAndArgumentsAreInForceTogether(t *testing.T) {
	v := NewView()
	v.Documents([]core.Document{
		document(t, PolicyKey("/", "weak"), Policy{Pattern: ".*", Priority: 1,
			Definition: PolicyDefinition{HaMode: "all"}}, 1),
		document(t, PolicyKey("/", "strong"), Policy{Pattern: "^q", Priority: 2, ApplyTo: "classic_queues",
			Definition: PolicyDefinition{HaMode: "exactly", HaParams: []byte("2"), HaPromote: "always",
				MaxLength: new(int64(10))}}, 2)})
	args := wire.Table(nil).PutInt("x-max-length", 5)
	for _, c := range []struct {
		name, kind string
		args       wire.Table
		copies     int
		mode       string
		length     int64
	}{
		{"q1", Classic, nil, 2, "mirror", 10},
		{"q1", Classic, args, 2, "mirror", 5},
		{"other", Classic, nil, copiesMax, "mirror", 0},
		{"q1", Quorum, args, 3, "majority", 5},
	} {
		l := Label{Kind: c.kind, Durable: true, Arguments: c.args}
		e := v.Effective("/", c.name, l)
		p, _ := e.Copies(l)
		if s := e.Settings(l); p.Copies != c.copies || p.Mode() != c.mode || s.LengthMax != c.length {
			t.Errorf("%+v: %+v, length %d", c, p, s.LengthMax)
		}
	}
	if p, _ := v.Effective("/", "q1", Label{Kind: Classic}).Copies(Label{}); p.Election != core.ElectAny {
		t.Error("ha-promote-on-failure=always is not in force")
	}
	if p, _ := v.Effective("/", "q1", Label{Kind: Classic, Exclusive: true}).Copies(
		Label{Kind: Classic, Exclusive: true}); p.Copies != 1 {
		t.Error("an exclusive queue is mirrored")
	}
}

func TestALocatorSaysWhereAQueueBegins(t *testing.T) {
	v := NewView()
	led := func(name string, by core.NodeID) {
		l, _ := json.Marshal(Label{Durable: true, Kind: Classic, Node: by})
		v.StreamChanged(&core.Stream{Definition: core.Definition{Name: StreamName("/", name), Labels: l},
			ID: core.StreamID(len(name)), Leader: by}, false)
	}
	led("a", 1)
	led("bb", 1)
	led("ccc", 2)
	with := func(key, value string) Label {
		l := Label{Durable: true, Kind: Classic, Node: 1}
		if key != "" {
			l.Arguments = wire.Table(nil).PutString(key, value)
		}
		return l
	}
	all, last := []core.NodeID{1, 2, 3}, func(n int) int { return n - 1 }
	for _, c := range []struct {
		l      Label
		living []core.NodeID
		want   core.NodeID
	}{
		{with("", ""), all, 1},
		{with("x-queue-leader-locator", "client-local"), all, 1},
		{with("x-queue-leader-locator", "balanced"), all, 3},
		{with("x-queue-leader-locator", "balanced"), []core.NodeID{1, 2}, 2},
		{with("x-queue-master-locator", "min-masters"), all, 3},
		{with("x-queue-leader-locator", "random"), []core.NodeID{1, 2}, 2},
		{with("x-queue-leader-locator", "balanced"), nil, 1},
	} {
		if got := v.Locate("/", "new", c.l, c.living, last); got != c.want {
			t.Errorf("%v, %v alive: node %d, want %d", c.l.Arguments, c.living, got, c.want)
		}
	}
	v.policies.list = setIn(nil, "/", "spread", core.Document{Value: []byte(
		`{"pattern":"^new","apply-to":"queues","definition":{"queue-master-locator":"min-masters"}}`)})
	if got := v.Locate("/", "new", with("", ""), all, last); got != 3 {
		t.Errorf("by policy: node %d, want 3", got)
	}
	exclusive := with("x-queue-leader-locator", "balanced")
	exclusive.Exclusive = true
	if got := v.Locate("/", "new", exclusive, all, last); got != 1 {
		t.Errorf("an exclusive queue begins at node %d, not with its connection", got)
	}
}

// superStream is what Kafka's topic k is to AMQP's clients, with a partition for each stream; 0: it is gone.
func superStream(ids ...core.StreamID) *sharing.View {
	s := &sharing.View{Owner: "kafka", Of: "k", With: "amqp", Name: "k"}
	for i, id := range ids {
		l := sharing.Log{Name: fmt.Sprint("kafka/k/", i), ID: core.StreamID(i + 100)}
		if id != 0 {
			l.Stream = &core.Stream{Definition: core.Definition{Name: l.Name}, ID: id}
		}
		s.Logs = append(s.Logs, l)
	}
	return s
}

func TestASuperStreamTakesEveryMessageOnce(t *testing.T) {
	v := NewView()
	v.StreamChanged(stream("k-2", 9), false) // a queue of AMQP's own has the name of one of its
	v.Shared(superStream(100, 0, 102, 103), false)
	bind(t, v, "amq.direct", "k-0", 0, 100)
	bind(t, v, "amq.direct", "k-3", 0, 103)
	v.Documents([]core.Document{document(t, BindingKey("/", "amq.direct", false, "k", "k", nil), BindingDoc{
		Source: "amq.direct", Destination: "k", Key: "k"}, 100)})
	for i := range 100 {
		if n := queues(v, "k", fmt.Sprint(i)); n != 1 {
			t.Fatalf("a message with the key %d goes to %d queues", i, n)
		}
	}
	if n := queues(v, "amq.direct", "k"); n != 2 {
		t.Errorf("two queues have what comes to them by two ways %d times", n)
	}
}

func TestAQueueThatWasRemovedIsNotBroughtBackByAnAnswer(t *testing.T) {
	v := NewView()
	s := &core.Stream{Definition: core.Definition{Name: StreamName("/", "q")}, ID: 1}
	v.StreamChanged(s, false)
	v.StreamChanged(s, true)
	if q := v.Saw(s); q == nil || q.Name != "q" {
		t.Errorf("the answer is about %+v", q)
	}
	if q := v.Queue("/", "q"); q != nil {
		t.Error("the queue is there again")
	}
}

func TestWhatSharedQueuesDeliverIsCounted(t *testing.T) {
	v := NewView()
	v.Shared(superStream(100, 101), false)
	check := func(_, _ string, all *Tally) {
		if all == nil {
			t.Fatal("a queue has no counters")
		}
	}
	v.EachQueue(check)
	v.EachExchange(check)
	if q := v.Queue("/", "k-1"); q == nil || q.Tally == nil {
		t.Errorf("the second queue is %+v", q)
	}
}

func TestAConnectionOwnsItsExclusiveQueues(t *testing.T) {
	v := NewView()
	mine, other := core.Owner{Node: 1, Incarnation: 2, Conn: 3}, core.Owner{Node: 1, Incarnation: 2, Conn: 4}
	exclusive := func(name string, id core.StreamID, o core.Owner) *core.Stream {
		s := stream(name, id)
		s.Owner, s.Labels = o, []byte(`{"kind":"classic","exclusive":true}`)
		return s
	}
	owns := func(o core.Owner, want ...core.StreamID) {
		t.Helper()
		var got []core.StreamID
		for _, q := range v.Owned("/", o) {
			got = append(got, q.Stream.ID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("connection %d owns %v, want %v", o.Conn, got, want)
		}
	}
	v.StreamChanged(exclusive("b", 1, mine), false)
	v.StreamChanged(exclusive("a", 2, mine), false)
	v.StreamChanged(exclusive("c", 3, other), false)
	v.StreamChanged(stream("d", 4), false)
	owns(mine, 2, 1)
	owns(other, 3)
	v.StreamChanged(exclusive("a", 2, mine), true)
	owns(mine, 1)
	v.StreamChanged(exclusive("b", 5, other), false) // another one has its name now
	owns(mine)
	owns(other, 5, 3)
}

func TestDeadLetterFollowsTheGivenVersionOfAQueue(t *testing.T) {
	v, known := NewView(), stream("q", 7)
	known.Queue.ForwardTo = []byte(`{"exchange":"known"}`)
	v.StreamChanged(known, false)
	for settings, want := range map[string]string{`{"exchange":"known"}`: "known", `{"exchange":"other"}`: "other", "": ""} {
		s := stream("q", 7)
		s.Queue.ForwardTo = []byte(settings)
		if d, ok := v.DeadLetter(s); d.Exchange != want || ok != (want != "") {
			t.Errorf("settings %q: got exchange %q, %v; want %q", settings, d.Exchange, ok, want)
		}
	}
}
