// Package producers allocates the IDs of idempotent producers, and expires the state that partitions keep for them.
//
// # Invariants
//
// [IDs] never returns the same ID twice in a cluster. Each node reserves a block in the document kafka/producers, and
// abandons the rest of it when it stops.
//
// [Expiry] never removes a producer before producer.id.expiration.ms, unless that setting has its default and the
// partition is short of memory.
package producers
