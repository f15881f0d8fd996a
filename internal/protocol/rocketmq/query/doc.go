// Package query handles the requests that look up positions in a queue, and messages by their ID or key. They change
// nothing, and do not involve a consumer group.
//
// # Invariants
//
//   - A lookup that fails is reported as an error, never as an empty queue. Only RocketMQ's own tools are an exception
//     (toolsGroup).
//   - A query by key reads only messages on the local disks, and ends after searchTimeout.
//   - A node runs at most searchesMax queries by key, and their results count against its memory.
package query
