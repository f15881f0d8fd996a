// Package operator presents Kafka's groups and transactions to the parts of Trine that serve all protocols: the HTTP API
// with the commands and the console, the metrics, backups and standby clusters. Its [Monitor] implements the interfaces of
// package monitor. It has no state, and asks the same coordinators as a Kafka client would.
//
// # Invariants
//
// A Monitor reports only the groups and transactions that its own node coordinates. Its caller asks every node.
//
// Its methods block, so they must not run on the event loop. They check no permissions, because their callers have done so.
package operator
