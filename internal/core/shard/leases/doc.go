// Package leases applies the rules of packages lease and propagation to this node's heartbeats and metadata. It decides
// when a leader may act without asking its followers, and when a change of the metadata is applied on every node.
//
//	heartbeat ──Grant──▶ answer ──Renew──▶ Valid ──metadata synchronized──▶ Current
//	                                         └──a Raft group confirms its leader──▶ Authoritative
//
// A fence may be committed long after it was proposed. A voter therefore stops supporting a process once the fence is in
// its log, and stores no fence of a process that it still supports. Only control steps change a [Keeper].
//
// These rules complete those of package lease:
//
//   - A voter does not answer the heartbeats of a process that is suspected or fenced ([Keeper.Grant]).
//   - A voter does not vote for a new Raft leader while it supports the current one, except in a leadership transfer
//     ([Keeper.Allows]).
//   - A node that regains its lease may have been replaced in the meantime. Before it serves a Raft stream again, a
//     majority of the group must confirm its leadership. Before it serves a leader-follower stream, it must apply the
//     latest metadata ([Keeper.Authoritative]).
//   - In a cluster with one voter, the lease is always valid.
//
// For package propagation, a node reports a command to its proposer as soon as it has applied it. Heartbeats carry the
// same index, also through a third node if a link is broken.
package leases
