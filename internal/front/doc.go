// Package front defines the broker API that the protocol front ends use, and provides the connection handling that
// they share. The code calls this API the "seam".
//
// Start with front.go. [Core] gives access to four protocol-neutral interfaces, each with at most eight methods:
// [Streams], [Log], [Queue] and [Cluster]. Every call works on every node. No call blocks, or invokes its callback
// before it returns. Callbacks run on the node's event loop, and must not block it. The argument types are in
// package core, so package node provides the API without importing this package. Package fronttest provides it in
// memory.
//
// A [Server] accepts client sockets and feeds their bytes to a protocol's [Conn], which responds through a [Wire].
// All listeners of a node share one memory [Budget].
package front
