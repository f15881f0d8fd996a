// Package lease decides when a node may act as a leader without asking its peers, and when its peers
// may replace it.
//
// Every node sends heartbeats. A peer that answers one promises its support: for a limited time it does
// not help to replace the sender. A node holds its lease while a majority of the metadata voters support
// it. The sender counts that time from when it sent the heartbeat, and the peer from when it answered,
// so the lease expires first. Clocks need not agree; they only need to run at the same rate.
//
// Each node has both roles. [Holder] is its own lease, and [Grantor] is the support that it gives to others.
// [Timeout] decides how long that support lasts, also while the cluster's failure timeout changes.
//
// The second step of such a change waits until every node has applied the first one or is fenced. A
// decrease then also waits for the old timeout. If two changes overlap, the new one keeps the shorter
// lease and the longer wait. The progress is in the metadata, so the next metadata leader completes an
// interrupted change. All nodes follow the rules of [Timeout], because any node can become a voter.
//
// The lease gates deliveries, reads, and acknowledgements that not all in-sync replicas back. Stored data
// is protected by epochs and logs, never by the lease.
//
// The package is pure: the caller passes the time and sends the messages.
package lease
