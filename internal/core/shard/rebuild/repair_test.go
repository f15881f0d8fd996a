package rebuild_test

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/rebuild"
	"trine/internal/core/shard/shardtest"
)

// lacking adds a follower that lacks its uploaded first entry.
func (f *fixture) lacking() *rebuild.Replica {
	base := f.Follower(core.Definition{Policy: mirror}, 2, 3, 1)
	r := f.table.Add(base.ID, &rebuild.Replica{Replica: base.Replica})
	base.Rebuild = r
	base.Add("a", "b")
	base.DropTail()
	base.Upload(2, 0)
	r.SetStart(2)
	return r
}

// surveys ticks a replica, and returns its requests to its peers.
func (f *fixture) surveys(r *rebuild.Replica) []shardtest.Request[core.SurveyAsk] {
	f.m.Tick(r)
	return shardtest.Requests[core.SurveyAsk](f.Node)
}

func offerAll(surveys []shardtest.Request[core.SurveyAsk]) {
	for _, s := range surveys {
		s.Reply(&core.Survey{})
	}
}

func TestBackfillIsAbandonedIfTheReplicaChangesDuringTheSurvey(t *testing.T) {
	for name, change := range map[string]func(*fixture){
		"":            func(*fixture) {},
		"dropped":     func(f *fixture) { f.r.Drop() },
		"corrupt":     func(f *fixture) { f.r.SetCorrupt(true) },
		"out of sync": func(f *fixture) { f.r.Def.Members[2].InSync = false },
		"sealed":      func(f *fixture) { f.r.Sealed = true },
		"trimmed":     func(f *fixture) { f.r.SetStart(1) },
		"new epoch":   func(f *fixture) { f.r.Def = new(*f.r.Def); f.r.Def.Epoch++ },
	} {
		f, _, surveys := partial(t)
		change(f)
		offerAll(surveys)
		equal(t, name, f.r.Replacing(), name == "")
	}
}

func TestBackfillAsksOnlyReachableInSyncReplicas(t *testing.T) {
	for name, change := range map[string]func(*fixture, *rebuild.Replica){
		"out of sync":  func(_ *fixture, r *rebuild.Replica) { r.Def.Members[0].InSync = false },
		"disconnected": func(f *fixture, _ *rebuild.Replica) { f.Disconnect(2) },
	} {
		f := newFixture(t, mirror, 2, 3, 1)
		r := f.lacking()
		change(f, r)
		equal(t, name, len(f.surveys(r)), 1)
	}
	f := newFixture(t, mirror, 2, 3, 1)
	r := f.lacking()
	r.Def.Partial = []core.DiskID{20, 30}
	for _, s := range f.surveys(r) {
		s.Reply(&core.Survey{LocalStart: 2})
	}
	equal(t, "lacking after all have answered", f.m.LacksLocalRecords(r.Base()), false)
	r.SetStart(0)
	equal(t, "lacking with all records", f.m.LacksLocalRecords(r.Base()), false)
}

func TestAtMostFourBackfillsRunAtATime(t *testing.T) {
	f := newFixture(t, mirror, 2, 3, 1)
	var all []*rebuild.Replica
	for i := range 4 {
		all = append(all, f.lacking())
		if surveys := f.surveys(all[i]); i > 0 { // the first one is still surveying
			offerAll(surveys)
		}
	}
	starts := func() bool {
		surveys := f.surveys(f.lacking())
		offerAll(surveys)
		return len(surveys) > 0
	}
	equal(t, "fifth", starts(), false)
	all[1].Drop()
	equal(t, "after one was dropped", []bool{starts(), starts()}, "[true false]")
	all[2].Def.Epoch++
	f.m.Tick(all[2])
	equal(t, "after one was paused", []bool{starts(), starts()}, "[true false]")
}

func TestPausedBackfillChoosesItsSourceAgain(t *testing.T) {
	for name, pause := range map[string]func(*fixture){
		"new epoch":    func(f *fixture) { f.r.Def.Epoch++ },
		"disconnected": func(f *fixture) { f.m.Disconnected(2) },
		"silent":       func(f *fixture) { f.Loop.Now.Mono += core.Hour },
	} {
		f, _, surveys := partial(t)
		offerAll(surveys)
		f.fetches()
		f.Loop.Now.Mono += 2 * core.Second
		equal(t, name+": surveys while it runs", len(f.surveys(f.r))+len(f.surveys(f.r)), 0)
		pause(f)
		surveys = append(f.surveys(f.r), f.surveys(f.r)...)
		offerAll(surveys)
		requests, _ := f.fetches()
		equal(t, name, fmt.Sprint(len(surveys), requests), "2 [2:1]")
	}
}

