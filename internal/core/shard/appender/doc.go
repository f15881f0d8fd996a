// Package appender decides on a stream's leader whether a batch may be appended, and when it is acknowledged.
//
//	batch ──▶ duplicate? ──▶ role, lease, disk, in-sync replicas, length limit ──▶ append ──▶ commit ──▶ throttle ──▶ ack
//	              └──────────────yes: wait for the original──────────────────────────────────────▲
//
// A batch that the log already has is never reported as refused. core.AckCommit is answered after the commit.
// core.AckLeader is answered once the leader has written the batch (see flush.go), and requires the node's lease; in a Raft
// group, it also waits for the commit. When the leadership ends, unacknowledged batches fail with core.Unknown.
// If uncommitted entries have filled the memory for tails, every level waits for the commit. A batch with core.OriginMoved
// also waits for a flush on the leader, and so do the batches after it.
//
// A quiesced Raft group has no leader at the moment that a batch wakes it. A client's own batch then waits for the
// election, because some clients take seconds to look for a new leader. The producers of a tiered stream are slowed by
// delaying their acknowledgments, since every front end stops reading from a client with too many unacknowledged bytes.
//
// A named producer's records form a batch of their own, with the ID that the sender expects and the new ID. If the stream
// has another ID, the batch fails with core.Conflict, and so do all later batches of that sender. Stored offsets are
// entries that use no offsets. The leader answers a query for IDs or offsets from its whole log, once that part is
// committed. A reported ID acknowledges the messages that it covers, so a publisher's query also waits for the stream's
// minimum number of zones.
//
// Messages expire by the leader's clock, so the timestamps of a queue's batch from another node are adjusted to it.
package appender
