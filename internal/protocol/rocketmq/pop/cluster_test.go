package pop

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/pop/ledger"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// cluster runs services on an in-memory broker whose clock stands still. The results of the log and of the host are
// events that run on the test's goroutine, so that a test can delay or change them. The topic t is on the broker b1.
// Messages are named by a letter for the queue, which is a capital on other brokers, and their offset.
type cluster struct {
	*fronttest.Broker
	*client // of the first service
	t       *testing.T
	view    *topology.View
	nodes   []*Service
	clients []*client

	paused string     // the kinds of events that do not run
	order  *rand.Rand // of events; nil: first in, first out
	edit   func(kind string, r *core.Read, a *core.ReadAnswer)

	retries, priorityFactor int
	members                 []string
	unreadable              string // brokers
	slave                   bool
	generation              uint64
	committed               map[string]core.Offset // by queue
	failing                 string                 // the host's methods that fail

	mu      sync.Mutex
	events  []event
	results []event  // from the broker's goroutine; only step adds them to events, so that their order is fixed
	calls   []string // of the host
	reads   map[string][]core.Read
	logged  strings.Builder
}

type event struct {
	kind string
	at   core.Time
	do   func()
}

var errInjected = core.Fail("test", core.Unavailable, "injected")

func newCluster(t *testing.T, queues int) *cluster {
	c := &cluster{Broker: fronttest.New(), t: t, retries: 16, committed: map[string]core.Offset{}, reads: map[string][]core.Read{}}
	t.Cleanup(c.Close)
	c.view = topology.NewView(c, topology.GroupConf{}, 0)
	c.Streams().Watch(topology.Prefix, c.view.StreamChanged)
	c.topic("t", "", readable("b1", queues))
	c.client = c.connect(c.addNode())
	t.Cleanup(c.checkReleased)
	return c
}

func (c *cluster) addNode() *Service {
	h := host{c}
	s := New(c, c.view, Options{Node: h, Groups: h, Available: h, Offsets: h, Store: h, ClientIDs: h.Members,
		Bytes: 1 << 20, Log: slog.New(slog.NewTextHandler(&c.logged, nil))})
	c.nodes = append(c.nodes, s)
	c.settle()
	return s
}

func readable(broker string, queues int) topology.PartDoc {
	return topology.PartDoc{Group: broker, Read: queues, Perm: wire.PermRead, Numbers: make([]uint32, queues)}
}

func (c *cluster) topic(name, messageType string, parts ...topology.PartDoc) {
	doc := topology.TopicDoc{Parts: parts, Attributes: map[string]string{"message.type": messageType}}
	c.view.DocumentsChanged([]core.Document{{Key: "rocket/topic/" + name, Value: wire.Encode(&doc)}})
	for _, p := range c.view.Topic([]byte(name)).Parts {
		for _, q := range p.Queues {
			c.Streams().Define(core.Definition{Name: q.Name, Policy: core.Single(core.FlushEach)}, func(*core.Stream, error) {})
		}
	}
	c.settle()
}

func letter(broker string, id int) string {
	if broker != "b1" {
		return string(rune('A' + id))
	}
	return string(rune('a' + id))
}

func (c *cluster) queue(name string) *topology.Queue {
	for _, p := range c.view.Topic([]byte("t")).Parts {
		for _, q := range p.Queues {
			if letter(q.Group, q.ID) == name {
				return q
			}
		}
	}
	panic("unknown queue " + name)
}

// send appends a batch with one message for each letter of tags.
func (c *cluster) send(queue, tags string) { c.sendSized(queue, tags, 1) }

func (c *cluster) sendSized(queue, tags string, size int) {
	a := core.Append{Stream: c.queue(queue).Stream.Load().ID}
	for _, tag := range tags {
		a.Records = append(a.Records, core.Record{Key: wire.AppendProp(nil, "TAGS", string(tag)), Value: make([]byte, size)})
	}
	c.Log().Append([]core.Append{a})
	c.settle()
}

func (c *cluster) trim(q *topology.Queue, before core.Offset) {
	c.Broker.Log().Trim(core.Trim{Stream: q.Stream.Load().ID, Before: before}, func(core.Offset, error) {})
	c.settle()
}

// failOn makes an operation of the broker fail for the streams with a prefix.
func (c *cluster) failOn(operation, prefix string) {
	c.Fail(func(verb, name string) error {
		if verb == operation && strings.HasPrefix(name, prefix) {
			return errInjected
		}
		return nil
	})
}

func (c *cluster) post(kind string, after core.Time, do func()) {
	at := c.Now().Mono + after
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, event{kind, at, do})
}

