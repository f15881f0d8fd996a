//go:build full

package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestGroupsAreMadeAmidFaults: streams under Raft are made while nodes end, stand still and
// lose sight of each other, and are used as soon as one node knows them.
func TestGroupsAreMadeAmidFaults(t *testing.T) {
	t.Parallel()
	made := 0
	for seed := uint64(1); seed <= uint64(seeds(t, 20)); seed++ {
		r := run(seed, nil, "", func(r *runner) {
			if !r.begin() || !r.load(r.subject("log", core.Mirror(3, core.FlushEach), false)) {
				return
			}
			for i := range 6 {
				r.w.After(r.w.between(0, 6*core.Second), func() { r.makes(fmt.Sprint("made-", i), i%2 == 0) })
			}
			r.w.After(r.w.between(0, 300*core.Millisecond), r.fault)
			r.w.Run(faultTime)
			r.end()
		})
		made += r.Fired["a stream is made"]
		if len(r.Broken) > 0 {
			t.Errorf("seed %d: %d broken, first: %q", seed, len(r.Broken), r.Broken[:min(3, len(r.Broken))])
		}
	}
	if t.Logf("%d were made", made); made == 0 {
		t.Error("none was made: this shows nothing")
	}
}

// makes has a stream made through any node, and clients use it as soon as one knows it.
func (r *runner) makes(name string, queue bool) {
	w := r.w
	d := &core.Definition{Name: name, Policy: core.Majority(3)}
	if queue {
		d.Queue = &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}
	}
	var asked core.Time
	var look func()
	look = func() {
		for _, n := range w.Nodes {
			if v := n.Streams[name]; v != nil {
				s := r.subject(name, d.Policy, queue)
				s.id = v.ID
				for _, n := range w.Nodes {
					r.clients(s, n)
				}
				w.fired("a stream is made")
				return
			}
		}
		if r.calm {
			return
		}
		if w.now-asked > 100*core.Millisecond {
			asked = w.now
			w.Nodes[w.rng.IntN(len(w.Nodes))].Ask(&request.Define{Args: d, Done: func(*core.Stream, error) {}})
		}
		w.After(200*core.Microsecond, look)
	}
	look()
}
