package recovery

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/stream"
)

// cluster is a catalog of five nodes, whose disks have their numbers times 16.
func cluster(t *testing.T, defs ...core.Definition) *Disk {
	t.Helper()
	voters := []core.Member{{Node: 1, Disk: 16, InSync: true}, {Node: 2, Disk: 32, InSync: true}, {Node: 3, Disk: 48, InSync: true}}
	d := &Disk{Cluster: 7, machine: catalog.New(7, voters), memory: stream.NewMemory()}
	apply := func(command []byte) {
		res, err := catalog.DecodeResult(d.machine.Apply(d.machine.Applied()+1, command))
		if err != nil || res.Kind != core.OK {
			t.Fatalf("%+v, %v", res, err)
		}
	}
	apply(catalog.Raise(core.Raise{To: core.ClusterVersion}))
	for n := core.NodeID(1); n <= 5; n++ {
		apply(catalog.RegisterRun(core.Peer{Node: n, Disk: core.DiskID(n) * 16, Incarnation: core.Incarnation(n)}, catalog.Registration{}))
		d.Known = append(d.Known, Place{Node: n, Disk: core.DiskID(n) * 16})
	}
	for i := range defs {
		apply(catalog.Put(core.Peer{}, []core.Change{{Define: &defs[i]}}))
	}
	return d
}

// survivor has one copy of each stream of d that it is a member of.
func survivor(d *Disk, node core.NodeID, index core.Index) Survivor {
	s := Survivor{Node: node, Disk: core.DiskID(node) * 16, Epoch: 1, Index: d.machine.Applied(), Highest: 1, Known: d.Known}
	for _, st := range d.machine.On(s.Disk) {
		if st.ID == core.CatalogStream {
			continue
		}
		c := Copy{Stream: st.ID, Epoch: 1, Index: index, Next: core.Offset(index)}
		for _, m := range st.Members {
			if st.Policy.Raft() {
				c.Voters = append(c.Voters, m.Disk)
			}
		}
		s.Copies = append(s.Copies, c)
	}
	return s
}

// TestWhatASurvivorCanKnow of each kind of stream, where node 1 has one copy and where nodes 1 and 2 are left.
func TestWhatASurvivorCanKnow(t *testing.T) {
	each, lazy := core.FlushEach, core.FlushLazy
	for _, c := range []struct {
		name   string
		policy core.Policy
		at     []core.NodeID // the leader first
		left   []core.NodeID
		cut    bool // the survivors' machines stopped
		want   State
		led    bool
	}{
		{"the only copy", core.Single(each), []core.NodeID{1}, []core.NodeID{1}, false, Complete, false},
		{"the only copy, not flushed", core.Single(lazy), []core.NodeID{1}, []core.NodeID{1}, true, Partial, false},
		{"the only copy, flushed", core.Single(each), []core.NodeID{1}, []core.NodeID{1}, true, Complete, false},
		{"the only copy is lost", core.Single(each), []core.NodeID{3}, []core.NodeID{1}, false, Lost, false},
		{"a master", core.Primary(3, lazy), []core.NodeID{1, 3, 4}, []core.NodeID{1}, false, Complete, false},
		{"its slave", core.Primary(3, lazy), []core.NodeID{3, 1, 4}, []core.NodeID{1}, false, Partial, true},
		{"a pair's master", core.Pair(2, 1, each), []core.NodeID{1, 3}, []core.NodeID{1}, false, Complete, false},
		{"a pair's slave", core.Pair(2, 1, each), []core.NodeID{3, 1}, []core.NodeID{1}, false, Partial, true},
		{"a pair's slave that must have all", core.Pair(2, 2, each), []core.NodeID{3, 1}, []core.NodeID{1}, false, Complete, true},
		{"one of three voters", core.Majority(3), []core.NodeID{1, 3, 4}, []core.NodeID{1}, false, Partial, true},
		{"two of three voters", core.Majority(3), []core.NodeID{1, 2, 4}, []core.NodeID{1, 2}, false, Complete, true},
		{"one of two voters", core.Majority(2), []core.NodeID{3, 1}, []core.NodeID{1}, false, Complete, true},
		{"the only voter", core.Majority(1), []core.NodeID{1}, []core.NodeID{1}, false, Complete, false},
		{"one of three in sync", core.Mirror(3, each), []core.NodeID{1, 3, 4}, []core.NodeID{1}, false, Partial, true},
		{"one of three, two needed", core.InSync(3, 2, each), []core.NodeID{1, 3, 4}, []core.NodeID{1}, false, Partial, true},
		{"two of three, two needed", core.InSync(3, 2, each), []core.NodeID{3, 1, 2}, []core.NodeID{1, 2}, false, Complete, true},
		{"the same, not flushed", core.InSync(3, 2, lazy), []core.NodeID{3, 1, 2}, []core.NodeID{1, 2}, true, Partial, true},
		{"one of three, all needed", core.InSync(3, 3, each), []core.NodeID{3, 1, 4}, []core.NodeID{1}, false, Complete, true},
		{"all copies are left", core.Mirror(2, each), []core.NodeID{1, 2}, []core.NodeID{1, 2}, false, Complete, false},
	} {
		d := cluster(t, core.Definition{Name: "s", Policy: c.policy, At: c.at})
		var all []Survivor
		for i, n := range c.left {
			all = append(all, survivor(d, n, core.Index(10+i)))
			all[i].Cut = c.cut
		}
		lost := []core.NodeID{1, 2, 3, 4, 5}[len(c.left):]
		d.Survivor = all[0]
		out, err := d.Recover(lost, all)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		got := out.Report.Streams[0]
		if got.State != c.want || got.Led != c.led {
			t.Errorf("%s: %v, led by a lost one %v, %q; want %v, %v", c.name, got.State, got.Led, got.Why, c.want, c.led)
		}
	}
}

