// Package availability determines which queues this node can write and read while other nodes are down, stalled or
// unreachable. Other components use it to fail a send at once, so that the producer has time to try another broker,
// and to read from a slave instead of a master.
//
// # Invariants
//
//   - The state is a snapshot of the last [Tracker.Observe]. Before the first one, every node counts as alive.
//   - Every send and pull reads the state, so reading it takes no lock.
//   - The answers are hints. The core decides whether an append or a read succeeds.
package availability
