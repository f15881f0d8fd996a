package admin

import (
	"testing"

	"trine/internal/core"
)

func TestHAStatusLeavesOutUnknownPositions(t *testing.T) {
	st := &core.Stream{Leader: 1, Members: []core.Member{{Node: 1, Disk: 1, InSync: true}, {Node: 2, Disk: 2, InSync: true}}}
	for name, c := range map[string]struct {
		slave  core.CopyState
		diff   int64
		inSync bool
	}{
		"in flight": {core.CopyState{Last: 98, Lag: 50 * core.Millisecond}, 2, true},
		"lagging":   {core.CopyState{Last: 40, Lag: core.LagLimit}, 60, false},
		"unknown":   {core.CopyState{}, 0, false},
	} {
		c.slave.Disk, c.slave.InSync = 2, true
		got := &copyState{InSync: true}
		follow(st, &core.Survey{Held: 100, Copies: []core.CopyState{c.slave}}, map[core.NodeID]*copyState{2: got})
		if got.Diff != c.diff || got.InSync != c.inSync {
			t.Errorf("%s: got %+v, want diff %d and in sync %v", name, got, c.diff, c.inSync)
		}
	}
}
