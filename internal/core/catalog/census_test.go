package catalog

import (
	"fmt"
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/core/planner"
)

func TestCensusReplacesTheExaminationOfAllReplicas(t *testing.T) {
	r := newRepairCluster(t, "aaa")
	for i := range 10 {
		r.must(Put(r.c.nodes[1].Peer, []core.Change{{Define: &core.Definition{Name: fmt.Sprint("s", i), Policy: core.Majority(3)}}}))
	}
	r.must(Fence(r.c.nodes[3].Peer))
	want, _ := planner.Plan(r.c.View(), r.with)
	census, calls := planner.NewCensus(r.c.View(), r.with), 1
	for !census.Count(r.c.View(), r.with, 4) {
		calls++
	}
	r.with.Census = census
	r.with.Leader = func(id core.StreamID) core.NodeID {
		t.Errorf("the plan has examined stream %d", id)
		return 1
	}
	got, _ := planner.Plan(r.c.View(), r.with)
	if calls != 3 || len(got.Repairs) != 1 || !reflect.DeepEqual(got.Repairs, want.Repairs) {
		t.Errorf("after %d slices, the repairs are %+v, want 3 and %+v", calls, got.Repairs, want.Repairs)
	}
}
