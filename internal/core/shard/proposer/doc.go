// Package proposer is this node's client of the metadata leader. It submits commands, and waits until the node has applied
// the latest metadata. A command carries the node's session and a sequence number, so it can be resent until it is applied.
// Every node stores the results of each session's commands with the metadata, and does not apply a repeated one again.
//
// Raft stops sending the metadata to a node whose disk acknowledges nothing, and cannot send it to one that the leader
// does not reach. Such a node still serves clients and leads streams, so it chooses a peer as its relay:
//
//	committed entries:        leader ──▶ relay ──▶ node
//	proposals, read indexes:  leader ◀── relay ◀── node
//
// The relay sends only committed entries, in the name of the leader and epoch that it knows (see replica.Relay). The node
// applies them at once, and acknowledges them after it has flushed them.
package proposer
