package dispatch

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/statemachine"
)

// driver runs a machine with exact times and without random faults. It checks the machine's invariants after each step.
type driver struct {
	t      *testing.T
	m      *Machine
	now    core.Now
	parent Parent
	rules  Rules
	queues map[string]*parentQueue

	store    map[string][]byte
	write    *statemachine.Write // in flight
	stalled  bool                // writes do not complete
	timers   map[string]core.Time
	answers  map[uint64]*Answer
	answered []uint64 // in order
	id       uint64   // of the last request
	notes    int
	last     *Answer // the last one with messages

	writtenAt core.Stamp // of the last record
}

// parentQueue is a queue of the parent topic. A scan waits until its answer would be news.
type parentQueue struct {
	Scanned // Messages are all that were ever stored
	scan    *statemachine.Ask
	told    *Scanned
	scans   int
}

func newDriver(t *testing.T, rules Rules) *driver {
	rules.Quota = cmp.Or(rules.Quota, 100)
	d := &driver{t: t, now: core.Now{Mono: core.Second, Wall: 1_000_000}, rules: rules, parent: Parent{Queues: []string{"x/0", "y/0"}},
		queues: map[string]*parentQueue{"x/0": {}, "y/0": {}, "z/0": {}}, store: map[string][]byte{}, answers: map[uint64]*Answer{}}
	d.restart()
	return d
}

func (d *driver) load() *Machine {
	m := New(func() Parent { return d.parent })
	for key, value := range d.store {
		m.Apply(nil, 0, &core.Record{Key: []byte(key), Value: []byte("outdated")})
		m.Apply(nil, 0, &core.Record{Key: []byte(key), Value: value, Stamp: d.writtenAt})
	}
	return m
}

func (d *driver) restart() {
	d.m, d.write, d.timers = d.load(), nil, map[string]core.Time{}
	for _, q := range d.queues {
		q.scan, q.told = nil, nil
	}
	d.turn(func(out *statemachine.Effects) { d.m.Lead(d.now, out) })
	d.settle()
}

func (d *driver) turn(do func(*statemachine.Effects)) {
	var out statemachine.Effects
	do(&out)
	d.notes += len(out.Notes)
	d.reply(out.Replies)
	for _, w := range out.Wakes {
		if d.timers[w.Key] = w.At; w.At == 0 {
			delete(d.timers, w.Key)
		}
	}
	for _, w := range out.Writes {
		if d.write != nil {
			d.t.Fatal("two writes are in flight")
		}
		d.write = &w
	}
	for _, ask := range out.Asks {
		q := d.queues[ask.What.(Scan).Queue]
		if q.scan != nil {
			d.t.Fatalf("two scans are in flight: %+v", ask.What)
		}
		q.scan = &ask
		q.scans++
	}
}

func (d *driver) reply(replies []statemachine.Reply) {
	for _, r := range replies {
		if d.answers[r.ID] != nil || r.What.(*Answer) == nil {
			d.t.Fatalf("request %d was answered twice, or with nil", r.ID)
		}
		d.answers[r.ID], d.answered = r.What.(*Answer), append(d.answered, r.ID)
	}
}

func (d *driver) finishWrite(err error) {
	w := d.write
	if d.write = nil; err == nil {
		for _, r := range w.Records {
			d.store[string(r.Key)], d.writtenAt = r.Value, r.Stamp
			d.m.Apply(nil, 0, &r)
		}
		d.reply(w.Replies)
	}
	d.turn(func(out *statemachine.Effects) { w.Then(d.now, err, out) })
}

func (d *driver) finishScan(q *parentQueue) bool {
	if q.scan == nil {
		return false
	}
	ask, s := q.scan, q.Scanned
	s.Next = core.Offset(len(s.Messages))
	s.End = max(s.End, s.Next)
	s.Messages = s.Messages[min(max(ask.What.(Scan).Offset, s.Start), s.Next):]
	if !s.Failed && ask.What == (Scan{Place{ask.What.(Scan).Queue, s.Next}, s.Origin}) && q.told != nil &&
		q.told.Start == s.Start && q.told.End == s.End && q.told.Removed == s.Removed && !q.told.Failed {
		return false
	}
	q.scan, q.told = nil, &s
	d.turn(func(out *statemachine.Effects) { ask.Then(d.now, &s, out) })
	return true
}

// settle completes writes and scans until none is left.
func (d *driver) settle() {
	d.t.Helper()
	for range 100 {
		if d.write != nil && !d.stalled {
			d.finishWrite(nil)
		} else if !d.finishScan(d.queues["x/0"]) && !d.finishScan(d.queues["y/0"]) && !d.finishScan(d.queues["z/0"]) {
			d.checkInvariants()
			return
		}
	}
	d.t.Fatal("the machine does not come to rest")
}

// pass advances the clock, and then fires the timers that are due.
func (d *driver) pass(ms core.Stamp) {
	d.t.Helper()
	d.now.Wall += ms
	d.now.Mono += core.Time(ms) * core.Millisecond
	for _, key := range slices.Sorted(maps.Keys(d.timers)) {
		if at, set := d.timers[key]; set && at <= d.now.Mono {
			delete(d.timers, key)
			d.turn(func(out *statemachine.Effects) { d.m.Step(d.now, &statemachine.Event{Key: key}, out) })
		}
	}
	d.settle()
}

