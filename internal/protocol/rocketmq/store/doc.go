// Package store reads and writes single messages on behalf of the broker itself, for example to commit a transaction,
// to deliver a delayed message, or to move one to a dead-letter queue. It also creates the topics that the broker
// needs for that. Messages of producers take the faster path in package send.
//
// # Invariants
//
//   - A write is reported as successful only after it is committed.
//   - A fetched message counts against the node's memory. A read that has to wait for memory keeps no data meanwhile.
//   - Callbacks run on the event loop, or before the call returns.
package store
