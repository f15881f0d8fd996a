// Package transfer decides which replica should lead a stream instead of the one on this node, and moves the leadership
// there. A Raft group performs the transfer itself. A leader-follower stream needs the metadata:
//
//	successor chosen ──▶ refuse appends ──▶ successor has the log ──▶ proposed ──▶ next epoch
//	                          │ timeout                                  │ refused
//	                          └─────────────▶ accept appends ◀───────────┘
//
// The reasons are, in this order: the successor's node has a lower penalty, this leader is cut off from too many
// followers, its disk is full or corrupt, its replica is partial, its node is draining, or another replica is preferred.
//
// A transfer loses no acknowledged entry, and needs the node's lease but not its disk. The exception is a leader that is
// cut off. It does not wait for its in-sync successor, so it loses as much as a failover would.
//
// A leader that stays may instead stop waiting for an unhealthy follower ([Manager.Exclusion]). Before a node stops, it
// transfers everything that it leads ([Manager.Shutdown]).
package transfer
