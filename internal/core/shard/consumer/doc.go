// Package consumer keeps the state of the queue consumers that are connected to this node: their credit, their
// unacknowledged messages, and their acknowledgments in flight. That state outlives the queue's leader.
//
//	Attach ──▶ registering ──▶ registered ──Detach──▶ acknowledgments committed ──▶ the leader is notified
//	               ▲               │ the leader changed, or contact was lost
//	               └───────────────┘ register again, and list the unacknowledged messages
//
// A new leader thus learns which messages must not be delivered again, and redelivers only the others. Each registration
// has a number, and deliveries for an earlier one are discarded. So are deliveries that arrive while the node has no
// lease, because the leader may have given those messages to another consumer.
//
// Acknowledgments are sent only when all consumers of the queue are registered, and are resent until they are committed.
package consumer
