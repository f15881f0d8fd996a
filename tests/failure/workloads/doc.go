// Package workloads searches for legal workloads that exhaust a node's memory or disk, or that block other clients.
//
// A seed determines a workload (workload_test.go): a cluster with a memory limit, a fault, and one or two flows. A flow
// (flow_test.go) is a set of publishers and consumers, for which a driver speaks the protocol. A run (run_test.go)
// publishes all messages, optionally kills and restarts all nodes, and consumes the backlog. It checks that:
//
//   - no node exceeds --memory-max by more than the manual allows, or exits, even after a restart;
//   - a small client beside the flows keeps working (probe_test.go);
//   - every message is eventually acknowledged, and reaches every consumer intact;
//   - memory and disk space return afterward (node_test.go).
//
// A second test (ordinary_test.go) runs fixed flows that resemble ordinary applications (applications_test.go). It fails
// if a client notices one of the node's safeguards, or if the status or the log has a warning (warnings_test.go).
// Each flush of their nodes takes a few milliseconds.
//
// A seed repeats the workload, but not its timing. The tests require Linux and root privileges.
package workloads
