// Package background keeps bulk work outside the event loops from delaying clients. The event loops have a budget for the
// same purpose (package core/shard/step).
//
// Go has no priorities for goroutines. A busy one keeps its processor for 10 ms or more, and a client's request can wait for
// that at each of its steps. Loops over all streams therefore use [All] or a [Pacer], which pause after each millisecond.
//
// A job that sends many requests to the cluster uses a [Window], which keeps the queues in front of the event loops short.
package background
