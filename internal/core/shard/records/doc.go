// Package records finds the bytes of the messages that a queue's leader delivers: in the log's tail, or on the disk.
//
// Priorities, delays and requeuing deliver messages in another order than they are stored in. The disk returns whole
// batches, so a leader would read each batch again for every priority, or even for every message. Instead, when it
// discards batches with undelivered messages, it remembers where their records are, and later reads only those bytes:
//
//	load of batches ──▶ some records delivered ──▶ the others indexed ──▶ load of single records
//	       ▲                                                                       │
//	       └───────────────────────── moved or corrupt ────────────────────────────┘
//
// The index is only a cache. The queue alone decides what is delivered, and a record that is not in the index is loaded
// with its batch. Each entry has a checksum of bytes that the disk had verified, so an outdated entry is harmless.
//
// All indexes of a node share a memory limit. At the limit, an index drops its lowest priorities, so that one pass over a
// backlog serves as many priorities as fit.
package records
