// Package peers tracks the other nodes: their connections, their heartbeats and their health. It applies the failure
// detector of package health to them, and publishes the nodes in step.View.
//
//	connected ──silent or exited──▶ suspected ──a majority of the voters agrees──▶ failed
//	    ▲                               └────────────heard again─────────────────────┘
//
// A peer is silent after the failure timeout without two-way contact, and has exited if its process has provably ended.
// Each node sends its suspicions to all others, and declares the peer failed by itself once a majority of the metadata
// voters suspects it. The metadata leader then records the failure (package membership).
//
// The methods that handle events report what has changed, and the shard passes that on to the other components. They run
// only in control steps. The queries in set.go may be used in any step.
package peers