// TestTheHighestEpochThenIndexWins, and what no disk has been told of is left out of nothing.
func TestTheHighestEpochThenIndexWins(t *testing.T) {
	d := cluster(t, core.Definition{Name: "s", Policy: core.Majority(5)})
	all := []Survivor{survivor(d, 1, 50), survivor(d, 2, 40), survivor(d, 3, 45)}
	all[1].Copies[0].Epoch, all[2].Copies[0].Epoch = 3, 3
	all[0].Copies[0].Highest = 9
	if best := Chosen(all); best.Node != 1 {
		t.Errorf("node %d has the catalog", best.Node)
	}
	d.Survivor = all[0]
	out, err := d.Recover([]core.NodeID{4, 5}, all)
	if err != nil {
		t.Fatal(err)
	}
	if s := out.Report.Streams[0]; s.Node != 3 || s.End != 45 || len(out.Leads) != 1 || out.Leads[0].Disk != 48 {
		t.Errorf("%+v leads, %+v", s, out.Leads)
	}
	_, rest, _ := stream.DecodeResults(out.Checkpoint.Machine)
	c, err := catalog.Decode(rest)
	if err != nil {
		t.Fatal(err)
	}
	if st := c.ByName("s"); st.Epoch <= 9 || st.Gen != 2 || len(st.Members) != 3 || st.InSyncCount() != 1 {
		t.Errorf("the stream continues as %+v", st)
	}
	if missing := Missing(all[:2], []core.NodeID{4, 5}); len(missing) != 1 || missing[0] != 3 {
		t.Errorf("%v are missing", missing)
	}
	all[0].Known = slices.Clone(all[0].Known)
	all[0].Known[2].Removed = true // as the longest catalog has it, and node 2 does not know
	if missing := Missing(all[:2], []core.NodeID{4, 5}); len(missing) != 0 {
		t.Errorf("%v are missing though they were removed", missing)
	}
	f := &File{Phase: Decided, Cluster: 7, Lost: out.Report.Lost, At: 5, Outcome: out, Former: []uint64{7}}
	again, err := DecodeFile(f.Encode())
	if err != nil || string(again.Encode()) != string(f.Encode()) || len(again.Outcome.Report.Streams) != 1 {
		t.Errorf("it reads back as %+v, %v", again, err)
	}
}

func TestReplicaWithUnflushedWritesIsPartialAlthoughItsPolicyFlushes(t *testing.T) {
	d := cluster(t, core.Definition{Name: "s", Policy: core.Single(core.FlushEach), At: []core.NodeID{1}})
	d.Survivor = survivor(d, 1, 10)
	d.Copies[0].Unflushed = true
	out, err := d.Recover([]core.NodeID{2, 3, 4, 5}, []Survivor{d.Survivor})
	if err != nil {
		t.Fatal(err)
	}
	if got := out.Report.Streams[0].State; got != Partial {
		t.Errorf("got %v, want %v", got, Partial)
	}
}
