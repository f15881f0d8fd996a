// Package standby keeps one cluster, the standby, a consistent copy of another, the primary, and exchanges their
// roles. Start with [Worker] and [State]; docs/internals/decisions/032-standby-clusters.md explains the design.
//
// One node of each cluster runs a Worker. The standby's worker polls the primary's for what has changed, and fetches
// batches from any of the primary's nodes:
//
//	primary                                        standby
//	tracker ──▶ source ◀─────────── poll ───────── follower ──▶ definitions ──▶ catalog
//	(all nodes)                                       │
//	logs ─────▶ ServeFetch ◀─────── fetch ──────── copier ────▶ logs, at the same offsets
//	                                                  │
//	                                               rounds ────▶ acknowledgments, positions, trims, deletions
//
// Messages are copied continuously. State that marks messages as processed is applied in rounds: the state from one
// poll is applied only when every stream has reached the end that a later poll reported. So no position is ahead of
// its data, and a message that moves between queues can appear twice but never disappears.
//
// IDs, revisions, epochs and offsets are compared only within one history of the primary; see history.go.
//
// After a promotion, the former primary compares its streams with the new primary's (rejoin.go, receipts.go), sets aside
// what only it has (loss.go), and counts the lost messages (losscount.go, lossscan.go).
//
// The package is deterministic, and the simulator runs it unchanged. It has no goroutines or locks: the host calls it
// from one goroutine, on which [Env] also runs every callback. It knows no protocol; [Rules] describes what to copy.
package standby
