// Package consumer implements the groups whose partitions the server assigns: consumer groups (KIP-848) and the
// membership of share groups (KIP-932). It is pure, and handles one group at a time for package group.
//
// The state of a [Group] comes only from its records in the offsets topic, which Apply processes whether they were
// loaded or just written. An event begins a [Change], which produces records and shows the group as it will be once
// they are committed:
//
//	Group.Begin ─▶ Change: Heartbeat, Remove, ... ─▶ Records ─▶ committed ─▶ Group.Apply, Group.Settle
//
// Three epochs track a rebalance. The group epoch increases when the members, their subscriptions or the topics
// change. The target epoch is the group epoch for which the assignment was last computed. A member's epoch catches
// up once the member has released the partitions that were assigned to others:
//
//	Stable ──new target──▶ owns partitions assigned to others? ──yes──▶ Revoking, in the old epoch
//	                                  │ no                              │ a heartbeat without those partitions
//	                                  ▼                                 ▼
//	             new epoch, with the free partitions: Stable, or Waiting for others to release the rest
//
// Members that use the classic protocol can take part. Their generation is their epoch, and they rejoin for each
// step.
//
// # Share groups
//
// Share group members have no instance IDs or patterns, and never wait for each other, because partitions are
// shared. New(name, Share) creates a Group that uses their record types, 10 to 14. A heartbeat is processed as
// follows:
//
//	ch := g.Begin(world)
//	m := ch.Enter(id)                  // a copy of the member, or a new one, to fill in from the request
//	changed := ch.Update(m)            // records it, and reports whether its subscription changed
//	ch.Advance(changed, assignable)    // updates the epoch and the target assignment if needed
//	m = ch.Reconcile(id, nil, changed) // the member reaches its target immediately
//
// Remove deletes members, and Settle and Expired maintain their sessions. Members, Target, State and Names describe
// the group.
package consumer
