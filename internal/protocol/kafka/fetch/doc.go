// Package fetch handles the requests with which Kafka's consumers read partitions: Fetch, ListOffsets and
// OffsetForLeaderEpoch. It owns the fetch sessions.
//
// This package only sets the limits of a read. The wait for fetch.min.bytes is in core/shard/reader.
//
// # Invariants
//
// A fetch is answered exactly once, either by the result of its read or by a failover that interrupts it.
//
// Batches are sent as they are stored, and without being copied, unless the client is older than Kafka 0.11 or another
// protocol has written them. Their memory is counted from the read until the socket has sent them; see memory.go.
package fetch
