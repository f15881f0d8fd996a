// Package clustertime computes the cluster time, which one wrong system clock cannot move. Each node has one Keeper,
// which package shard/peers supplies with heartbeats. All other code sees the result as a core.Now.
//
// The cluster time is the node's monotonic time plus a base, so a step of the system clock alone does not affect it. The
// keeper changes the base as follows:
//
//	unknown ──hears a quorum──▶ provisional ──a majority agrees──▶ established
//	   └───────────────────hears an established peer──────────────────▲
//
// While the time is unknown, nothing is deleted by age. A provisional time begins at the earliest plausible clock, which
// cannot make anything look too old. An established time follows small differences from the majority gradually, and
// steps as soon as most clocks agree on another time. It survives a restart, but not a reboot.
//
// A forward step on which the clocks agree counts as age, and only the deletion of history waits for Hold. A step that
// corrects a disputed time, or undoes a backward jump, does not count. The nodes share and store such skipped periods.
//
// Start reading at Keeper.Update.
package clustertime
