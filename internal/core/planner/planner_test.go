package planner_test

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/planner"
)

// The scenarios in package catalog test each rule together with the commands that carry it out. These tests cover the
// invariants of the package.

func apply(t *testing.T, c *catalog.Catalog, command []byte) catalog.Result {
	t.Helper()
	res, err := catalog.DecodeResult(c.Apply(c.Applied()+1, command))
	if err != nil || res.Kind != core.OK {
		t.Fatalf("apply: %+v, %v", res, err)
	}
	return res
}

func join(t *testing.T, c *catalog.Catalog, id core.NodeID) {
	t.Helper()
	apply(t, c, catalog.RegisterRun(core.Peer{Node: id, Disk: core.DiskID(id), Incarnation: 1}, catalog.Registration{Clean: true}))
}

// uneven returns a cluster in which node 2 has just joined, and node 1 has the only replica of eight streams.
func uneven(t *testing.T, at ...core.NodeID) (*catalog.Catalog, planner.Input) {
	c := catalog.New(1, []core.Member{{Node: 1, Disk: 1, InSync: true}})
	apply(t, c, catalog.Raise(core.Raise{To: core.ClusterVersion}))
	join(t, c, 1)
	for i := range 8 {
		d := &core.Definition{Name: fmt.Sprint("s", i), Policy: core.Mirror(1, core.FlushEach), At: at}
		apply(t, c, catalog.Put(core.Peer{}, []core.Change{{Define: d}}))
	}
	join(t, c, 2)
	yes, no := func(core.NodeID) bool { return true }, func(core.NodeID) bool { return false }
	return c, planner.Input{Living: yes, Stores: yes, Roomy: yes, Absent: no, Penalized: no, Most: 8, Even: true,
		Leader: func(id core.StreamID) core.NodeID { return c.Stream(id).Leader }}
}

func TestPlanIsRepeatableAndChangesNothing(t *testing.T) {
	c, in := uneven(t)
	before := c.Encode()
	first, _ := planner.Plan(c.View(), in)
	second, _ := planner.Plan(c.View(), in)
	if len(first.Moves) != 4 || !reflect.DeepEqual(first, second) {
		t.Errorf("got the plans %+v and %+v, want the same four moves", first, second)
	}
	if !bytes.Equal(before, c.Encode()) {
		t.Error("planning has changed the catalog")
	}
}

func TestStepIsRefusedIfItsStreamHasChanged(t *testing.T) {
	c, in := uneven(t)
	plan, _ := planner.Plan(c.View(), in)
	changed := c.Stream(plan.Moves[0].Stream)
	apply(t, c, catalog.Put(core.Peer{}, []core.Change{{Stream: changed.Name, Alter: &core.Alteration{Labels: []byte("{}")}}}))
	if refused := apply(t, c, catalog.Arrange(plan)).IDs; !reflect.DeepEqual(refused, []core.StreamID{changed.ID}) {
		t.Errorf("got the refused streams %v, want only %d", refused, changed.ID)
	}
}

func TestBalancingKeepsExplicitPlacements(t *testing.T) {
	c, in := uneven(t, 1)
	if plan, _ := planner.Plan(c.View(), in); len(plan.Moves) > 0 || !plan.Even {
		t.Errorf("got the plan %+v, want no moves", plan)
	}
}

func TestNodeGetsOnlyTheReplicasThatFit(t *testing.T) {
	const size = 1 << 30
	c, in := uneven(t)
	source, target := &core.DiskUsage{Free: 100 * size}, &core.DiskUsage{}
	for _, st := range c.List("") {
		source.Streams = append(source.Streams, core.StreamUsage{Stream: st.ID, Bytes: size})
	}
	target.Free = target.Headroom() + size + size/2
	in.Usage, in.UsageAt = map[core.NodeID]*core.DiskUsage{1: source, 2: target}, core.Revision(c.Applied())
	if plan, _ := planner.Plan(c.View(), in); len(plan.Moves) != 1 {
		t.Errorf("got the moves %+v, want one", plan.Moves)
	}
}

func TestMoveThatAwaitsSpaceDoesNotUseUpTheLimit(t *testing.T) {
	c, in := uneven(t)
	apply(t, c, catalog.Move("s0", []core.NodeID{2}))
	in.Most = 1
	source, target := &core.DiskUsage{Free: 1 << 50}, &core.DiskUsage{Free: 1 << 40}
	source.Streams = []core.StreamUsage{{Stream: c.ByName("s0").ID, Bytes: 1 << 45}}
	in.Usage, in.UsageAt = map[core.NodeID]*core.DiskUsage{1: source, 2: target}, core.Revision(c.Applied())
	if plan, _ := planner.Plan(c.View(), in); len(plan.Moves) != 1 || c.ByName("s0").To == nil {
		t.Errorf("got the moves %+v, want one beside the waiting move", plan.Moves)
	}
}
