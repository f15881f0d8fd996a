// Package pull handles the requests by which consumers read a queue from an offset.
//
// A pull passes these steps. It has no goroutine, and waits in a read of the core or for a timer of its connection.
//
//	validate ──▶ verify the history ──▶ read ──▶ reserve memory ──▶ filter and encode ──▶ respond
//	session.go   pull.go                pull.go  pull.go            response.go           response.go
//	                                     ▲                                 │
//	                                     └──────── nothing matched ────────┘
//
// # Invariants
//
//   - A pull returns only committed messages, and none of another protocol's open or aborted transactions.
//   - The response's nextBeginOffset skips no message that matches the filter, unless the code is PULL_OFFSET_MOVED.
//   - A consumer whose offset belongs to a truncated part of the log is moved back before it gets messages.
//   - An unavailable queue looks like one without new messages. Clients pause for 3 s after an error, but not after that.
//   - The result of a read is kept only while memory is reserved for it.
//   - The connection's lock guards a [Session] and its pulls. This package has no other lock.
package pull
