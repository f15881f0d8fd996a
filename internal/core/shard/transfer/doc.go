// Package transfer decides which replica should lead a stream instead of the one on this node, and moves the leadership
// there. A Raft group performs the transfer itself. A leader-follower stream needs the metadata:
//
//	successor chosen ──▶ refuse appends ──▶ successor has the log ──▶ proposed ──▶ next epoch
//	                          │ timeout                                  │ refused
//	                          └─────────────▶ accept appends ◀───────────┘
//
// The reasons are, in this order: the successor's node has a lower penalty, this leader is cut off from too many
// followers, its disk is full or corrupt, its replica is partial, its node is draining, or another replica is preferred.
// A preferred replica must have had disk space throughout its delay.
//
// A transfer loses no acknowledged entry, and needs the node's lease but not its disk. The exception is a leader that is
// cut off. It does not wait for its in-sync successor, so it loses as much as a failover would.
//
// A slow leader may accept entries faster than it can send them. Its successor then needs only those that may have been
// acknowledged, and the producers of the others repeat them.
//
// A leader is cut off if it cannot reach as many replicas or zones as the stream requires. Its successor is then an
// in-sync follower that it cannot reach. A leader that has lost its links to several nodes within 10 s is likely to be
// declared failed next. It therefore transfers its leadership instead of becoming the only in-sync replica, provided that
// this loses no acknowledged entry.
//
// A leader that stays may instead stop waiting for a follower ([Manager.Exclusion]): one that is demoted, or one that is
// unreachable while no other replica is better suited to lead. The stream must keep its minimum of in-sync replicas and
// zones, and at least two replicas if the follower is only slow.
//
// Before a node stops, it transfers everything that it leads ([Manager.Shutdown]). One metadata command covers all
// leader-follower streams, whereas each Raft group needs its own transfer. If a queue loses its quorum with this node,
// the node also waits until the queue's leader has revoked its unused reservations.
package transfer
