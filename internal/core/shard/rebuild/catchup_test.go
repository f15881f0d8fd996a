package rebuild_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/shardtest"
)

// installingLog records the first offsets of the checkpoints that a log is given.
type installingLog struct {
	*shardtest.Log
	starts []core.Offset
}

func (l *installingLog) Step(_ core.Time, m *core.Replicate) {
	l.starts = append(l.starts, m.Checkpoint.Start)
}

// offer starts a catch-up from a leader that has the replica's two records and two more. If released is not negative,
// that leader has uploaded all four. It returns the leader's entries.
func (f *fixture) offer(start, released core.Offset) []core.Entry {
	leader := f.Follower(core.Definition{Policy: mirror}, 2, 1, 3)
	leader.Add("a", "b")
	if leader.Add("c", "d"); released >= 0 {
		leader.Upload(4, released)
	}
	leader.SetStart(start)
	f.checkpoint(func(m *core.Replicate) { m.Checkpoint = leader.BeginCheckpoint() })
	return leader.Log.Tail().Slice(1, leader.Applied, 1<<20)
}

// complete answers the request of a catch-up, from a source whose disk begins at an offset.
func (f *fixture) complete(entries []core.Entry, start core.Offset) *installingLog {
	log := &installingLog{Log: f.base.Log}
	f.r.Log = log
	_, request := f.fetches()
	f.m.Receive(2, &core.Filled{Stream: f.r.ID, ID: request.ID, Piece: 1, Entries: entries[request.From-1:], Next: core.Index(len(entries)) + 1, Start: start, Done: true})
	f.Advance(core.Second / 2)
	f.flush()
	return log
}

func TestCatchUpOmitsUploadedRecordsOnlyIfTheyCanBeReadLater(t *testing.T) {
	for name, tt := range map[string]struct {
		discard bool
		want    core.Offset
	}{
		"tiered":                {false, 4},
		"objects are discarded": {true, 0},
	} {
		f := newFixture(t, mirror, 2, 1, 3)
		f.r.Def.Keep.Tier.Discard = tt.discard
		f.r.SetStart(1)
		f.offer(3, 3)
		equal(t, name, f.r.SurveyedStart(), tt.want)
	}
}

func TestInstalledCheckpointStartsWhereTheDiskDoes(t *testing.T) {
	for name, tt := range map[string]struct {
		own, leader, released, source, want core.Offset // first offsets; released is negative without objects
		hadObjects, corrupt                 bool
	}{
		"no objects":                      {own: 2, leader: 1, released: -1, want: 1},
		"it had objects":                  {own: 2, leader: 1, released: -1, hadObjects: true, want: 2},
		"the source has objects":          {own: 2, leader: 0, released: -1, source: 1, want: 2},
		"it keeps what the leader lacks":  {own: 0, leader: 2, released: 1, want: 1},
		"it keeps nothing of its own log": {own: 2, leader: 1, released: 1, hadObjects: true, corrupt: true, want: 1},
	} {
		f := newFixture(t, mirror, 2, 1, 3)
		f.r.Def.Keep.Tier.Discard, f.r.HasObjects = true, tt.hadObjects
		f.r.SetStart(tt.own)
		f.r.SetCorrupt(tt.corrupt)
		equal(t, name, f.complete(f.offer(tt.leader, tt.released), tt.source).starts, []core.Offset{tt.want})
	}
}

func TestReplicaThatWillLackLocalRecordsIsFirstMarkedAsPartial(t *testing.T) {
	f := newFixture(t, mirror, 2, 1, 3)
	f.r.SetStart(2)
	log := f.complete(f.offer(1, 1), 0)
	f.m.ProposeMarks()
	equal(t, "busy, installed and commands", fmt.Sprint(f.m.Tick(f.r), log.starts, f.Commit(nil)), "true [] 1")
	f.r.Def.Partial = []core.DiskID{10}
	f.m.Tick(f.r)
	equal(t, "installed after the mark", log.starts, "[2]")
}

func TestMemoryOfTheTransfersIncludesTheEntriesThatAreBeingSent(t *testing.T) {
	f := newFixture(t, mirror, 1, 2, 3)
	for range 8 {
		f.base.Add(string(make([]byte, 32<<10)))
	}
	equal(t, "without transfers", f.m.Bytes(), 0)
	f.m.Receive(2, &core.Fill{Stream: f.r.ID, ID: 1, From: 1, Through: f.r.Applied, Window: 1})
	equal(t, "while the window is full", f.m.Bytes() > 0, true)
}

func TestSourceLoadsItsLastEntryIfThatHasLeftTheTail(t *testing.T) {
	f := newFixture(t, mirror, 1, 2, 3)
	f.base.DropTail()
	f.m.Receive(2, &core.Fill{Stream: f.r.ID, ID: 1, From: f.r.Applied, Through: f.r.Applied, Window: 1 << 20})
	equal(t, "loads", len(f.Take().Loads), 1)
}
