// Package consumer decides about groups whose partitions the server assigns: consumer groups by KIP-848, and the
// members of share groups. It is pure, and knows of one group at a time.
//
// A Group is what its records in the offsets topic say, and nothing else: Apply takes them in, whether they are
// loaded or were just written. An event begins a Change, which writes records and shows the group as it will be
// with them. Once the records are committed, the Group takes them in like all others.
//
//	Group.Begin ─▶ Change: Heartbeat, Remove, ... ─▶ Records ─▶ committed ─▶ Group.Apply, Group.Settle
//
// Three epochs count how far a group has come. The group's epoch rises whenever its members, their subscriptions
// or the topics change. The target's epoch is that for which partitions were last distributed. Each member's
// own epoch follows, once it has given up what belongs to others:
//
//	Stable ──a newer target──▶ owns what others shall have? ──yes──▶ Revoking, in the old epoch
//	                                  │ no                              │ a heartbeat without those partitions
//	                                  ▼                                 ▼
//	             the new epoch, with what is free: Stable, or Waiting while others still own some of it
//
// Members with the classic protocol take part: their generation is their epoch, and they join anew for each step.
//
// # Share groups
//
// Their members are simpler: no instance ids, no patterns, and since partitions are shared, nobody waits for
// anybody. New(name, Share) makes a Group that reads and writes their records, types 10 to 14. A heartbeat is:
//
//	ch := g.Begin(world)
//	m := ch.Enter(id)                  // a copy of the member, or a new one, to write into what it says
//	changed := ch.Update(m)            // writes that down, and reports whether it subscribes to other topics
//	ch.Advance(changed, assignable)    // the epoch and the target, where they have to change
//	m = ch.Reconcile(id, nil, changed) // the member is at its target at once
//
// Remove takes members out, Settle and Expired keep their sessions, and Members, Target, State and Names
// tell what a description needs.
package consumer
