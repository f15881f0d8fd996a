package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// walk changes a stream's kind from one to the next while clients are at work, and
// kills a node in the middle of each change: the leader, or another, by the seed.
func (r *runner) walk(queue bool, kinds []core.Policy) {
	s := r.subject("s", kinds[0], queue)
	s.at = []core.NodeID{1, 2, 3}[:kinds[0].Copies]
	if !r.load(s) {
		return
	}
	w := r.w
	w.Until(5*core.Second, func() bool { v := w.Nodes[0].Streams["s"]; return v != nil && v.Leader != 0 })
	for i, k := range kinds[1:] {
		w.Run(300 * core.Millisecond)
		lead, second, _ := r.leader(s)
		gen := lead.Streams["s"].Gen
		asked := w.Nodes[i%3]
		asked.Ask(&request.Alter{Name: "s", Args: &core.Alteration{Policy: &k},
			Done: func(_ *core.Stream, err error) { w.trace("altered to %s: %v", k.Mode(), err) }})
		w.Run(w.between(0, 20*core.Millisecond))
		victim := lead
		if w.chance(30) {
			victim = second
		}
		victim.Kill("in the middle of the change")
		r.restart(victim, 800*core.Millisecond)
		changed := func() bool {
			for _, n := range w.Nodes {
				v := n.Streams["s"]
				if !n.up || !n.Member || v == nil || v.Changing || v.Leader == 0 || v.Policy != k {
					return false
				}
			}
			return true
		}
		if w.Until(8*core.Second, changed) {
			w.fired("changed to " + k.Mode())
			if w.Nodes[0].Streams["s"].Gen == gen && k.Raft() != kinds[i].Raft() {
				r.fail(Stuck, "the kind is %s in the old generation %d", k.Mode(), gen)
			}
			continue
		}
		// The command may have gone with the node that took it: it is asked again, as an
		// operator does who was not answered.
		w.fired("asked again")
		w.Nodes[(i+1)%3].Ask(&request.Alter{Name: "s", Args: &core.Alteration{Policy: &k},
			Done: func(*core.Stream, error) {}})
		if !w.Until(8*core.Second, changed) {
			r.fail(Stuck, "it does not become %s: %+v", k.Mode(), w.Nodes[0].Streams["s"])
			return
		}
	}
	r.end()
}

// TestEveryChangeOfKindOutlivesAKill walks the rounds that a topic and a queue make.
func TestEveryChangeOfKindOutlivesAKill(t *testing.T) {
	t.Parallel()
	home, mirrored := core.Single(core.FlushEach), core.Mirror(3, core.FlushEach)
	for name, round := range map[string]struct {
		queue bool
		kinds []core.Policy
	}{
		"topic":      {false, []core.Policy{core.InSync(3, 2, core.FlushEach), core.Majority(3), core.InSync(3, 2, core.FlushEach)}},
		"lazy topic": {false, []core.Policy{core.InSync(3, 2, core.FlushLazy), core.Majority(3), core.InSync(3, 2, core.FlushLazy)}},
		"queue":      {true, []core.Policy{home, mirrored, core.Majority(3), home}},
		"queue back": {true, []core.Policy{home, core.Majority(3), mirrored, home}},
	} {
		t.Run(name, func(t *testing.T) {
			fired, acked := map[string]int{}, 0
			for seed := uint64(1); seed <= uint64(seeds(t, 12)); seed++ {
				r := run(seed, nil, "", func(r *runner) {
					if r.begin() {
						r.walk(round.queue, round.kinds)
					}
				})
				acked += r.Acked
				for k, v := range r.Fired {
					fired[k] += v
				}
				if len(r.Broken) > 0 {
					t.Errorf("seed %d: %d broken, first: %q", seed, len(r.Broken), r.Broken[:min(3, len(r.Broken))])
				}
			}
			t.Logf("%d acknowledged, %v", acked, fired)
		})
	}
}

// TestAStreamChangesItsKindWhileItsLeaderHandsOver: the change needs an entry of the leader, who takes
// none while its leadership moves.
func TestAStreamChangesItsKindWhileItsLeaderHandsOver(t *testing.T) {
	t.Parallel()
	to := core.InSync(3, 2, core.FlushEach)
	for after := core.Time(0); after < 10*core.Millisecond; after += 500 * core.Microsecond {
		w := start(t, 1, 3)
		define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{2, 3, 1}})
		ledEverywhere(w, "s")
		w.Run(200 * core.Millisecond)
		w.Nodes[1].Ask(&request.Stop{Done: func(error) {}})
		w.Run(after)
		w.Nodes[0].Ask(&request.Alter{Name: "s", Args: &core.Alteration{Policy: &to},
			Done: func(*core.Stream, error) {}})
		if !w.Until(5*core.Second, func() bool {
			s := w.Nodes[0].Streams["s"]
			return s.Policy == to && !s.Changing && s.Leader != 0
		}) {
			t.Errorf("asked %d us after the leader began to hand over: %+v", after/core.Microsecond, w.Nodes[0].Streams["s"])
		}
	}
}
