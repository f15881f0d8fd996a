package storage

import "trine/internal/core"

// Violations break the invariants of a replica with one write in flight. Each key is a part of the expected error.
var Violations = map[string]func(*Replica){
	"tails are counted":      func(r *Replica) { r.tailBytes++ },
	"states are counted":     func(r *Replica) { r.stateBytes++ },
	"toward the limit":       func(r *Replica) { r.writer.States.limited[r] = struct{}{} },
	"would be retried after": func(r *Replica) { r.rejected = []Write{{Write: core.Write{ID: 2}}, {Write: core.Write{ID: 1}}} },
	"writes are counted":     func(r *Replica) { r.inflight++ },
	"has overtaken":          func(r *Replica) { r.attempt++ },
	"not in progress":        func(r *Replica) { r.BeginCheckpoint() },
	"exclude another one":    func(r *Replica) { r.pending = &core.Checkpoint{} },
	"ahead of the applied":   func(r *Replica) { r.Checkpoint = &core.Checkpoint{Index: r.Applied + 1} },
	"both as a snapshot":     func(r *Replica) { r.Checkpoint = &core.Checkpoint{State: &queueState{}, Machine: []byte{1}} },
}
