// Package send handles the requests that store a client's messages: sends of producers, and messages that consumers send
// back for a retry. It also forwards the replies of request-reply messaging.
//
// A send passes these steps:
//
//	validate, select the queue ──▶ divert ──▶ append ──▶ respond
//	send.go                        divert.go  append.go  append.go
//
// Most messages are not diverted. The others go to an internal topic first, or to a dead-letter queue:
//
//	a delivery time    topology.TimerTopic      package delay
//	a delay level      topology.ScheduleTopic   package delay
//	a transaction      topology.HalfTopic       package transaction
//	too many retries   %DLQ%GROUP
//
// # Invariants
//
//   - Success is reported only after the message is committed under its broker's mode.
//   - A send is repeated only after an error that proves that nothing was appended.
//   - The appends of the requests that arrive together reach the core in one call, in the order of the requests.
//   - A queue that does not respond cannot stop the connection's sends to other queues (stalledQueue).
//   - All mutable state is in a connection's [Session]. An ordinary send takes no lock of this package, and a producer
//     that waits for each response causes no allocation in it.
package send
