// Package coordinator implements the stored offsets and the single active consumer groups of RabbitMQ's stream
// protocol. Each node has one [Coordinator], which does no work until a client uses it.
//
// Stored offsets are part of their stream's replicated state (see core.Tracking), so they are deleted, backed up and
// copied to a standby together with the stream. This package combines the updates of all connections (offsets.go).
//
// A group has no coordinating process that could fail. Its state is a set of documents in the cluster metadata: one
// for each member, and a token that names the active member (group.go). Every node derives from the member documents
// which member should be active. That member's node creates the token if there is none, and deletes it once the member
// has stopped and its offsets are stored:
//
//	waiting ──token created──▶ active ──another is chosen──▶ deactivating ──client answers──▶ token deleted
//
// A node owns its documents, so the cluster deletes them when it declares the node failed. By then the node has lost
// its lease, and has deactivated its members. If it was paused and could not do so, they deliver nothing until it has
// seen the deletion (verification.go). It then registers them again, as the newest members of their groups.
package coordinator