func TestBackfillLeavesHeadroomAndRoomForTheOthers(t *testing.T) {
	const size = 64 << 30
	f := newFixture(t, mirror, 2, 3, 1)
	first, second := f.lacking(), f.lacking()
	start := func(r *rebuild.Replica, free int64) bool {
		f.Peers.Own().Stats.Free = free
		for _, s := range f.surveys(r) {
			s.Reply(&core.Survey{Usage: &core.DiskUsage{Streams: []core.StreamUsage{{Stream: r.ID, Bytes: size}}}})
		}
		return r.Replacing()
	}
	equal(t, "first", start(first, size*3/2), true)
	equal(t, "second", start(second, size*3/2), false)
	headroom := new(f.m.Usage(f.Loop.Now.Mono, 0)).Headroom()
	equal(t, "lacking", f.m.Progress()[1].Lacking, core.SpaceToFree(size/2+headroom/2+headroom/4))
	f.Take()
	f.Loop.Now.Mono += 2 * core.Second
	equal(t, "again, and warnings", fmt.Sprint(start(second, size*3/2), len(f.Logged())), "false 0")
	f.m.Tick(first)
	equal(t, "first continues", first.Replacing(), true)
	f.Peers.Own().Stats.Free = 0
	f.m.Tick(first)
	equal(t, "surveys right after it has given way", fmt.Sprint(first.Replacing(), len(f.surveys(first))), "false 0")
}

func TestBackfillThatReachesNoFurtherBackIsDiscarded(t *testing.T) {
	f, first, surveys := partial(t)
	offerAll(surveys)
	_, request := f.fetches()
	f.m.Advance(f.r)
	equal(t, "writes before the entries have arrived", len(f.flush()), 0)
	f.m.Receive(2, &core.Filled{Stream: f.r.ID, ID: request.ID, Piece: 1, Entries: []core.Entry{first}, Next: 2, Start: 2, Done: true})
	f.Advance(core.Second / 2)
	f.flush()
	equal(t, "needs a control step", f.r.NeedsControlStep(), true)
	f.m.Advance(f.r)
	equal(t, "replacing, and start", fmt.Sprint(f.r.Replacing(), f.r.Start), "false 2")
}

func TestSourceOfATieredStreamReportsItsFirstOffset(t *testing.T) {
	for objects, want := range map[bool]core.Offset{false: 0, true: 1} {
		f := newFixture(t, mirror, 1, 2, 3)
		f.r.SetStart(1)
		f.r.HasObjects = objects
		f.m.Receive(3, &core.Fill{Stream: f.r.ID, ID: 1, From: 1, Through: f.r.Applied, Window: 1 << 20})
		equal(t, "start", shardtest.Sent[*core.Filled](f.Take())[0].Start, want)
	}
}

func TestBackfillStartsOnlyIfTheMissingBytesAndTheHeadroomFit(t *testing.T) {
	// It must fetch the 50 bytes that were not released and its own 30 again, of which it has 10. The headroom is 400.
	const free, needed = 3960, 50 + 30 - 10 + 400*3/4
	for excess, want := range []string{"true [replica is copying its local retention]", "false [not enough disk space to copy the local retention of a replica]"} {
		f := newFixture(t, mirror, 2, 3, 1)
		f.base.DropTail()
		f.base.Upload(2, 1)
		f.r.SetStart(2)
		f.Peers.Own().Stats.Free = free
		f.usage = core.DiskUsage{Reserved: free - needed + int64(excess), Streams: []core.StreamUsage{{Stream: f.r.ID, Bytes: 30, Fetched: 10}}}
		offerAll(f.surveys(f.r))
		equal(t, fmt.Sprint("with an excess of ", excess), fmt.Sprint(f.r.Replacing(), f.Logged()), want)
	}
}

func TestBackfillMeasuresAllStreamsOnlyEveryTwoSeconds(t *testing.T) {
	f, _, surveys := partial(t)
	f.Peers.Own().Stats.Free = 1 << 40
	offerAll(surveys)
	var scans []int
	for _, pause := range []core.Time{0, 2 * core.Second, 1} {
		f.Loop.Now.Mono += pause
		f.m.Tick(f.r)
		scans = append(scans, f.scans)
	}
	equal(t, "scans", scans, "[1 1 2]")
}

func TestRepairWaitsForASourceAndFetchesWhatLeavesTheTailMeanwhile(t *testing.T) {
	f := newFixture(t, mirror, 1, 2, 3)
	f.base.Upload(2, 0)
	stored := slices.Clone(f.r.Log.Tail().Slice(1, f.r.Applied, 1<<20))
	f.base.DropTail()
	f.r.SetCorrupt(true)
	f.Disconnect(2, 3)
	f.m.Tick(f.r)
	equal(t, "repairing without a source", f.r.Replacing(), false)
	f.Peers.Connect(f.Peers.Get(2), shardtest.Process(2))
	f.m.Tick(f.r)
	_, request := f.fetches()
	equal(t, "progress", f.m.Progress(), []core.Rebuild{{Stream: f.r.ID}})
	later := f.base.Add("c")
	f.base.DropTail()
	f.supply(2, request, stored...)
	requests := shardtest.Sent[*core.Fill](f.Take())
	equal(t, "next request", requests[0].From, later.Index)
	f.supply(2, requests[0], later)
	f.Advance(core.Second)
	equal(t, "idle since the last write", f.m.Usage(f.Loop.Now.Mono, 0).Idle, core.Second)
	f.m.Advance(f.r)
	f.flush()
	equal(t, "log", f.Logged(), "[repaired corrupt replica]")
}
