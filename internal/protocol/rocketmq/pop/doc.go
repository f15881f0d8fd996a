// Package pop serves RocketMQ 5's pop consumers, to which the broker assigns individual messages for a limited
// invisible time. The RocketMQ front end has one [Service] per node. Start with pop.go and ack.go.
//
// The deliveries of all groups are recorded in the stream rocket/pop (package ledger), which every node follows. Any
// node can therefore serve any consumer, and acknowledgements survive the failure of the node that received them.
//
//	pop ──▶ check the queues ──▶ read due or new messages ──▶ Take ──▶ accepted? ──▶ respond
//	             ▲                        │ none                          │ no: another node
//	             └── wait until a message arrives, is due or is free ◀────┘ was faster
//
// A message that is not acknowledged in time is delivered again from its original position, with a higher delivery
// count. It is not copied to a retry topic. The node that finds a message over the retry limit moves it to the
// group's dead-letter topic.
//
// Lock order: a connection's lock (socket.Wire), then Service.mu. Do not call the broker API while holding
// Service.mu.
package pop
