// Package front defines the broker API that the protocol front ends use, and functions that wait for it. The code
// calls this API the "seam". Its subpackages contain what a front end is built with, such as client connections (socket).
//
// Start with front.go. [Core] gives access to four protocol-neutral interfaces, each with at most eight methods:
// [Streams], [Log], [Queue] and [Cluster]. [Broker] adds the node's own disk and the cluster's membership. Every call
// works on every node. No call blocks, or invokes its callback before it returns. The argument types are in package
// core, so package node provides the API without importing this package. Package fronttest provides it in memory.
//
// To change the cluster metadata, use [Update]. It turns everything that was read into a condition of the change.
//
// # Callbacks
//
// Callbacks run on an event loop of the node, and must not block it. A node may have several loops, so a front end
// can rely only on these rules:
//
//   - Requests for one stream are processed in the order of the calls, and its callbacks run one at a time. This
//     covers Append, Find, Trim, Survey, Ask, Track, Attach, Credit, Settle, Detach, Inspect, Purge, Adopt, SyncFor,
//     a Read of one stream, and the handlers of OnAsk and OnForward.
//   - As an exception, an Append of records can wait for memory, and then keeps its order only with other such appends
//     to its stream. A request of any kind that depends on it must wait for its callback.
//   - Requests for different streams can overtake each other, and their callbacks can run concurrently. The callback
//     of a Read of several streams can run concurrently with any of them. State that they share needs a lock, usually
//     the connection's. To order two requests for different streams, make the second in the callback of the first.
//   - A callback that makes a request for another stream must not assume that it returns before that request's
//     callback starts.
//   - Figures and Progress report committed state, and can overtake earlier requests for streams. To see the effect of
//     a request in them, wait for its callback first. Their own callbacks run while no other callback does.
//   - All other requests are ordered with every request. Their callbacks, and those of Watch and OnVersion, run while
//     no other callback does. They pause all loops, so avoid making one for each message.
package front
