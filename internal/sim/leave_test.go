package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// In a rolling restart, a node stops some seconds after another has returned. Its groups may be busy or quiesced.
func TestShutdownAfterAnotherNodesRestartIsQuick(t *testing.T) {
	t.Parallel()
	for seed := uint64(16); seed < 22; seed++ { // each waits half a second longer
		w := start(t, seed, 3)
		var streams []*core.Stream
		for i := range 12 {
			streams = append(streams, define(t, w, w.Nodes[0], core.Definition{Name: fmt.Sprint("s", i), Policy: core.Majority(3)}))
			if err := serves(w, w.Nodes[0], streams[i], core.Second); err != nil {
				t.Fatal(err)
			}
		}
		run := func(d core.Time) {
			for end := w.Now() + d; w.Now() < end; w.Run(30 * core.Millisecond) {
				for _, st := range streams[:3] {
					w.Nodes[2].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Records: []core.Record{{Stamp: -1}}}}})
				}
			}
		}
		run(core.Second)
		w.Nodes[0].Kill("test")
		run(core.Second)
		if err := w.Nodes[0].Start(); err != nil {
			t.Fatal(err)
		}
		run(core.Time(1+seed) * core.Second / 2)
		left := false
		w.Nodes[1+seed%2].Ask(&request.Stop{Done: func(error) { left = true }})
		if run(core.Second); !left {
			t.Errorf("seed %d: the node still leads after a second", seed)
		}
	}
}
