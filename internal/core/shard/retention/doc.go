// Package retention removes old data from streams, in a way that all replicas agree on. Each removal is an entry that the
// leader appends:
//
//	trim request, or the leader's disk deleted a segment ──▶ core.EntryTrim     moves the first offset
//	object uploaded, released or deleted                 ──▶ core.EntryTier     updates the manifest
//	all replicas have compacted aborted transactions     ──▶ core.EntryCleaned  forgets those transactions
//	regular request of a front end                       ──▶ core.EntryExpiry   forgets idle producers
//
// The markers of an aborted transaction can be deleted only after it has been forgotten in this way.
//
// Package tier reads and writes the objects. While a manifest has objects, the stream begins at the manifest's start,
// and the disk applies no retention. It deletes uploaded records only when a checkpoint moves its start, so the manifest
// that covers them cannot be rolled back without replacing the replica.
package retention
