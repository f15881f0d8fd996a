// Package outbox gets the records of this node's clients to the leader of their stream exactly once, and in order.
//
//	Append ──▶ open batch ──Flush──▶ in flight ──▶ acknowledged or refused
//	                                   ▲    └──leader changed, or outcome unknown──▶ stale ──leader known──┐
//	                                   └───────────────────resend from the first batch─────────────────────┘
//
// Each batch carries the node's session and a sequence number, by which a leader recognizes duplicates and gaps. A batch
// therefore stays in flight until its outcome is known, even after its clients have timed out.
//
// A [Route] also carries the requests of the stream's [Consumers], and nothing is sent on it while it is stale. Each entry
// of a replicated queue costs a round of messages and flushes, so the small batches of a busy queue linger for a moment,
// but only if their clients do not wait for each result.
package outbox
