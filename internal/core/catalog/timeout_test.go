package catalog

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/replica"
	entered "trine/internal/core/stream"
)

func TestFailureTimeoutChangesInASafeOrder(t *testing.T) {
	c := New(7, []core.Member{{Node: 1, Disk: 16}})
	for i, step := range []struct {
		name                string
		command             []byte
		kind                core.Kind
		target, lease, wait core.Time
	}{
		1:  {"older cluster", SetTimeout(5000), core.Invalid, 1, 1, 1},
		2:  {"upgrade", Raise(core.Raise{To: introduced[kindTimeout]}), core.OK, 1, 1, 1},
		3:  {"too short", SetTimeout(999), core.Invalid, 1, 1, 1},
		4:  {"too long", SetTimeout(20001), core.Invalid, 1, 1, 1},
		5:  {"raise", SetTimeout(9000), core.OK, 9, 1, 9},
		6:  {"same value", SetTimeout(9000), core.OK, 9, 1, 9},
		7:  {"lease follows", AdvanceTimeout(5), core.OK, 9, 9, 9},
		8:  {"lower", SetTimeout(2000), core.OK, 2, 2, 9},
		9:  {"raise before that is complete", SetTimeout(4000), core.OK, 4, 2, 9},
		10: {"late step of the replaced change", AdvanceTimeout(8), core.OK, 4, 2, 9},
		11: {"lease follows", AdvanceTimeout(9), core.OK, 4, 4, 9},
		12: {"duplicate step", AdvanceTimeout(9), core.OK, 4, 4, 9},
		13: {"wait follows", AdvanceTimeout(11), core.OK, 4, 4, 4},
	} {
		if i == 0 {
			continue
		}
		err := Outcome("apply", c.Apply(core.Index(i), step.command))
		if core.KindOf(err) != step.kind {
			t.Errorf("%s: %v", step.name, err)
		}
		if c, err = Decode(c.Encode()); err != nil {
			t.Fatal(err)
		}
		want := core.FailureTimeout{Target: step.target * core.Second, Lease: step.lease * core.Second, Wait: step.wait * core.Second}
		if got, _ := c.FailureTimeout(); got != want {
			t.Errorf("%s: %+v, want %+v", step.name, got, want)
		}
	}
	recovered, _, err := c.Recover(&Recovery{Cluster: 8, Index: 100, Nodes: c.Voters(), Voter: 16})
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := recovered.FailureTimeout(); got.Target != 4*core.Second {
		t.Errorf("after a recovery: %+v", got)
	}
}

func TestLongestTimeoutIncludesEntriesThatAreNotApplied(t *testing.T) {
	voters := []core.Member{{Node: 1, Disk: 16, InSync: true}}
	rec := &core.Recovered{}
	for i, command := range [][]byte{SetTimeout(9000), Grow(), AdvanceTimeout(1), SetTimeout(60_000), SetTimeout(2000)} {
		rec.Tail = append(rec.Tail, core.Entry{Index: core.Index(i + 1), Epoch: 1, Gen: 1, Kind: core.EntryCatalog,
			Data: entered.Enclose(core.SessionOf(1), uint64(i+1), command)})
	}
	log, err := replica.NewRaft(replica.Config{Self: 16, Gen: 1, Members: voters}, rec)
	if err != nil {
		t.Fatal(err)
	}
	if got := New(7, voters).LongestTimeout(log.Tail()); got != 9*core.Second {
		t.Errorf("the longest timeout is %v, want 9 s", got)
	}
}
