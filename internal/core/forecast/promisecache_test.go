package forecast

import (
	"reflect"
	"testing"

	"trine/internal/core"
)

// Each variant directly follows the plain stream, so that a field that the cache ignores returns a stale promise.
func TestCachedPromisesEqualComputedOnes(t *testing.T) {
	lagging := &core.Survey{Leads: true, Held: 9, Copies: []core.CopyState{{Disk: 1, Last: 9, InSync: true},
		{Disk: 2, Last: 1, InSync: true, Lag: core.Minute}, {Disk: 3, Last: 9, InSync: true}}}
	surveys := []*core.Survey{quiesced, nil, {}, lagging, {Leads: true, Stalled: core.Minute}, {Leads: true, Damaged: []core.DiskID{2}}}
	variants := []func(*core.Stream){
		func(*core.Stream) {},
		func(s *core.Stream) { s.Changing = true },
		func(s *core.Stream) { s.Queue = &core.QueueSettings{} },
		func(s *core.Stream) { s.Leader = 0 },
		func(s *core.Stream) { s.Policy.MinZones = 2 },
		func(s *core.Stream) { s.Policy.Copies = 5 },
		func(s *core.Stream) { s.Members[len(s.Members)-1].InSync = false },
		func(s *core.Stream) { s.Witness = core.Member{Node: 4, Disk: 4, InSync: true} },
	}
	policies := []core.Policy{core.Single(core.FlushEach), core.Majority(3), core.InSync(3, 2, core.FlushLazy), core.Primary(3, core.FlushEach)}
	for _, nodes := range [][]core.NodeInfo{cluster(5, 2), cluster(5, 2, 1), cluster(5, 2, 1, 3)} {
		cache := NewPromiseCache(NewOutlook(nodes))
		check := func(s *core.Stream, leader *core.Survey) {
			if got, want := cache.Promise(s, leader), cache.Outlook.Promise(s, leader); !reflect.DeepEqual(got, want) {
				t.Fatalf("stream %+v with the survey %+v: got %+v, want %+v", s, leader, got, want)
			}
		}
		for _, policy := range policies {
			for _, change := range variants {
				for _, survey := range surveys {
					s := kept(policy, nodes, 0)
					change(s)
					check(kept(policy, nodes, 0), quiesced)
					check(s, survey)
				}
			}
		}
		for home := core.NodeID(1); home <= 3; home++ {
			s := kept(core.Primary(3, core.FlushEach), nodes, 0)
			s.Leader, s.Home = 0, home
			check(s, nil)
			s = kept(core.Pair(3, 1, core.FlushLazy), nodes, 0)
			s.Leader, s.Home = 0, home
			check(s, nil)
			s = new(*s)
			s.ComparingLogs = true
			check(s, nil)
		}
	}
}

func TestCacheKeepsPromisesOfSeveralPlacements(t *testing.T) {
	nodes := cluster(5, 1)
	a, b := kept(core.Majority(3), nodes, 0), kept(core.Majority(3), nodes, 0)
	b.Members[2] = core.Member{Node: 4, Disk: 4, InSync: true}
	cache := NewPromiseCache(NewOutlook(nodes))
	cache.Promise(a, quiesced)
	cache.Promise(b, quiesced)
	entries, scratch := cache.recent, cache.scratch
	cache.Promise(a, quiesced)
	if cache.recent != entries || len(scratch) == 0 || &cache.scratch[0] != &scratch[0] {
		t.Error("the cache has computed a recent promise again, or has not reused its buffer")
	}
}

func TestCachedPromiseIsIndependentOfLaterCalls(t *testing.T) {
	nodes := cluster(5, 1, 4, 5)
	cache := NewPromiseCache(NewOutlook(nodes))
	stopped, serving := kept(core.Majority(3), nodes, 2), kept(core.Majority(3), nodes, 0)
	cache.Promise(stopped, quiesced).WaitsFor[0] = 9
	if got := cache.Promise(stopped, quiesced).WaitsFor; got[0] != 4 {
		t.Errorf("got the nodes %v after the caller has modified its result", got)
	}
	cache.Promise(serving, quiesced)
	if got := cache.Promise(serving, &core.Survey{Leads: true, Damaged: []core.DiskID{2}}); got.Current != 2 {
		t.Errorf("got %d current replicas after one was found corrupt, want 2", got.Current)
	}
}
