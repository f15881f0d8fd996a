// Package env bundles the shared state that most components read, and the means by which they act.
//
// Components only query Meta, Peers and Lease. The shard passes events to those three, and only in control steps. A
// component that exists once for the node has the control shard's [Env], so when a data step calls it for a replica, it must
// use that replica's loop instead.
package env
