// Package membership tracks the producers and consumers that announce themselves with heartbeats, and grants the queue
// locks of orderly consumers.
//
// RocketMQ's consumers divide a topic's queues among themselves, based on the list of their group's members. That list
// must be the same on all nodes, so it is in the cluster metadata. Producers are known only to their own node.
//
//	rocket/member/GROUP/CLIENT/NODE   a consumer that is connected to that node, with its subscriptions
//	rocket/lock/GROUP                 the group's queue locks
//
// A [Session] has the registrations of one connection. The [Registry] writes the member documents for them
// (registrations.go), and builds the groups from the documents of all nodes (groups.go). [Locks] manages the lock documents.
//
// # Invariants
//
//   - A client is a member while any of its connections to any node is registered. Only a node itself writes its member
//     documents, and it restores those that are lost.
//   - A heartbeat is answered only after the attempts to store its members and retry topics have ended.
//   - A group's filter for a topic is the subscription with the highest version.
//   - A lock is granted only after it is stored. A queue has at most one holder.
//   - A connection's lock is taken before Registry.mu. The registry calls neither the core nor a connection while it
//     holds mu.
package membership
