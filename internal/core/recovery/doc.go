// Package recovery plans how the surviving nodes continue after a cluster has permanently lost its majority. It
// chooses the cluster metadata and a replica of each stream, and reports which data may be missing. Package node
// calls it for `trine node recover`.
//
//	each survivor's disk ──▶ Read ──▶ Disk: the metadata, and the end of each replica (Survivor)
//	                                    │
//	all Survivors ──▶ Chosen: the longest metadata log ──▶ its Disk.Recover ──▶ Outcome:
//	    the new cluster's first metadata checkpoint, and a Report
//
// The result depends only on the contents of the disks, so every node computes the same one.
//
// # When a stream is complete
//
// A stream is complete if no write can have been acknowledged without a surviving replica. The lost nodes may have
// run for a long time without the survivors, electing leaders and shrinking in-sync sets. Neither the last known
// in-sync set nor the commit index therefore proves anything. Only the stream's commit rule does:
//
//	writes are acknowledged by          the stream is complete unless
//	one replica, without failover       that replica is lost
//	a majority of the voters            the lost voters are a majority
//	at least n in-sync replicas         n replicas may have been on lost nodes
//
// Entries after a replica's commit index may never have been committed, and the lost nodes may have committed
// different ones. An incomplete stream is therefore certain only up to that index (Stream.Held), even if it contains
// more. For leader-follower streams, the disk has the commit index of the last checkpoint or clean shutdown.
//
// A replica counts as lost if it is corrupt, or if its machine stopped before it had flushed its writes. Writes that
// only the leader acknowledged may be missing from any stream that a lost node may have led; Stream.Led reports
// this.
package recovery
