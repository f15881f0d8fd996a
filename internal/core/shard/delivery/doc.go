// Package delivery runs a queue on its leader. Package queue assigns the messages to consumers. This package replicates
// its decisions, finds the records, and sends them in the order of those decisions.
//
//	new leader ──▶ ready ──all nodes have registered their consumers again, or timeout──▶ delivering
//	                 └──a cluster link has stopped writes──▶ suspended ──writable again──▶ ready
//
// A new leader delivers no message that a consumer on a live node may still have, and admits no new consumer before the
// existing ones. Only the remaining unacknowledged messages are redelivered. Delivering needs the node's lease.
//
// A queue with one replica applies entries before they are flushed. After a crash, their offsets can be reused, so only
// the consumers on the leader's own node may see them early:
//
//	append ──▶ apply ──▶ assign ──▶ consumers on this node
//	   └─────▶ flush ──────────────▶ consumers on other nodes, dead letters, responses to acknowledgments
package delivery
