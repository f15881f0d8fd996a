// Package clustertime computes the cluster time, which one wrong system clock cannot move. Each node has one Keeper,
// which package shard/peers supplies with heartbeats. All other code sees the result as a core.Now.
//
// The cluster time is the node's monotonic time plus a base, so a step of the system clock does not affect it. The
// keeper changes the base as follows:
//
//	unknown ──hears a quorum──▶ provisional ──a majority agrees──▶ established
//	   └───────────────────hears an established peer──────────────────▲
//
// While the time is unknown, nothing is deleted by age. A provisional time begins at the earliest plausible clock, which
// cannot make anything look too old. An established time follows small differences from the majority gradually, and
// steps only after the majority has kept another time for long. It survives a restart, but not a reboot.
//
// The period that a forward step skips does not count as age. The nodes share these periods, and store them.
//
// Start reading at Keeper.Update.
package clustertime