// send appends a message to each of the lite topics, which are separated by spaces.
func (d *driver) send(queue, topics string) {
	d.t.Helper()
	q := d.queues[queue]
	for _, topic := range strings.Fields(topics) {
		q.Messages = append(q.Messages, Arrival{topic, core.Offset(len(q.Messages)), d.now.Wall})
	}
	d.settle()
}

// ask returns nil if the request waits. client is an ID in the group g, or GROUP/ID.
func (d *driver) ask(client string, q Request) *Answer {
	d.t.Helper()
	q.Client, q.Rules = Client{"g", client}, d.rules
	if group, id, ok := strings.Cut(client, "/"); ok {
		q.Client = Client{group, id}
	}
	d.id++
	d.turn(func(out *statemachine.Effects) { d.m.Step(d.now, &statemachine.Event{ID: d.id, What: &q}, out) })
	d.settle()
	return d.answers[d.id]
}

// expect compares a summary of the answer: its code, its evictions as -TOPIC, and its messages as topic, position and a
// quote for each earlier delivery.
func (d *driver) expect(client string, q Request, want string) {
	d.t.Helper()
	got := []string{"waits"}
	if a := d.ask(client, q); a != nil {
		got = []string{[]string{OK: "", Again: "again", OverQuota: "quota", Expired: "expired", Unknown: "unknown"}[a.Code]}
		for _, name := range a.Evicted {
			got = append(got, "-"+name)
		}
		for _, m := range a.Messages {
			got, d.last = append(got, fmt.Sprint(m.Topic, m.Position, strings.Repeat("'", int(m.Deliveries-1)))), a
			if stored := d.queues[m.Queue].Messages[m.Offset]; stored.Topic != m.Topic {
				d.t.Fatalf("%+v refers to %+v", m, stored)
			}
		}
	}
	if got := strings.TrimSpace(strings.Join(got, " ")); got != want {
		d.t.Fatalf("got %q, want %q", got, want)
	}
}

func take(limit int) Request { return Request{Op: Take, Max: limit, Invisible: 500} }

func names(op Op, list string) Request { return Request{Op: op, Names: strings.Fields(list)} }

// receipt returns a request about one message of the last delivery.
func (d *driver) receipt(op Op, i int, invisible core.Stamp) Request {
	return Request{Op: op, Round: d.last.Round, Messages: d.last.Messages[i : i+1], Invisible: invisible}
}

func (d *driver) equal(what string, got, want any) {
	d.t.Helper()
	if !reflect.DeepEqual(got, want) {
		d.t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

// durable lists the state that must survive a failover, with the indexes and counters that derive from it.
func durable(m *Machine) []string {
	all := []string{fmt.Sprint(m.Size())}
	for _, q := range m.queues {
		all = append(all, fmt.Sprint("queue ", q.number, q.name, q.next, q.origin))
	}
	for _, t := range m.sweep {
		all = append(all, fmt.Sprintf("topic %s %d %d %x %v %d", t.name, t.first, t.end, t.pages, t.last, t.newest))
		for _, c := range t.cursors {
			all = append(all, fmt.Sprint("cursor ", t.name, c.group, c.next, c.unacked, c.round, c.attempt))
		}
	}
	for who, s := range m.subscribers {
		if len(s.names) > 0 {
			all = append(all, fmt.Sprint("subscriber ", who, s.names))
		}
	}
	for name, readers := range m.readers {
		all = append(all, fmt.Sprint("readers ", name, len(readers)))
	}
	for a, cursors := range m.attempts {
		all = append(all, fmt.Sprint("attempt ", a, len(cursors)))
	}
	slices.Sort(all)
	return all
}

func (d *driver) checkInvariants() {
	d.t.Helper()
	m := d.m
	if m.writing || len(d.store) > 1000 {
		return
	}
	successor := d.load()
	successor.now, successor.out = d.now, &statemachine.Effects{}
	successor.restore()
	d.equal("state after a failover", durable(successor), durable(m))
	d.equal("invalid records", len(successor.out.Notes), d.notes)
	d.equal("timers", slices.Sorted(maps.Keys(m.timers)), slices.Sorted(maps.Keys(d.timers)))
	d.equal("lite topics and loaded records", []int{len(m.topics), len(m.loaded)}, []int{len(m.sweep), 0})
	timers, wildcards := 1, 0
	for _, t := range m.sweep {
		for _, c := range t.cursors {
			if left := c.blocked() - d.now.Wall; left > 0 {
				d.equal("timer of a delivery", d.timers[c.key()]-d.now.Mono, core.Time(left)*core.Millisecond)
				timers++
			}
		}
	}
	for _, q := range m.queues {
		if q.scanning && d.queues[q.name].scan == nil {
			timers++
		}
	}
	for _, s := range m.subscribers {
		if timers += 1 + len(s.waiting); s.ID == "" {
			wildcards++
		}
		d.equal("ready lite topics", slices.Sorted(slices.Values(s.ready)), slices.Sorted(maps.Keys(s.queued)))
		for _, t := range m.sweep {
			if (s.ID == "" || s.names[t.name]) && m.available(t, s.Group) && !s.queued[t.name] {
				d.t.Fatalf("%v was not offered %s", s.Client, t.name)
			}
		}
	}
	d.equal("timers and wildcard subscribers", []int{len(m.timers), len(m.wildcards)}, []int{timers, wildcards})
}
