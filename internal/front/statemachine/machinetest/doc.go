// Package machinetest tests a replicated state machine with injected faults. Writes are rejected or succeed without
// a response, leaders fail at any point, and the stream is compacted. One seed determines the whole run.
//
// A test creates a [World], sends requests with [World.Ask], checks the responses, and calls [World.Step] until it
// is done. Setting World.Calm stops the faults. If the test provides a Digest function, each leader's committed
// state is compared with the state that its successor loads.
package machinetest
