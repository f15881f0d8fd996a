// Package conn serves Kafka connections: framing, the order of responses, throttling and the login.
//
// A [Server] has one [API] for each type of request. For each request, it checks the permissions, starts the audit
// record, and calls the handler with a [Request]. The handler calls [Request.Reply] exactly once, at once or later:
//
//	bytes ──▶ frame ──▶ waiting ──▶ pending ──▶ Reply ──▶ bytes
//	                                 │    ▲
//	                         handler ▼    │ Request.Resume
//	                               front.Core
//
// # Invariants
//
// Responses leave in the order of their requests. As in Kafka, Produce requests are pipelined, and any other request
// starts only after all earlier ones have been answered.
//
// A connection's lock guards the connection and its requests. A handler is called with that lock held, sometimes on the
// event loop, so it must not block. A callback from the core or from a timer takes the lock with [Request.Resume], which
// does nothing once the connection is closed.
//
// A client learns that something does not exist only after [Request.SyncMetadata].
package conn
