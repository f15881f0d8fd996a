// Package outbox gets the records of this node's clients to the leader of their stream, in order and without duplicates.
//
//	Append ──▶ open batch ──Flush──▶ in flight ──▶ acknowledged or refused
//	                                   ▲    └──leader changed, or outcome unknown──▶ stale ──leader known──┐
//	                                   └───────────────────resend from the first batch─────────────────────┘
//
// Each batch carries the node's session and a sequence number, by which a leader recognizes duplicates and gaps. A batch
// therefore stays in flight until its outcome is known, or until it times out with core.Unknown and is dropped (timeout.go).
// It is resent when the leader changes, or when its request fails because the leader's node has disconnected or fallen
// silent. A timeout alone resends nothing. A batch that a client has built itself is sent only once.
//
// A batch also identifies the one before it (core.Enter.After). A leader that lacks that batch refuses the new one, and
// the route then resends all batches in order. After core.NotLeader or core.Unknown, it resends after 20 ms, or as soon
// as there is a new leader. If a batch was sent several times, only the response to the last attempt can refuse it.
//
// A [Route] also carries the requests of the stream's [Consumers], and nothing is sent on it while it is stale. Each entry
// of a replicated queue costs a round of messages and flushes, so the small batches of a busy queue linger for a moment,
// but only if their clients do not wait for each result.
//
// After a burst of 16 batches, such a queue gets one batch every 1.5 ms ([LingerInterval]). A batch is sent earlier if it
// reaches 16 KiB, if the queue refuses messages at a length limit, or if a front end has not set core.Append.Linger.
// A front end sets it only for a publisher that uses confirms without transactions, and does not seem to be waiting. A
// publisher may be waiting if it has no other unconfirmed message, or as many as it has had at most during its last 1,024
// to 2,048 messages.
//
// [EncodeLarge] lets another goroutine encode large records, so that the event loop need not copy them.
// A request with appends to thousands of streams is started gradually (backlog.go). Package node/fanout limits the bytes.
package outbox
