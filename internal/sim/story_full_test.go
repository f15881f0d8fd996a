//go:build full

package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestKindChangesUnderLoad(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed < 25; seed++ {
		w := start(t, seed, 3)
		kinds := []core.Policy{core.InSync(3, 2, core.FlushLazy), core.Majority(3), core.InSync(3, 2, core.FlushEach), core.Mirror(3, core.FlushEach), core.Majority(3), core.Single(core.FlushEach), core.Majority(3)}
		st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: kinds[0], Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
		w.Until(5*core.Second, func() bool {
			for _, n := range w.Nodes {
				if s := n.Streams["s"]; s == nil || s.Leader == 0 {
					return false
				}
			}
			return true
		})
		c := attach(t, w, w.Nodes[1], st, 1, 100, true)
		var o outcome
		sent := 0
		const total = 8000
		var pump func()
		pump = func() {
			if sent < total {
				sent++
				w.Nodes[sent%3].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Records: []core.Record{{Stamp: -1, Value: []byte(fmt.Sprint(sent))}}, To: &o}}})
				w.After(core.Millisecond, pump)
			}
		}
		pump()
		for i, k := range kinds[1:] {
			k, i := k, i
			w.After(core.Time(i+1)*core.Second, func() {
				at := w.Now()
				w.Nodes[i%3].Ask(&request.Alter{Name: "s", Args: &core.Alteration{Policy: &k}, Done: func(s *core.Stream, err error) {
					if err != nil {
						t.Errorf("seed %d: alter to %s: %v", seed, k.Mode(), err)
					}
					gen := s.Gen
					w.Until(0, func() bool { return true })
					var look func()
					look = func() {
						v := w.Nodes[i%3].Streams["s"]
						if v.Gen > gen && v.Leader != 0 {
							t.Logf("seed %d: %s after %d ms", seed, k.Mode(), (w.Now()-at)/core.Millisecond)
							return
						}
						if w.Now()-at < 500*core.Millisecond {
							w.After(core.Millisecond, look)
						}
					}
					look()
				}})
			})
		}
		var last, gap core.Time
		n := 0
		last = w.Now()
		ok := w.Until(30*core.Second, func() bool {
			if len(o.got) > n {
				n = len(o.got)
				gap = max(gap, w.Now()-last)
				last = w.Now()
			}
			return n == total
		})
		for i, err := range o.errs {
			if err != nil {
				t.Fatalf("seed %d append %d: %v", seed, i, err)
			}
		}
		w.Until(5*core.Second, func() bool { return len(c.got) == total })
		twice := 0
		for _, v := range c.got {
			if v > 1 {
				twice++
			}
		}
		t.Logf("seed %d: answered %d, gap %d ms, consumed %d, twice %d", seed, n, gap/core.Millisecond, len(c.got), twice)
		if !ok || len(c.got) != total || twice > 0 {
			t.Errorf("seed %d lost", seed)
		}
	}
}

func TestLeaderDiesUnderLoad(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"majority", "insync", "mirror"} {
		for seed := uint64(1); seed <= uint64(scaled(19)); seed++ {
			p := map[string]core.Policy{"majority": core.Majority(3), "insync": core.InSync(3, 2, core.FlushEach), "mirror": core.Mirror(3, core.FlushEach)}[name]
			w := start(t, seed, 3)
			st := define(t, w, w.Nodes[0], core.Definition{Name: name, Policy: p, Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
			ledEverywhere(w, name)
			lead := w.Nodes[2].Streams[name].Leader
			alive := w.Nodes[lead%3]
			third := w.Nodes[(lead+1)%3]
			c := attach(t, w, third, st, 1, 10, true)
			held := attach(t, w, third, st, 2, 5, false)
			var o outcome
			var last, gap core.Time
			sent := 0
			var pump func()
			pump = func() {
				if sent < 2000 {
					sent++
					alive.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Records: []core.Record{{Stamp: -1, Value: []byte(fmt.Sprint(sent))}}, To: &o}}})
					w.After(core.Millisecond, pump)
				}
			}
			pump()
			n := 0
			w.After(core.Second, func() { w.Nodes[lead-1].Kill("test") })
			last = w.Now()
			if !w.Until(10*core.Second, func() bool {
				if len(o.got) > n {
					n = len(o.got)
					gap = max(gap, w.Now()-last)
					last = w.Now()
				}
				return n == 2000
			}) {
				t.Fatalf("%s seed %d: %d of 2000 answered", name, seed, n)
			}
			for i, err := range o.errs {
				if err != nil {
					t.Fatalf("%s: append %d: %v", name, i, err)
				}
			}
			w.Until(5*core.Second, func() bool { return len(c.got)+len(held.got) >= 2000 })
			all := map[string]int{}
			for k, v := range c.got {
				all[k] += v
			}
			for k, v := range held.got {
				all[k] += v
			}
			twice := 0
			for _, v := range all {
				if v > 1 {
					twice++
				}
			}
			t.Logf("%s seed %d: gap %d ms, consumed %d, twice %d, again %d, held %d", name, seed, gap/core.Millisecond, len(all), twice, c.again, len(held.hold))
			if len(all) != 2000 {
				t.Errorf("lost")
			}
		}
	}
}
