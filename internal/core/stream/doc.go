// Package stream tracks the state that a replica derives from a stream's entries: the first index of each epoch, the
// latest batches of each producer and session, the open and aborted transactions, the IDs of named producers, and
// stored offsets (tracking.go). Package shard uses this [Memory] to detect duplicate writes and to serve
// read-committed consumers.
//
//	producer ──▶ epoch, last 5 batches {first and last sequence, base offset}, open span
//	span     ──▶ opened by its first batch; ended by a marker, then dropped or recorded as aborted
//
// A span is the part of a transaction that is in one stream. [Results] deduplicates metadata commands in a similar
// way.
//
// The state depends only on the entries, applied in index order. It is therefore equal on all replicas, and is part
// of every checkpoint. Idle producers are also removed by an entry (expiry.go).
package stream
