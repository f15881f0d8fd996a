package dispatch

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/wire"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/machinetest"
)

// world is a machine under faults, and the queues of its parent topic.
type world struct {
	*machinetest.World
	fail   func(string, ...any)
	parent Parent
	queues map[string][]Arrival
	starts map[string]core.Offset
}

func newWorld(seed uint64, bug string, fail func(string, ...any)) *world {
	w := &world{fail: fail, parent: Parent{Queues: []string{"b/0", "b/1"}}, queues: map[string][]Arrival{},
		starts: map[string]core.Offset{}}
	w.World = machinetest.New(seed, machinetest.Config{Fail: fail, Bug: bug, Time: 20 * core.Millisecond, Answer: w.scan,
		New: func() statemachine.Machine { return New(func() Parent { return w.parent }) }})
	return w
}

func (w *world) scan(question any) any {
	s := question.(Scan)
	all := w.queues[s.Queue]
	end := core.Offset(len(all))
	from := min(max(s.Offset, w.starts[s.Queue]), end)
	next := min(from+4096, end)
	return &Scanned{Start: w.starts[s.Queue], Next: next, End: end, Messages: all[from:next]}
}

// send appends a message to each lite topic, and returns where the last one is.
func (w *world) send(topics ...string) (at Place) {
	for _, topic := range topics {
		at.Queue = w.parent.Queues[topic[0]%2]
		at.Offset = core.Offset(len(w.queues[at.Queue]))
		w.queues[at.Queue] = append(w.queues[at.Queue], Arrival{topic, at.Offset, w.Now.Wall})
	}
	return at
}

// ask sends a request as another node would. The answer is nil if none comes.
func (w *world) ask(q Request, then func(*Answer)) {
	var sent Request
	if err := wire.Decode(wire.Append(nil, q.Fields), sent.Fields); err != nil {
		w.fail("%v", err)
	}
	w.Ask(statemachine.Event{What: &sent}, func(answer any, ok bool) {
		var a Answer
		if !ok || wire.Decode(wire.Append(nil, answer.(*Answer).Fields), a.Fields) != nil || a.Code == Again {
			then(nil)
			return
		}
		then(&a)
	})
}

// observed is what consumers know about one lite topic of their group.
type observed struct {
	sent   []Place
	tried  map[int64]bool       // somebody asked to acknowledge it
	acked  map[int64]bool       // and was told that it is
	hidden map[int64]core.Stamp // a consumer has it until then
}

// consumer takes messages, and acknowledges most of them.
type consumer struct {
	w          *world
	client     Client
	topics     map[string]*observed
	subscribed bool
	busy       bool
	round      int64
	has        []Message
}

func (c *consumer) act() {
	if c.busy {
		return
	}
	q := Request{Op: Take, Client: c.client, Rules: Rules{Quota: 10}, Max: 5, Invisible: 1000, Wait: 100 * core.Millisecond}
	switch {
	case !c.subscribed:
		q.Op, q.Names = Subscribe, []string{"a", "b", "c"}
	case len(c.has) > 0 && !c.w.Calm && c.w.Rand.IntN(20) == 0:
		c.has = nil
	case len(c.has) > 0:
		q.Op, q.Round, q.Messages = Ack, c.round, c.has[:1]
		c.topics[c.has[0].Topic].tried[c.has[0].Position] = true
	}
	asked := c.w.Now.Wall
	c.busy = true
	c.w.ask(q, func(a *Answer) {
		switch c.busy = false; {
		case a == nil:
		case q.Op == Subscribe:
			c.subscribed = true
		case q.Op == Take:
			c.round, c.has = a.Round, a.Messages
			c.check(asked + q.Invisible)
		case a.Code == OK:
			c.topics[c.has[0].Topic].acked[c.has[0].Position], c.has = true, c.has[1:]
		default:
			c.has = nil
		}
	})
}

func (c *consumer) check(until core.Stamp) {
	for i, m := range c.has {
		t := c.topics[m.Topic]
		switch {
		case m.Position >= int64(len(t.sent)) || t.sent[m.Position] != m.Place:
			c.w.fail("%v is not the message at that position", m)
		case t.acked[m.Position]:
			c.w.fail("%v was acknowledged, and comes again", m)
		case t.hidden[m.Position] > c.w.Now.Wall:
			c.w.fail("%v has two consumers", m)
		}
		for p := range m.Position {
			if !t.tried[p] && !slices.ContainsFunc(c.has[:i], func(o Message) bool { return o.Topic == m.Topic && o.Position == p }) {
				c.w.fail("%v overtakes position %d", m, p)
			}
		}
		t.hidden[m.Position] = until
	}
}

func play(seed uint64, bug string, fail func(string, ...any)) {
	w := newWorld(seed, bug, fail)
	topics := map[string]*observed{}
	for _, name := range []string{"a", "b", "c"} {
		topics[name] = &observed{tried: map[int64]bool{}, acked: map[int64]bool{}, hidden: map[int64]core.Stamp{}}
	}
	var consumers []*consumer
	for i := range 3 {
		consumers = append(consumers, &consumer{w: w, client: Client{"group", fmt.Sprint(i)}, topics: topics})
	}
	for step := range 5000 {
		if w.Calm = step >= 2500; !w.Calm && w.Rand.IntN(10) == 0 {
			name := string(rune('a' + w.Rand.IntN(3)))
			topics[name].sent = append(topics[name].sent, w.send(name))
		}
		consumers[w.Rand.IntN(len(consumers))].act()
		w.Step()
	}
	for name, t := range topics {
		if left := w.Machine().(*Machine).describe(&Request{Client: Client{Group: "group"}}).Lag; left > 0 || len(t.tried) != len(t.sent) {
			fail("%s: %d of %d messages were consumed; the lag is %d", name, len(t.tried), len(t.sent), left)
		}
	}
}

func TestEveryMessageComesInOrderUntilItIsAcknowledged(t *testing.T) {
	for seed := range uint64(25) {
		play(seed, "", func(format string, args ...any) { t.Fatalf("seed %d: %s", seed, fmt.Sprintf(format, args...)) })
	}
}

func TestPlantedBugsAreCaught(t *testing.T) {
	if missed := machinetest.Catches(20, machinetest.Bugs, play); len(missed) > 0 {
		t.Errorf("not caught: %q", missed)
	}
}
