// Package membership proposes the commands that record which processes belong to the cluster, and which version they run.
//
//	started ──Register──▶ alive ──Fence──▶ suspended ──exited, or silent for too long──▶ ended
//	              ▲                            │
//	              └────────heard again─────────┘
//
// Package peers decides that a process has failed, and [Manager.Fence] proposes to record that. A silent process is
// suspended, which keeps what its connections own. One that has exited or never connected ends at once. Package proposer
// appends neither command while the process may still hold a lease.
//
// Each node registers itself. Only the metadata leader fences other nodes, ends suspensions and raises the cluster
// version, but every node measures the time, because any of them can become the leader. The version is raised a day after
// all nodes support a newer one, so that the previous release can be started again until then.
package membership
