package delivery

import "trine/internal/core"

var localConsumer = core.Consumer{Incarnation: 1, ID: 1}

// Violations break the invariants of a queue that has delivered a message to a local consumer. Each key is a part of the
// expected error.
var Violations = map[string]func(*Dispatcher, *Replica){
	"window counts":          func(d *Dispatcher, _ *Replica) { d.forwards.bytes++ },
	"that is not full":       func(d *Dispatcher, r *Replica) { d.forwards.waiting = []*term{r.term} },
	"were not sent":          func(d *Dispatcher, _ *Replica) { d.messages = []message{{}} },
	"has not started":        func(_ *Dispatcher, r *Replica) { r.StepDown() },
	"without a ready leader": func(_ *Dispatcher, r *Replica) { r.Base().StepDown() },
	"the suspended queue":    func(_ *Dispatcher, r *Replica) { r.term.suspended = true },
	"neither writable":       func(_ *Dispatcher, r *Replica) { r.Role = core.RoleFenced },
	"still waits":            func(_ *Dispatcher, r *Replica) { r.term.awaited = map[core.NodeID]bool{} },
	"follows one":            func(_ *Dispatcher, r *Replica) { r.term.pending = []item{{after: 2}, {after: 1}} },
	"windows belong":         func(_ *Dispatcher, r *Replica) { clear(r.term.attempts) },
	"not the next one":       func(_ *Dispatcher, r *Replica) { r.term.windows[localConsumer].next = 1 },
	"can redeliver":          func(_ *Dispatcher, r *Replica) { r.term.awaited = map[core.NodeID]bool{2: true} },
	"can overtake": func(_ *Dispatcher, r *Replica) {
		r.term.deferred.items = []item{{}}
		r.term.deferred.items[0].Consumer = localConsumer
	},
}
