// Package statemachine runs replicated state machines on top of streams. Front ends use it for coordination state,
// such as consumer groups and transactions. Start with [Machine] and [Runner].
//
// The stream's leader runs the machine. It first loads the stream's records. For each request, it then makes a
// decision, writes it as records, applies them once they are committed, and responds. Three rules keep this simple:
//
//   - Records are the only durable state. Apply handles loaded and newly written records alike. Any other state is
//     lost with the leader, so it must be something that clients send again.
//   - Each key has at most one write in flight. Events for that key wait until the write completes.
//   - A write with an unknown outcome ends the leadership. The machine is then reloaded, up to a new barrier.
//
// A machine whose requests involve many keys may run ahead of its records, provided that its responses wait for them
// (docs/internals/decisions/028-lite-topics-are-an-index.md). So may a machine whose successor can reconstruct the missing
// records (docs/internals/decisions/027-transaction-coordinator.md).
//
// A Machine is pure, and so is the Runner, which manages ordering, timers and pending writes. Package host connects
// a Runner to a stream, and package machinetest tests a machine with injected faults.
package statemachine