// postResult is like post, for the broker's callbacks.
func (c *cluster) postResult(kind string, do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.results = append(c.results, event{kind, 0, do})
}

// step runs one event, and reports whether there was one.
func (c *cluster) step() bool {
	c.Idle()
	for _, client := range c.clients {
		client.poll()
	}
	c.Idle()
	c.mu.Lock()
	if c.events, c.results = append(c.events, c.results...), nil; c.order != nil {
		c.order.Shuffle(len(c.events), reflect.Swapper(c.events))
	}
	now, do := c.Now().Mono, func() {}
	i := slices.IndexFunc(c.events, func(e event) bool { return e.at <= now && !strings.Contains(c.paused, e.kind) })
	if i >= 0 {
		do = c.events[i].do
		c.events = slices.Delete(c.events, i, i+1)
	}
	c.mu.Unlock()
	do()
	return i >= 0
}

func (c *cluster) settle() {
	for steps := 0; c.step(); steps++ {
		if steps > 300 {
			c.t.Fatal("the services do not come to rest")
		}
	}
}

func (c *cluster) pause(kinds string) {
	c.paused = kinds
	c.settle()
}

// pass advances the clock, with a tick before and after.
func (c *cluster) pass(ms time.Duration) {
	for _, d := range []time.Duration{0, ms * time.Millisecond} {
		c.Advance(d)
		for _, s := range c.nodes {
			s.Tick(c.Now())
		}
		c.settle()
	}
}

// checkReleased checks that nothing remains of requests once their connections are closed.
func (c *cluster) checkReleased() {
	if c.t.Failed() {
		return
	}
	c.edit, c.paused = nil, ""
	c.Fail(nil)
	for _, client := range c.clients {
		client.disconnect()
	}
	c.pass(3000)
	for _, s := range c.nodes {
		c.equal("waiting requests, connections and claims", []int{s.waiting, len(s.pops), len(s.clerk.takes)}, []int{0, 0, 0})
		for _, d := range s.counters {
			c.equal("busy, and waiting in line", []any{d.busy, len(d.line)}, []any{false, 0})
		}
	}
}

