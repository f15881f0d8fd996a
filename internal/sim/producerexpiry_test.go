package sim

import (
	"maps"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// The leaders check for idle producers during all faults, and then on streams that have quiesced.
func TestProducersExpireOnAllReplicas(t *testing.T) {
	t.Parallel()
	const idleMs = 60_000
	for seed := range uint64(seeds(t, 4)) {
		report := runWith(3, 1+seed, nil, "", func(r *runner) {
			w := r.w
			ask := func(request func(core.StreamID) request.Request) {
				for _, n := range w.Nodes {
					for _, name := range slices.Sorted(maps.Keys(n.Streams)) {
						if n.runs() {
							n.Ask(request(n.Streams[name].ID))
						}
					}
				}
			}
			countProducers := func() (count int) {
				ask(func(id core.StreamID) request.Request {
					return &request.Survey{Args: &core.SurveyAsk{Stream: id, Producers: true},
						Done: func(s core.Survey, _ error) { count += len(s.Producers) }}
				})
				w.Run(core.Second)
				return count
			}
			var check func()
			check = func() {
				ask(func(id core.StreamID) request.Request {
					return &request.ExpireProducers{Args: &core.ProducerExpiry{Stream: id, IdleMs: idleMs}, Done: func(error) {}}
				})
				w.After(700*core.Millisecond, check)
			}
			w.After(core.Second, check)
			r.transact(faultTime)
			before := countProducers()
			w.Run((idleMs + 5000) * core.Millisecond)
			if after := countProducers(); before == 0 || after != 0 {
				t.Errorf("seed %d: the replicas have %d producers before the expiration, and %d after it", w.Seed, before, after)
			}
		})
		if len(report.Broken) > 0 {
			t.Errorf("seed %d: %q", report.Seed, report.Broken)
		}
	}
}
