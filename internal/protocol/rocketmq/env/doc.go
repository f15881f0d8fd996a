// Package env gives the components of the RocketMQ front end their environment: the node's core, its view of topics
// and brokers, the log, the counters and the timers. It knows no component.
//
// # Invariants
//
//   - A timer's function runs in [Timers.Fire], with no lock held. It may therefore lock a connection.
//   - A timer never fires early, even if it was set before the first call of Fire.
package env
