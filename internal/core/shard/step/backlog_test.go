package step

import (
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
)

func messageFrom(n core.NodeID, m core.Message) Event {
	return Event{Kind: Message, Peer: core.Peer{Node: n}, Msg: m}
}

func TestOnlyUrgentEventsOvertakeABacklog(t *testing.T) {
	work := messageFrom(2, &core.Replicate{Stream: core.CatalogStream + 1})
	for name, c := range map[string]struct {
		event     Event
		overtakes bool
	}{
		"heartbeat":      {messageFrom(2, &core.Beat{}), true},
		"lease":          {messageFrom(2, &core.BeatAnswer{}), true},
		"suspicion":      {messageFrom(2, &core.Suspect{}), true},
		"metadata":       {messageFrom(2, &core.Replicate{Stream: core.CatalogStream}), true},
		"command":        {messageFrom(2, &core.Request{Body: &core.Propose{}}), true},
		"read index":     {messageFrom(2, &core.Response{Body: &core.ReadIndexDone{}}), true},
		"metadata write": {Event{Kind: Flushed, Metadata: true}, true},
		"other link":     {Event{Kind: LinkUp, Peer: core.Peer{Node: 3}}, true},
		"same link":      {Event{Kind: LinkDown, Peer: core.Peer{Node: 2}}, false},
		"stream write":   {Event{Kind: Flushed}, false},
		"append":         {messageFrom(2, &core.Request{Body: &core.Enter{}}), false},
		"client":         {Event{Kind: Asked, Ask: scoped{}}, false},
	} {
		var b Backlog
		c.event.ID = 1
		b.Add(0, []Event{work, work, c.event})
		overtook := b.Next(0, 1)[0].ID == 1
		if overtook != c.overtakes {
			t.Errorf("%s: overtook is %v, want %v", name, overtook, c.overtakes)
		}
	}
}

func TestBacklogKeepsTheOrderOfLinksAndStreams(t *testing.T) {
	const count = 60
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var b Backlog
		var got []Event
		for id := range uint64(count) {
			e := messageFrom(core.NodeID(1+rng.IntN(3)), &core.Leading{})
			switch rng.IntN(6) {
			case 0:
				e.Kind, e.Msg = LinkUp, nil
			case 1, 2:
				e.Msg = &core.Beat{}
			}
			e.ID = id
			b.Add(0, []Event{e})
			if rng.IntN(5) == 0 {
				got = append(got, b.Next(0, 2)...)
			}
		}
		got = b.Drain(0, got)
		if len(got) != count {
			t.Fatalf("seed %d: got %d events, want %d", seed, len(got), count)
		}
		for i, e := range got {
			for _, passed := range got[i:] {
				ordered := !e.urgent() || e.changesLink() && passed.changesLink() ||
					e.Peer == passed.Peer && (e.changesLink() || passed.urgent())
				if ordered && passed.ID < e.ID {
					t.Fatalf("seed %d: %+v overtook %+v", seed, e, passed)
				}
			}
		}
	}
}

func TestDelayOmitsTheLongestStep(t *testing.T) {
	var b Backlog
	now := core.Hour
	delays := func(steps ...core.Time) (all []core.Time) {
		for _, took := range steps {
			now += took
			b.Next(now, 1)
			all = append(all, b.TakeDelay())
		}
		return all
	}
	b.Add(now, make([]Event, 5))
	got := delays(0, 10, 10, core.Minute)
	b.Add(now, make([]Event, 3)) // these have not waited for the pause
	got = append(got, delays(10, 10, 10, 10, 10)...)
	if want := []core.Time{0, 0, 10, 20, 30, 10, 20, 30, 0}; !slices.Equal(got, want) {
		t.Errorf("got the delays %v, want %v", got, want)
	}
}

func TestGrowingBacklogKeepsItsEventsInPlaceAndInOrder(t *testing.T) {
	const count = 5*backlogChunk + 3
	var b Backlog
	b.Add(0, []Event{{ID: 0}})
	first := &b.ordinary[0][0]
	for id := uint64(1); id < count; id++ {
		b.Add(0, []Event{{ID: id}})
	}
	if first != &b.ordinary[0][0] {
		t.Error("the first event was copied")
	}
	for want := range uint64(2 * count) {
		got := b.Next(0, 1)[0].ID
		if got != want {
			t.Fatalf("got event %d, want %d", got, want)
		}
		if want < count {
			b.Add(0, []Event{{ID: count + want}})
		}
	}
	if b.Len() != 0 {
		t.Errorf("%d events are left, want none", b.Len())
	}
}

// scoped is a request that has nothing but its scope.
type scoped Scope

func (s scoped) Scope() Scope { return Scope(s) }
