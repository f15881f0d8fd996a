// Package timer schedules the deferred work of a shard in a deterministic order. [Timers] holds work that is
// due at a given time, and [Waits] holds work that is due once a log has been applied up to a given index.
package timer
