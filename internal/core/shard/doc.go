// Package shard is the state machine of one node. A [Shard] combines the cluster metadata, the local replicas and
// their queues, the requests that await a response from other nodes, leases and failure detection.
//
// Package node collects events ([Event]) and passes them to [Shard.Step]. Step returns a [Turn], which lists the
// messages to send, the disk operations to perform, and the responses and deliveries for clients. Their results
// become the events of a later step. The simulator drives a Shard in the same way.
//
// [New] returns the control shard, which can do all of the node's work. To use more cores, [Config.Shards] divides the
// streams among data shards that step in parallel. A [Router] assigns each event to a shard.
//
// A Shard is not safe for concurrent use. It has no clock, I/O, goroutines or locks, and map iteration order never
// affects a turn, so the same events always produce the same turns.
//
// Start with shard.go, loop.go and parallel.go. docs/internals/REPLICATION.md explains the protocols, and names the file for
// each.
package shard
