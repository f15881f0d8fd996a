// Package session implements the registry of MQTT sessions, as a state machine on compacted streams (see package
// statemachine). The MQTT server runs one [Machine] for each of the [Partitions] streams that its node leads. Start
// with [Request].
//
// The registry knows which connection owns each client ID, and keeps the session's will, its expiry interval and its
// QoS 2 state. Subscriptions and messages are in the session's queue, and not here.
//
//	              Connect                       expiry, or a clean start
//	(none) ───────────────────▶ connected ◀──▶ offline ───────────────────▶ ending ──▶ (none)
//	                                      Disconnect, takeover,                 the queue
//	                                      or the node fails                     is deleted
//
// Each session has an outbox of messages that must be published: a will that is due, and QoS 2 messages that the
// client will not send again. A connection publishes its own QoS 2 messages, and then removes them. The leader
// publishes all others. It removes them afterwards, so a failure can repeat a message, but cannot lose it.
//
// If a queue is unavailable, the outbox records the [Progress] of a message. The message then waits only for that queue,
// and delays neither later messages nor the next connection. If a full queue refuses a QoS 2 message of the leader, the
// session keeps a [Rejection] for the client's next connection.
package session
