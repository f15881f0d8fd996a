// Package node performs the I/O for a node's state machine (package shard). It owns the clock, the disk, the
// connections to other nodes and the goroutines. Package server calls [Start], and passes the [Node] to the front
// ends as their broker API (seam.go). Start reading at node.go, loops.go and loop.go.
//
//	front ends ───┐                       ┌─> view (readable from any goroutine)
//	other nodes ──┼─> inbox ─> loop: Step ┼─> other nodes: one write per turn
//	disk writes ──┤     ▲                 ├─> disk writes: all that are queued, one flush
//	disk reads ───┘     │                 ├─> disk reads
//	                    └── completions ──┴─> responses, deliveries, dead letters, watchers
//
// # Event loops
//
// A loop owns one shard. It takes a batch of events from its inbox, calls Step, and performs the resulting turn
// (turn.go). It first publishes the view, a snapshot of the metadata, so that a client never sees older state than a
// response implied. It then starts the I/O that others wait for, and finally runs the callbacks, still on the loop.
//
// If [Config.EventLoops] is above 1, that many data loops share the streams and run in parallel. The control loop then
// handles metadata and heartbeats, and excludes all data loops while it runs (loops.go). dispatch.go selects the inbox
// for each event. Each data loop has its own disk write path ("road") for unsynced writes. The roads for synced writes
// and for catch-up are shared.
//
// A loop is a lock rather than a fixed goroutine, and so is each road. A goroutine that submits an event may run a
// turn itself (help.go). A background goroutine is woken for any remaining work.
//
// # Connections between nodes
//
// A link between two nodes consists of several connections, called lanes: one for control messages, and one or more
// for bulk data. The node with the lower ID dials all of them (connect.go). While the link is down, the other node
// only sends probes, which also ask the peer to dial. The link is up once each side has read the other's Hello and
// the dialer has sent "go" on all lanes; an accepted connection alone does not prove that the process is running.
//
// An event loop sends through an outbox, which only encodes. Checksums and socket writes are left to the lane's
// writer, or to a helper that has released the loop (lanewriter.go).
//
// When any connection closes, the link is down, and both sides redial every 5 ms before backing off (peers.go). A
// refused connection, or a response from a new process, proves that the old process has ended.
//
// HTTP requests between the front ends of different nodes use the same port, on separate connections that bypass the
// loop (queries.go).
//
// A node that has no cluster yet contacts its configured peers before it creates a shard (join.go). It forms a new
// cluster only if all of them respond that they have none either.
package node
