// Package migration moves topics, consumer groups and ACLs from a running Kafka cluster, the source, to this cluster.
// It is the [links.Driver] for links of the kind kafka. Package setup creates one [Driver] per node.
//
// One node runs a link (runner.go). It creates the source's topics (topics.go), copies their batches to the same
// offsets (fetcher.go), and copies committed offsets (groups.go) and ACLs (acls.go). Every node forwards the writes
// that it receives for these topics (forwarder.go), and makes groups wait that are still on the source (gate.go).
//
// A topic has one of these phases, which cutover.go changes:
//
//	following ──▶ holding ──▶ moved
//	  │   ▲          │
//	  │   └─ aborting ◀
//	  ▼
//	stopped
//
// The phases, and the groups that have moved, are documents in the cluster metadata (store.go). The position of a copy
// is not stored: it is the end of the local log.
package migration
