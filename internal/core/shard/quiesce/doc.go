// Package quiesce decides which replicas need a tick, so that idle streams cost nothing but memory.
//
//	activity ──▶ awake: ticked at each heartbeat ──nothing to wait for──▶ idle
//	               ▲                └──waits only for a time──▶ one timer ──┐
//	               └────────────────────────────────────────────────────────┘
//
// Activity is anything that marks a replica (local.Replica.Mark), such as an append, a message from a peer, or a
// completed write. Its tick reports whether it still waits for something: its followers, an acknowledgment, a rebuild, or
// a change of its mode. A heartbeat visits only the replicas that are awake.
//
// Followers learn the commit index with the next entries, so after the last entry they would lack it until the next
// heartbeat. A leader therefore sends it as soon as its stream is briefly idle. A busy stream needs no such message.
//
// A node ticks at most [TicksMax] replicas in one heartbeat, so the Raft timers of more replicas run slower. This does
// not delay the detection of a failed node, which uses the nodes' heartbeats.
package quiesce
