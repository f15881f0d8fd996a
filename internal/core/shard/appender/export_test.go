package appender

import "trine/internal/core"

// Violations break the invariants of a leader with two uncommitted batches. Each key is a part of the expected error.
var Violations = map[string]func(*Replica){
	"outlived the leadership": func(r *Replica) { r.Base().StepDown() },
	"waits for an election":   func(r *Replica) { r.park(nil, Timeout, r.acks[0].origin) },
	"follows the batch":       func(r *Replica) { r.acks[0], r.acks[1] = r.acks[1], r.acks[0] },
	"appended in epoch":       func(r *Replica) { r.acks[0].result.Epoch-- },
	"needs no commit":         func(r *Replica) { r.acks[0].level = core.AckLeader },
	"the log ends":            func(r *Replica) { r.acks[1].index++ },
	"without a timer":         func(r *Replica) { r.throttle, r.acks[1].position = &throttle{}, 1 },
	"already committed":       func(r *Replica) { r.acks[0].index = r.Applied },
}
