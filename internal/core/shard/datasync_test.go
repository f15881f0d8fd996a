package shard

import (
	"testing"

	"trine/internal/core"
)

func TestDataSyncIsDelegatedUnlessTheLeadersIndexIsApplied(t *testing.T) {
	const applied = 5
	for index, wantDone := range map[core.Index]bool{applied - 1: true, applied: true, applied + 1: false} {
		s, done := newShard(&nodeState{agreed: &copyOf{done: applied}}, 1), false
		s.out, s.dataSyncs = &Turn{}, syncs{asking: true, now: []func(error){func(err error) { done = err == nil }}}
		s.readIndexReceived(&core.Response{Body: &core.ReadIndexDone{Index: index}})
		if delegated := len(s.handoff.calls) > 0; done != wantDone || delegated == wantDone {
			t.Errorf("leader's index %d, applied index %d: done %v, delegated %v", index, applied, done, delegated)
		}
	}
}
