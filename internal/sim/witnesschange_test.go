package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// degradedStream is a stream in a cluster of three nodes, one of which has failed.
type degradedStream struct {
	*testing.T
	w              *World
	client, failed *Node
	st             *core.Stream
	acknowledged   int
}

func newDegradedStream(t *testing.T, witness, failed core.NodeID, p core.Policy) *degradedStream {
	w := NewWorld(1, 3)
	w.witness = witness
	startAll(t, w)
	d := &degradedStream{T: t, w: w, client: w.Nodes[0], failed: w.Nodes[failed-1]}
	if failed == 1 {
		d.client = w.Nodes[1]
	}
	at := []core.NodeID{1, 2, 3}[:p.Copies]
	if witness != 0 {
		at = at[:2]
	}
	d.st = define(t, w, d.client, core.Definition{Name: "s", Policy: p, At: at})
	ledEverywhere(w, "s")
	d.write("before the failure")
	w.Run(2 * core.Second) // a Raft group quiesces
	d.failed.Kill("test")
	w.Run(core.Second)
	return d
}

func (d *degradedStream) write(when string) {
	d.Helper()
	err := serves(d.w, d.client, d.st, 5*core.Second)
	if err != nil {
		d.Fatalf("write %s: %v: %+v", when, err, d.client.Streams["s"])
	}
	d.acknowledged++
}

func (d *degradedStream) alter(to core.Policy) {
	d.Helper()
	change := &core.Alteration{Policy: &to}
	if to == core.Majority(1) && d.failed.ID == 1 { // the metadata refuses to keep only the first replica
		change.At = []core.NodeID{d.client.ID}
	}
	d.client.Ask(&request.Alter{Name: "s", Args: change, Done: func(*core.Stream, error) {}})
	changed := d.w.Until(5*core.Second, func() bool { return d.client.Streams["s"].Policy == to })
	if !changed {
		d.Fatalf("the policy has not changed: %+v", d.client.Streams["s"])
	}
}

func (d *degradedStream) restart(n *Node) {
	d.Helper()
	err := n.Start()
	if err != nil {
		d.Fatal(err)
	}
	d.w.Run(3 * core.Second)
}

// verify restarts the failed node, and reads the stream without the other node if it has three voters.
func (d *degradedStream) verify() {
	d.Helper()
	d.restart(d.failed)
	if def := d.client.Streams["s"]; len(def.Members) > 2 || def.Witness.Disk != 0 {
		d.client.PowerCut()
		d.client = d.w.Nodes[2-d.client.ID]
	}
	d.write("after the node has returned")
	got := records(d.T, d.w, d.client, d.st.ID)
	if got != d.acknowledged {
		d.Errorf("%d records remain, want %d", got, d.acknowledged)
	}
}

func TestStreamStaysAvailableIfItsPolicyChangesWhileANodeIsDown(t *testing.T) {
	t.Parallel()
	majority, mirror := core.Majority(3), core.Mirror(2, core.FlushEach)
	for name, tt := range map[string]struct{ from, to core.Policy }{
		"majority to mirror":      {majority, mirror},
		"majority to single":      {majority, core.Single(core.FlushEach)},
		"majority to one replica": {majority, core.Majority(1)},
		"mirror to majority":      {mirror, majority},
		"in-sync to majority":     {core.InSync(2, 1, core.FlushLazy), majority},
	} {
		for _, witness := range []core.NodeID{0, 3} {
			for failed := core.NodeID(1); failed <= 3; failed++ {
				t.Run(fmt.Sprintf("%s, witness %d, without node %d", name, witness, failed), func(t *testing.T) {
					d := newDegradedStream(t, witness, failed, tt.from)
					d.alter(tt.to)
					d.w.Run(2 * core.Second) // the planner admits any new replica first
					d.write("after the change")
					inSync := d.client.Streams["s"].InSyncCount()
					if witness == 0 && tt.to == majority && inSync < 2 {
						t.Errorf("%d replicas vote, although two nodes are running", inSync)
					}
					d.verify()
				})
			}
		}
	}
}

// The other replica has committed records that the only voter of the new Raft group had not flushed.
func TestOnlyVoterAfterAModeChangeSurvivesAPowerFailure(t *testing.T) {
	t.Parallel()
	d := newDegradedStream(t, 3, 2, core.InSync(2, 1, core.FlushLazy))
	d.write("without a flush")
	d.alter(core.Majority(3))
	d.client.PowerCut()
	d.restart(d.client)
	d.write("after the power failure")
	d.verify()
}

func TestModeChangeDoesNotBypassTheMinimumOfInSyncReplicas(t *testing.T) {
	t.Parallel()
	d := newDegradedStream(t, 0, 2, core.InSync(2, 2, core.FlushLazy))
	change := &core.Alteration{Policy: new(core.Majority(2))}
	d.client.Ask(&request.Alter{Name: "s", Args: change, Done: func(*core.Stream, error) {}})
	d.w.Run(3 * core.Second)
	err := serves(d.w, d.client, d.st, core.Second)
	if err == nil {
		t.Errorf("one replica acknowledged a write: %+v", d.client.Streams["s"])
	}
}

// The metadata accepts the drain, because it does not know of the failure yet.
func TestDrainedWitnessVotesUntilTheFailedNodeReturns(t *testing.T) {
	t.Parallel()
	d := newDegradedStream(t, 3, 2, core.Majority(3))
	d.restart(d.failed)
	d.failed.Kill("test")
	d.client.Ask(&request.Operate{Args: &core.Operation{Drain: &core.Draining{Node: 3}}, Done: func(error) {}})
	d.w.Run(3 * core.Second)
	if !d.client.info(3).Draining {
		t.Fatal("the witness is not draining")
	}
	d.write("during the drain")
	d.verify()
}

func TestChangeToMajorityWaitsForHalfOfTheReplicas(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 5)
	startAll(t, w)
	d := &degradedStream{T: t, w: w, client: w.Nodes[0]}
	d.st = define(t, w, d.client, core.Definition{Name: "s", Policy: core.InSync(3, 1, core.FlushLazy), At: []core.NodeID{1, 4, 5}})
	ledEverywhere(w, "s")
	w.Nodes[3].Kill("test")
	w.Nodes[4].Kill("test")
	d.write("with one replica")
	d.client.Ask(&request.Alter{Name: "s", Args: &core.Alteration{Policy: new(core.Majority(3))}, Done: func(*core.Stream, error) {}})
	w.Run(2 * core.Second)
	err := serves(w, d.client, d.st, core.Second)
	if err == nil {
		t.Errorf("one of three replicas acknowledged a write: %+v", d.client.Streams["s"])
	}
	d.restart(w.Nodes[3])
	d.write("with two replicas")
}
