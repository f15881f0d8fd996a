// Package propagation makes a confirmed change of the cluster metadata hold on every node. Package shard uses it.
//
// Two rules work together:
//
//   - A node serves a request only if its metadata is current ([Horizon]). A metadata voter that answers a heartbeat
//     reports the index that it has applied. Once the sender has applied that index too, the answer counts for the
//     duration of a lease, from when the heartbeat was sent. The metadata is current while answers from a majority of
//     the voters count.
//   - A change is confirmed only after every live node has applied it, or one failure timeout after a majority of the
//     voters has ([Barrier]).
//
// Any two majorities share a voter. Each answer that this voter gives after it has applied the change requires the
// change, and its earlier answers expire within the failure timeout. So a node without the change is no longer current
// when the change is confirmed. A node that was declared failed is not waited for, because it has lost its answers with
// its lease.
//
// The package is deterministic: the caller passes the time and sends the messages.
package propagation
