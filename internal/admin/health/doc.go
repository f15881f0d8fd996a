// Package health computes what `trine status`, the console and the metrics show about a cluster: the state of its
// nodes and replicas, what is wrong, what another failure would cost, and what to do next. Its types are the JSON of
// these responses. It changes nothing, and leaves routes and permissions to package admin.
//
// Start with [Checker.Check], which builds a [Report] in three steps:
//
//  1. It asks every node about its replicas (replicas.go, progress.go) and its disk (nodedetails.go). A node that
//     does not answer in time is listed as such, and what depends on it is reported as unknown.
//  2. It describes each node (nodes.go, causes.go) and each stream (streams.go, promise.go, stalls.go,
//     unreachable.go). Package core/forecast computes what a stream survives.
//  3. It groups the streams into queues and topics (objects.go), and derives the verdict (report.go), the problems
//     that explain it (reasons.go) and the next steps (remedies.go). Zones, automatic repair, links, shovels and tiered
//     storage add their own sections (zones.go, autorepair.go, linkstatus.go, transfers.go, bucket.go, tiercauses.go).
//     So do the outages of authentication backends and of protocols (outages.go).
//
// The same data serves [Checker.Risk], [Checker.Metrics] and the readiness probe's [Checker.AwaitInitialSync].
// The simulator runs the same steps on a [Snapshot], and package healthtest compares a report with the real faults.
package health
