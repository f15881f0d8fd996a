package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// Raft commits entries without the disk of one replica, which can even be the leader. That replica must not count as in
// sync in the next mode before it has stored them.
func TestModeChangeDoesNotRelyOnUnwrittenEntries(t *testing.T) {
	t.Parallel()
	modes := map[string]core.Policy{
		"in-sync": core.InSync(3, 2, core.FlushEach),
		"mirror":  core.Mirror(3, core.FlushEach),
		"single":  core.Single(core.FlushEach),
	}
	faults := map[string]func(*Node){"stalled": (*Node).StallDisk, "full": func(n *Node) { n.FillDisk(NoSpace) }}
	for role, id := range map[string]core.NodeID{"leader": 4, "follower": 5} {
		for mode, policy := range modes {
			for disk, fault := range faults {
				t.Run(fmt.Sprintf("%s with a %s %s", mode, disk, role), func(t *testing.T) {
					changeModeWithDiskFault(t, policy, id, fault)
				})
			}
		}
	}
}

func changeModeWithDiskFault(t *testing.T, to core.Policy, id core.NodeID, fault func(*Node)) {
	w := start(t, 1, 5)
	client, faulty, replicas := w.Nodes[0], w.Nodes[id-1], w.Nodes[2:]
	st := define(t, w, client, core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{4, 5, 3}})
	ledEverywhere(w, "s")
	w.Run(core.Second)
	fault(faulty)
	const acknowledged = 3
	for range acknowledged {
		err := serves(w, client, st, core.Second)
		if err != nil {
			t.Fatal(err)
		}
	}
	client.Ask(&request.Alter{Name: "s", Args: &core.Alteration{Policy: &to}, Done: func(*core.Stream, error) {}})
	w.Run(200 * core.Millisecond)
	def := client.Streams["s"]
	if def.Policy != to {
		t.Fatalf("the mode has not changed: %+v", def)
	}
	for _, m := range def.Members {
		if m.Node == id && m.InSync {
			t.Errorf("node %d is in sync, although its disk lacks acknowledged records", id)
		}
	}

	for _, n := range replicas {
		n.PowerCut()
	}
	faulty.RepairDisk()
	for _, n := range append([]*Node{faulty}, replicas...) { // the faulty one has the first chance to lead
		if n.up {
			continue
		}
		err := n.Start()
		if err != nil {
			t.Fatal(err)
		}
		w.Run(3 * core.Second)
	}
	got := records(t, w, client, st.ID)
	if got != acknowledged {
		t.Errorf("%d records remain, want %d", got, acknowledged)
	}
}

// Only the minimum of replicas runs during the change. After one more has failed, no write may be acknowledged.
func TestChangeToMajorityKeepsTheMinimumOfInSyncReplicas(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		replicas, minimum int
		witness           core.NodeID
		detection         core.Time // between the failures and the request
		refused           bool
	}{
		"two of three":              {3, 2, 0, 2 * core.Second, false},
		"two of four and a witness": {4, 2, 3, 2 * core.Second, false},
		"three of five":             {5, 3, 0, 2 * core.Second, true},
		"three of five, undetected": {5, 3, 0, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := NewWorld(1, 7)
			w.witness = tt.witness
			startAll(t, w)
			at, to := []core.NodeID{1, 4, 5, 6, 7}[:tt.replicas], core.Majority(tt.replicas)
			d := &degradedStream{T: t, w: w, client: w.Nodes[0]}
			d.st = define(t, w, d.client, core.Definition{Name: "s", Policy: core.InSync(tt.replicas, tt.minimum, core.FlushEach), At: at})
			ledEverywhere(w, "s")
			d.write("before the change")
			for _, id := range at[tt.minimum:] {
				w.Nodes[id-1].Pause()
			}
			w.Run(tt.detection)
			var refusal error
			d.client.Ask(&request.Alter{Name: "s", Args: &core.Alteration{Policy: &to}, Done: func(_ *core.Stream, err error) { refusal = err }})
			w.Run(3 * core.Second)
			if refused := refusal != nil; refused != tt.refused {
				t.Errorf("the change returned %v, want a refusal: %t", refusal, tt.refused)
			}
			if tt.detection > 0 {
				d.write("with the minimum")
			}
			w.Nodes[at[1]-1].Kill("test")
			err := serves(w, d.client, d.st, 2*core.Second)
			if err == nil {
				t.Errorf("%d replicas acknowledged a write: %+v", tt.minimum-1, d.client.Streams["s"])
			}
			for _, id := range at[tt.minimum:] {
				w.Nodes[id-1].Resume()
			}
			d.restart(w.Nodes[at[1]-1])
			d.write("with all replicas")
			if def := d.client.Streams["s"]; !tt.refused && (def.Policy != to || !def.WasReplicated) {
				t.Errorf("the change is incomplete: %+v", def)
			}
		})
	}
}
