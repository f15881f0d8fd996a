package model

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
)

// fixedNodesAPI is a broker API that only lists nodes.
type fixedNodesAPI struct {
	front.Core
	cluster fixedNodesCluster
}

type fixedNodesCluster struct {
	front.Cluster
	nodes []core.NodeInfo
}

func (a fixedNodesAPI) Cluster() front.Cluster     { return a.cluster }
func (c fixedNodesCluster) Nodes() []core.NodeInfo { return c.nodes }

func TestAllDisksAreFullOnlyIfEveryLiveDataNodeIs(t *testing.T) {
	free, full := core.NodeInfo{Alive: true}, core.NodeInfo{Alive: true, Cramped: true}
	witness, down := core.NodeInfo{Alive: true, Witness: true}, core.NodeInfo{Cramped: true}
	for _, row := range []struct {
		name  string
		nodes []core.NodeInfo
		want  bool
	}{
		{"one full node", []core.NodeInfo{full}, true},
		{"two full nodes", []core.NodeInfo{full, full}, true},
		{"one node with space", []core.NodeInfo{full, free}, false},
		{"space only on a witness and a failed node", []core.NodeInfo{full, witness, {}}, true},
		{"no live data node", []core.NodeInfo{down, witness}, false},
	} {
		b := &Broker{core: fixedNodesAPI{cluster: fixedNodesCluster{nodes: row.nodes}}}
		equal(t, row.name, b.fullDisksAt(core.Second).all, row.want)
	}
}

func TestDiskSnapshotIsReusedForOneInterval(t *testing.T) {
	for age, want := range map[core.Time]bool{-1: false, 0: true, diskCheckInterval: true, diskCheckInterval + 1: false} {
		b := &Broker{core: fixedNodesAPI{}}
		first := b.fullDisksAt(core.Second)
		equal(t, fmt.Sprint("reused at age ", age), b.fullDisksAt(core.Second+age) == first, want)
	}
}

func TestDiskAlarmIsRecheckedAfterOneInterval(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		f.fillDisks(1)
		due := c.Now().Mono + diskCheckInterval
		c.send("publish - q a")
		f.equal("requested tick", c.tickAt, due)
		c.expect("blocked:low on disk", "a unavailable q")
		f.advance(50)
		c.event(func() { f.equal("next check after an unrelated tick", c.checkAlarms(c.Now().Mono), due) })

		c.event(func() { c.HoldInput(true) }) // as a protocol does for its own reasons
		f.fillDisks()
		c.expect("blocked:")
		f.equal("reading is still paused, because the alarm has not paused it", c.held, true)
	})
}
