// Package placement decides when replicas and votes move between nodes. The metadata leader collects what only running
// nodes know, lets package catalog make a plan, and proposes it.
//
//	health, outages, disk usage ──▶ catalog.Plan ──▶ propose ──▶ next plan
//
// Only one plan is in flight, and only a leader with a lease makes one. The package also finds a leader for a stream that
// cannot elect one: because its master has lost its disk, or because each of its in-sync replicas may have lost entries.
//
// Before it plans a move, the leader asks all nodes for their free space and the sizes of their replicas. It cancels its
// own moves if they cannot finish. It proposes the removal of a node only after all Raft groups have stopped depending on
// the node's vote.
package placement
