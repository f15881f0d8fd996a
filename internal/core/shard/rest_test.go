package shard

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/replica"
)

// tickCounter counts the ticks of a replica that is always awake.
type tickCounter struct {
	replica.Copy
	ticks int
}

func (c *tickCounter) Tick(core.Time)         { c.ticks++ }
func (c *tickCounter) Status() replica.Status { return replica.Status{} }

func TestManyAwakeReplicasTakeTurnsButTheMetadataDoesNot(t *testing.T) {
	n := newTestCluster(t, 1).nodes[0]
	metadata := &tickCounter{}
	n.agreed.rep, n.agreed.leads, n.agreed.dirty = metadata, false, true // dirty keeps it out of Shard.work
	n.agreed.checkpoint = n.agreed.done
	n.rouse(n.agreed)
	counters := make([]tickCounter, ticksMax*5/2-1)
	for i := range counters {
		n.rouse(&copyOf{id: core.StreamID(100 + i), rep: &counters[i], dirty: true})
	}
	for range 5 {
		n.tickCopies()
	}
	for i := range counters {
		if counters[i].ticks != 2 {
			t.Fatalf("replica %d got %d ticks in 5 heartbeats, want 2", i, counters[i].ticks)
		}
	}
	if metadata.ticks != 5 {
		t.Errorf("the metadata got %d ticks in 5 heartbeats, want 5", metadata.ticks)
	}
}