func (c *cluster) equal(what string, got, want any) {
	c.t.Helper()
	if !reflect.DeepEqual(got, want) {
		c.t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

// called checks the calls with a prefix, and forgets all calls.
func (c *cluster) called(prefix, want string) {
	c.t.Helper()
	var got []string
	for _, call := range c.calls {
		if rest, ok := strings.CutPrefix(call, prefix+" "); ok {
			got = append(got, rest)
		}
	}
	c.calls = nil
	c.equal(prefix, strings.Join(got, ", "), want)
}

// readFrom checks the offsets of the reads of a kind since the last check.
func (c *cluster) readFrom(kind string, want ...core.Offset) {
	c.t.Helper()
	var got []core.Offset
	for _, r := range c.reads[kind] {
		got = append(got, r.Parts[0].From)
	}
	c.reads[kind] = nil
	c.equal(kind+" offsets", got, want)
}

// recorded checks the ledger's next offset of a queue, and the offsets of its unacknowledged messages.
func (c *cluster) recorded(queue string, next core.Offset, unacknowledged ...core.Offset) {
	c.t.Helper()
	k := ledger.Key{Group: "g", Stream: c.queue(queue).Stream.Load().ID}
	got := []core.Offset{c.s.clerk.l.Next(k)}
	held, _ := c.s.clerk.l.Held(k, 0, false, 1000)
	for _, h := range held {
		got = append(got, h.Offset)
	}
	c.equal("next and unacknowledged offsets", got, append([]core.Offset{next}, unacknowledged...))
}

func (c *cluster) note(call ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = append(c.calls, strings.TrimSpace(fmt.Sprintln(call...)))
}

func (c *cluster) failure(method string) error {
	if strings.Contains(c.failing, method) {
		return errInjected
	}
	return nil
}

func (c *cluster) Log() front.Log         { return eventLog{c.Broker.Log(), c} }
func (c *cluster) Streams() front.Streams { return reporting{c.Broker.Streams(), c} }
func (c *cluster) Cluster() front.Cluster { return syncing{c.Broker.Cluster(), c} }

type reporting struct {
	front.Streams
	c *cluster
}

func (r reporting) ReportUndecodable(_ core.StreamID, at core.Offset, _ error) {
	r.c.note("undecodable", at)
}

type syncing struct {
	front.Cluster
	c *cluster
}

func (s syncing) Sync(done func(error)) { s.c.post("sync", 0, func() { done(s.c.failure("Sync")) }) }

// eventLog turns results into events of the kinds read, watch, download, ledger, append and find.
type eventLog struct {
	front.Log
	c *cluster
}

func (l eventLog) Read(r core.Read, done func([]core.ReadAnswer)) {
	kind := "download"
	switch {
	case !r.Stable:
		kind = "ledger"
	case r.Polling:
		kind = "read"
	case r.Wait > 0:
		kind = "watch"
	}
	l.c.mu.Lock()
	l.c.reads[kind] = append(l.c.reads[kind], r)
	l.c.mu.Unlock()
	l.Log.Read(r, func(as []core.ReadAnswer) {
		l.c.postResult(kind, func() {
			if l.c.edit != nil {
				l.c.edit(kind, &r, &as[0])
			}
			done(as)
		})
	})
}

func (l eventLog) Append(as []core.Append) {
	for i, a := range as {
		if l.c.note("append", len(a.Records)); a.To != nil {
			as[i].To = told(func(err error) {
				l.c.postResult("append", func() { a.To.Appended(0, core.Appended{}, cmp.Or(err, l.c.failure("Append"))) })
			})
		}
	}
	l.Log.Append(as)
}

func (l eventLog) Find(f core.Find, done func(core.Found, error)) {
	l.c.note("find")
	l.Log.Find(f, func(found core.Found, err error) { l.c.postResult("find", func() { done(found, err) }) })
}

// host replaces all other components.
type host struct{ c *cluster }

func (h host) ReadRefusal(group, _ string) string {
	if group == "disabled" {
		return "the group is disabled"
	}
	return ""
}

func (h host) Of(string) *groupconfig.Group {
	return &groupconfig.Group{RetryMax: h.c.retries, Attributes: map[string]string{"priority.factor": fmt.Sprint(h.c.priorityFactor)}}
}

func (h host) Readable(_ *topology.Topic, b string) bool { return !strings.Contains(h.c.unreadable, b) }
func (h host) Members(string) []string                   { return h.c.members }
func (h host) SlaveServes(*core.Stream) bool             { return h.c.slave }

func (h host) Sync(do func(error)) {
	h.c.note("current", "offsets")
	h.c.post("offsets", 0, func() { do(nil) })
}

func (h host) After(d core.Time, do func(core.Now)) { h.c.post("timer", d, func() { do(h.c.Now()) }) }

func (h host) Resolve(_ string, q *topology.Queue, done func(core.Offset, bool, error)) {
	at, known := h.c.committed[letter(q.Group, q.ID)]
	h.c.post("resume", 0, func() { done(at, known, h.c.failure("Resume")) })
}

func (h host) Boundary(q *topology.Queue, kind core.FindKind, done func(core.Offset, error)) {
	h.c.Log().Find(core.Find{Stream: q.Stream.Load().ID, Kind: kind}, func(f core.Found, err error) {
		done(f.Offset, cmp.Or(err, h.c.failure(map[core.FindKind]string{core.FindStart: "FindStart", core.FindEnd: "FindEnd"}[kind])))
	})
}

// seek moves the group g.
func (c *cluster) seek(q *topology.Queue, to core.Offset) {
	c.s.Seek("g", map[*topology.Queue]core.Offset{q: to}, func(error) {})
}

func (h host) Generation(string, *topology.Queue) uint64 { return h.c.generation }

func (h host) CommitPopped(_ string, q *topology.Queue, at core.Offset, _ uint64) {
	h.c.note("commit", fmt.Sprint(letter(q.Group, q.ID), at))
}

func (h host) CountDelivered(_ string, q *topology.Queue, messages, bytes int) {
	h.c.note("got", letter(q.Group, q.ID), messages, bytes)
}

// Stored returns a message that takes 100 bytes plus its body. Its topic is the name of its broker.
func (h host) Stored(_ *record.Header, r *core.Record, scratch []byte, q *topology.Queue, at core.Offset, _ wire.Host) (wire.Message, []byte) {
	scratch = append(scratch, r.Key...)
	return wire.Message{Topic: []byte(q.Group), Queue: int32(q.ID), QueueOffset: int64(at), Body: r.Value, Props: scratch}, scratch
}

func (h host) DeadLetter(_ string, _ *topology.Queue, m *wire.Message, _ core.Time, done func(error)) {
	h.c.note("bury", nameOf(m), string(wire.Prop(m.Props, "TAGS")))
	h.c.post("bury", 0, func() { done(h.c.failure("Bury")) })
}

// nameOf adds a quote to the name of a message for each earlier delivery.
func nameOf(m *wire.Message) string {
	return fmt.Sprint(letter(string(m.Topic), int(m.Queue)), m.QueueOffset, strings.Repeat("'", int(m.Reconsumed)))
}
