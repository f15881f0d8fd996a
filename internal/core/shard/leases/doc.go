// Package leases applies the rules of packages lease and propagation to this node's heartbeats and metadata. It decides
// when a leader may act without asking its followers, and when a change of the metadata is applied on every node.
//
//	heartbeat ──Grant──▶ answer ──Renew──▶ Valid ──metadata synchronized──▶ Current
//	                                         └──a Raft group confirms its leader──▶ Authoritative
//
// A fence may be committed long after it was proposed. A voter therefore stops supporting a process once the fence is in
// its log, and stores no fence of a process that it still supports. Only control steps change a [Keeper].
package leases
