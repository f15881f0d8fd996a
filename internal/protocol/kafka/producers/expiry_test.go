package producers

import (
	"log/slog"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/settings"
)

type expiryRecorder struct {
	*fronttest.Broker
	checked []core.StreamID
}

func (r *expiryRecorder) ExpireProducers(x core.ProducerExpiry, done func()) {
	r.checked = append(r.checked, x.Stream)
	done()
}

func newExpiry(b *expiryRecorder, later func(core.Time, func())) *Expiry {
	return NewExpiry(&env.Node{Core: b, Now: b.Now, Later: later}, settings.NewBrokerStore(1, map[string]string{}, slog.Default()))
}

func TestCopiesThatAreShortOfMemoryAreCheckedEverySecond(t *testing.T) {
	const largeCopy, smallCopy, largeOwn = 1, 2, 3
	b := &expiryRecorder{Broker: fronttest.New()}
	b.SetNodes([]core.NodeInfo{{Peer: b.Self(), Alive: true, Self: true,
		Health: core.Health{LargeStates: []core.StreamID{largeCopy, largeOwn}}}})
	var timers []func()
	f := newExpiry(b, func(_ core.Time, do func()) { timers = append(timers, do) })
	runTimer := func() {
		if len(timers) != 1 {
			t.Fatalf("%d timers, want 1", len(timers))
		}
		do := timers[0]
		timers = nil
		do()
	}
	setRole := func(id core.StreamID, role core.Role) {
		f.TrackCopy(&core.Stream{ID: id, Leader: b.Self().Node, Definition: core.Definition{Role: role}}, false)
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

func TestProducersExpireEarlyOnlyByDefaultAndIfMemoryIsShort(t *testing.T) {
	const day = 86_400_000
	for name, c := range map[string]struct {
		id      core.StreamID
		role    core.Role
		started map[string]string
		want    int64
	}{
		"short of memory": {1, core.RoleOwn, nil, earlyExpiryMs},
		"enough memory":   {2, core.RoleOwn, nil, day},
		"copy":            {1, core.RoleFollowing, nil, day},
		"configured":      {1, core.RoleOwn, map[string]string{settings.ProducerExpiration: "172800000"}, 2 * day},
	} {
		s := &core.Stream{ID: c.id, Definition: core.Definition{Role: c.role}}
		if got := idleMs(&settings.Broker{Started: c.started}, s, []core.StreamID{1}); got != c.want {
			t.Errorf("%s: producers expire after %d ms, want %d", name, got, c.want)
		}
	}
}

func TestBatchesCauseOneCheckOfThePartitionsThatAreShortOfMemory(t *testing.T) {
	b := &expiryRecorder{Broker: fronttest.New()}
	for _, name := range []string{"large", "small"} {
		b.Streams().Define(core.Definition{Name: name, Policy: core.Policy{Copies: 1, MinInSync: 1}}, func(_ *core.Stream, err error) {
			if err != nil {
				t.Fatal(err)
			}
		})
	}
	b.Idle()
	want := []core.StreamID{b.Streams().Lookup("large").ID}
	b.SetNodes([]core.NodeInfo{{Peer: b.Self(), Alive: true, Self: true, Health: core.Health{LargeStates: want}}})
	f := newExpiry(b, func(_ core.Time, do func()) { do() })
	for _, elapsed := range []core.Time{0, checkIntervalMin} {
		b.checked = nil
		f.CheckMemory(b.Now().Mono + elapsed)
		f.CheckMemory(b.Now().Mono)
		if !slices.Equal(b.checked, want) {
			t.Errorf("after %v: checked the streams %v, want %v", elapsed, b.checked, want)
		}
	}
}
