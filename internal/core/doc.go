// Package core defines the types that all layers of the broker share: stream definitions, replication policies, log
// entries, requests, messages between nodes, and errors. Start with [Policy], [Entry] and [Error].
//
// The code uses these terms (docs/internals/ARCHITECTURE.md lists more):
//
//	stream        a replicated log; every queue and partition is one
//	entry         the unit of replication: a record batch, or a control entry such as acknowledgements
//	record batch  the format of messages on disk and between nodes (package record)
//	index         the position of an entry; replicas replicate, commit and truncate by index
//	offset        the position of a record, as clients see it; derived from the entries, never replicated
//	copy          a replica of a stream, identified by the disk that stores it
//	epoch         increases when a stream's leader changes; requests from older epochs are fenced
//	generation    increases when a stream's replication mode changes; every entry carries it
//	catalog       the cluster metadata, which is itself a stream (CatalogStream)
//	document      a key-value pair in the catalog that only its front end interprets
//	run           the lifetime of one node process
//	session       the producer identity under which a run numbers its writes, so that retries are deduplicated
//	lend          a delivery that the consumer has not acknowledged yet
//	hold, held    of an entry: to be committed
//	Enter         the message that takes a batch to its stream's leader; Entered is the result
//	road          a write path, which either flushes each write (FlushEach) or does so later (FlushLazy)
//	lane          a connection between two nodes; together, their connections form a link
//
// This package imports only fmt. Its subpackages implement the broker's logic, and they are pure: they use no clock,
// random numbers, goroutines or I/O. None of them knows a client protocol.
package core
