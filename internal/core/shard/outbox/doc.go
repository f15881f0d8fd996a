// Package outbox gets the records of this node's clients to the leader of their stream, in order and without duplicates.
//
//	Append ──▶ open batch ──Flush──▶ in flight ──▶ acknowledged or refused
//	                                   ▲    └──leader changed, or outcome unknown──▶ stale ──leader known──┐
//	                                   └───────────────────resend from the first batch─────────────────────┘
//
// Each batch carries the node's session and a sequence number, by which a leader recognizes duplicates and gaps. A batch
// therefore stays in flight until its outcome is known, even after its clients have timed out with core.Unknown.
// It is resent when the leader changes, or when its request fails because the leader's node has disconnected or fallen
// silent. A timeout alone resends nothing. A batch that a client has built itself is sent only once.
//
// A [Route] also carries the requests of the stream's [Consumers], and nothing is sent on it while it is stale. Each entry
// of a replicated queue costs a round of messages and flushes, so the small batches of a busy queue linger for a moment,
// but only if their clients do not wait for each result.
package outbox
