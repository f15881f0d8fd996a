package admin

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/fronttest"
)

func TestNodesThatDieReturnAndAreDrainedAreRemembered(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	e := events.NewEvents(nil)
	w := &watcher{core: b, events: e, first: true, led: map[core.StreamID]core.NodeID{}, taken: map[core.NodeID]*takeover{}}
	two := core.NodeInfo{Peer: core.Peer{Node: 2, Incarnation: 7}, Alive: true}
	w.look([]core.NodeInfo{two}, 1)
	for _, change := range []func(){
		func() { two.Silent = true }, func() { two.Alive = false }, func() { two.Alive, two.Silent = true, false },
		func() { two.Incarnation = 8 }, func() { two.Draining = true }, func() { two.Cramped = true },
		func() { two.Cramped = false; two.Leads = true },
	} {
		change()
		w.look([]core.NodeInfo{two}, 1)
	}
	w.look(nil, 2)
	for i, name := range []string{"amqp/mqtt/sessions/2", "kafka/clicks/0", "amqp/q/shop/carts"} {
		s := &core.Stream{ID: core.StreamID(i + 1), Definition: core.Definition{Name: name}, Leader: 9}
		w.stream(s, false)
		s.Leader = 0
		w.stream(s, false)
		s.Leader = b.Self().Node
		w.stream(s, false)
	}
	w.look(nil, 2)
	var got []string
	for _, v := range e.Since(0, "") {
		got = append(got, v.Kind+": "+v.Text)
	}
	slices.Reverse(got)
	want := []string{"node: node 1 cannot reach node 2", "node: node 2 is down", "node: node 2 is back up",
		"node: node 2 restarted", "node: node 2 is draining", "node: node 2 is low on disk space and is rejecting new messages",
		"node: node 2 has enough disk space again", "election: node 2 became the metadata leader", "node: node 2 was removed",
		"version: cluster version changed from 1 to 2",
		"election: node 1 took over leadership from node 9: clicks/0, carts (vhost shop), plus 1 internal stream"}
	slices.Sort(got) // those of one moment have no order
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestWhatSeveralNodesSawIsListedOnce(t *testing.T) {
	dead := events.Event{At: 1000, Node: 2, Kind: events.EventNode, Text: "node 2 is down"}
	later, again := dead, dead
	later.At, again.At = 1900, 60_000
	refused := events.Event{At: 1500, Node: 1, Kind: events.EventRefused, Text: "no"}
	got := merged([]events.Event{later, refused, dead, again, refused})
	if want := []events.Event{again, refused, refused, dead}; !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
}

func TestLossAndReturnOfTheMajorityAreLoggedOnce(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	var log strings.Builder
	w := &watcher{core: b, events: events.NewEvents(nil), first: true}
	w.events.Log = slog.New(slog.NewTextHandler(&log, nil))
	for _, doubted := range []bool{true, false, true, true, false, false} {
		w.look([]core.NodeInfo{{Peer: core.Peer{Node: 1}, Self: true, Alive: true, Doubted: doubted}}, 1)
	}
	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	if len(lines) != 2 || !strings.Contains(lines[0], "lost contact") || !strings.Contains(lines[1], "regained contact") {
		t.Errorf("got %q, want one loss and one return", lines)
	}
}

func TestSlowNodeIsRememberedOnce(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	w := &watcher{core: b, events: events.NewEvents(nil), first: true}
	slow := func(r core.Resource) core.Health {
		return core.Health{Reported: true, Pace: core.Pace{Slow: true, Bottleneck: r}}
	}
	healthy, network := core.Health{Reported: true}, slow(core.NetworkResource)
	for _, h := range []core.Health{healthy, network, {}, network, healthy, slow(core.CPUResource)} {
		w.look([]core.NodeInfo{{Peer: core.Peer{Node: 2}, Alive: true, Health: h}}, 1)
	}
	var got []string
	for _, e := range w.events.Since(0, "") {
		got = append(got, e.Text)
	}
	slices.Sort(got)
	want := []string{"node 2 is short of CPU time", "node 2 keeps up with the other nodes again", "the network of node 2 is slow"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
