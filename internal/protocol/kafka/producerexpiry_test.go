package kafka

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
)

type expiryRecorder struct {
	*fronttest.Broker
	checked []core.StreamID
}

func (r *expiryRecorder) ExpireProducers(x core.ProducerExpiry, done func()) {
	r.checked = append(r.checked, x.Stream)
	done()
}

func TestCopiesThatAreShortOfMemoryAreCheckedEverySecond(t *testing.T) {
	const largeCopy, smallCopy, largeOwn = 1, 2, 3
	b := &expiryRecorder{Broker: fronttest.New()}
	b.SetNodes([]core.NodeInfo{{Peer: b.Self(), Alive: true, Self: true,
		Health: core.Health{LargeStates: []core.StreamID{largeCopy, largeOwn}}}})
	var timers []func()
	f := New(b, Config{Now: b.Now, Later: func(_ core.Time, do func()) { timers = append(timers, do) }})
	timers = nil
	runTimer := func() {
		if len(timers) != 1 {
			t.Fatalf("%d timers, want 1", len(timers))
		}
		do := timers[0]
		timers = nil
		do()
	}
	setRole := func(id core.StreamID, role core.Role) {
		f.trackCopy(&core.Stream{ID: id, Leader: b.Self().Node, Definition: core.Definition{Role: role}}, false)
	}
	for range 2 {
		b.checked = nil
		setRole(largeCopy, core.RoleFollowing)
		setRole(smallCopy, core.RoleFollowing)
		setRole(largeOwn, core.RoleOwn)
		for range 4 { // a check takes two
			runTimer()
		}
		setRole(largeCopy, core.RoleOwn)
		setRole(smallCopy, core.RoleOwn)
		runTimer()
		if want := []core.StreamID{largeCopy, largeCopy}; !slices.Equal(b.checked, want) || len(timers) > 0 {
			t.Fatalf("checked the streams %v, and %d timers remain; want %v and none", b.checked, len(timers), want)
		}
	}
}
