package outbox

import "trine/internal/core"

// Violations break the invariants of a route that has sent three batches. Each key is a part of the expected error.
var Violations = map[string]func(*Route){
	"not scheduled":       func(r *Route) { r.box.backlog.appends = map[core.StreamID][]core.Append{r.Stream: {{}}} },
	"nor lingering":       func(r *Route) { r.builder = r.box.builders[0] },
	"cannot time out":     func(r *Route) { r.watched = false },
	"parse batch":         func(r *Route) { r.inflight[0].data = nil },
	"its header":          func(r *Route) { r.inflight[0].first++ },
	"it is unsent":        func(r *Route) { r.reset(false) },
	"that has ended":      func(r *Route) { r.box.RPC.Forget(r.inflight[0].call) },
	"would reuse":         func(r *Route) { r.unsent-- },
	"has overtaken":       func(r *Route) { r.inflight[0], r.inflight[1] = r.inflight[1], r.inflight[0] },
	"a leader could skip": func(r *Route) { r.inflight[1].after = -1 },
}
