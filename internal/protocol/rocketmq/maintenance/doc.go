// Package maintenance keeps the brokers' metadata in line with the node's configuration and the cluster's zones.
//
// At startup, it stores the settings and the mode with which the node's broker was started, and restores the write permission
// of the brokers whose master is this node. After that, it regularly spreads the replicas of brokers over zones.
//
// # Invariants
//
//   - Each startup task is retried until it succeeds, so a node can start before the cluster has a quorum.
//   - A standby keeps the primary's settings, modes and permissions. The settings and the mode are applied after its promotion.
package maintenance
