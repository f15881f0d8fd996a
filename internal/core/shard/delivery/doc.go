// Package delivery runs a queue on its leader. Package queue assigns the messages to consumers. This package replicates
// its decisions, finds the records, and sends them in the order of those decisions.
//
//	new leader ──▶ ready ──all nodes have registered their consumers again, or timeout──▶ delivering
//	                 └──a cluster link has stopped writes──▶ suspended ──writable again──▶ ready
//
// A new leader delivers no message that a consumer on a live node may still have, and admits no new consumer before the
// existing ones. Only the remaining unacknowledged messages are redelivered. Delivering needs the node's lease.
//
// The new leader waits for up to one failure timeout, but not for a node that was declared failed. It does wait for a
// node that only it cannot reach, because that node may still deliver what the previous leader sent. Admitting no new
// consumer protects an exclusive one. For a single active consumer, each registration has the consumer's position in the
// order of arrival and whether it was active, and the leader restores both.
//
// The registrations of an unreachable node expire after the failure timeout plus 2 s, and those of a fenced node at once.
// The leader then refuses their acknowledgments. An auto-delete or expiring queue waits up to 15 s for such a consumer,
// unless its process has ended.
//
// For a deletion with core.Change.IfUnused, the leader submits the caller's metadata command itself, and admits no new
// consumer until it knows the result (deletion.go).
//
// A busy queue appends acknowledgments together with the next messages, but at most 3 ms after the previous ones. It does
// so only if, in the last 100 ms, a consumer has sent an acknowledgment before its previous one was committed. Further
// deliveries and rejections are not delayed.
//
// A queue with one replica applies entries before they are flushed. After a crash, their offsets can be reused, so only
// the consumers on the leader's own node may see a message before its flush (deferred.go):
//
//	append ──▶ apply ──▶ assign ──▶ consumers on this node
//	   └─────▶ flush ──────────────▶ consumers on other nodes, dead letters, responses to acknowledgments
//
// No delivery waits for a later entry. The queue keeps the next messages reserved, except in the last moments of a
// leadership that ends in order (lookahead.go).
package delivery
