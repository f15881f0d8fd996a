// Package planner decides where the replicas of existing streams and the votes of the metadata shall be. [Plan] is a
// function from a read-only [View] of the metadata to a core.Arrangement, which the metadata leader then proposes.
//
// A plan considers these subjects, in order:
//
//	votes     1, 3 or 5 nodes vote, and are spread over zones (voters.go)
//	cancel    moves that cannot finish end (cancel.go), and so do copies that no longer fit (admission.go)
//	drain     every replica leaves a draining node, if another node can take it (plan.go)
//	replace   the replicas of a node that stays down move to other nodes (autorepair.go)
//	admit     requested replicas begin if they fit, without a limit on their number (admission.go)
//	zones     after a change of the nodes, each stream's replicas are spread over zones (zones.go)
//	balance   replicas, preferred leaders and their successors are spread evenly (balance.go, successors.go)
//
// # Invariants
//
//   - The planner changes nothing. Its arrangement lists the chosen nodes, and only the leader computes it, so a new
//     placement rule needs no cluster version.
//   - The same view and input give the same arrangement.
//   - Each step refers to the revision of its stream, so the catalog refuses it if the stream has changed since.
//   - A node gets a replica only if it has enough disk space (space.go).
//   - Balancing moves only streams whose replicas are all in sync, never moves a replica off a node in Stream.At, and ends.
package planner
