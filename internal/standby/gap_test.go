package standby

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestGapStopsACopyOnlyIfItMayHideADeletion(t *testing.T) {
	const minute = 60_000
	compacted := core.Keep{Compact: true, TombstoneMs: minute}
	for _, tt := range []struct {
		name    string
		keep    core.Keep
		copied  core.Offset
		lag     core.Stamp
		trimmed bool
		want    bool
	}{
		{"deletions may have expired", compacted, 5, minute + 1, false, false},
		{"deletions are still there", compacted, 5, minute, false, true},
		{"nothing was copied yet", compacted, 0, minute + 1, false, true},
		{"the start was trimmed", compacted, 5, minute + 1, true, true},
		{"not compacted", core.Keep{TombstoneMs: minute}, 5, minute + 1, false, true},
		{"deletions never expire", core.Keep{Compact: true}, 5, minute + 1, false, true},
		{"ordinary lag", core.Keep{Compact: true, TombstoneMs: 1}, 5, tombstoneLagMinMs, false, true},
	} {
		c := newFakeCluster(Standby, nil, nil)
		c.worker.env = fixedClock{c, 1000 + tt.lag}
		f := newFollower(c.worker)
		s := &stream{end: tt.copied, definedAt: 1000}
		s.Name, s.Keep = "log", tt.keep
		if got := f.copier.acceptGap(s, tt.trimmed); got != tt.want || s.diverged == tt.want {
			t.Errorf("%s: continues = %v and diverged = %v, want continues = %v", tt.name, got, s.diverged, tt.want)
		}
	}
}

type fixedClock struct {
	Env
	wall core.Stamp
}

func (c fixedClock) Now() core.Now { return core.Now{Wall: c.wall} }

func TestRoundWaitsUntilTheStreamsThatItLeftOutAreRecorded(t *testing.T) {
	c := newFakeCluster(Standby, nil, nil)
	c.run(core.Second)
	f := newFollower(c.worker)
	f.streams[5] = &stream{sourceStream: sourceStream{ID: 5, Definition: core.Definition{Name: "log"}}}
	f.rounds.current = &round{leftOut: map[core.StreamID]bool{5: true, 6: true}} // stream 6 has been deleted
	var recorded checkpoint
	f.rounds.recordLeftOut(func() { c.worker.load(checkpointKey, &recorded) })
	if c.run(core.Second); !slices.Equal(recorded.LeftOut, []string{"log"}) {
		t.Errorf("the round continued with %q recorded, want the stream log", recorded.LeftOut)
	}
}
