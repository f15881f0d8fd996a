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
// A request for messages is sent after the earlier acknowledgments, so that the leader handles them in the client's order.
//
// A registration, also called an attachment, is identified by the node's process, the consumer's ID and its number. If
// the leader has let it expire, the node registers the consumer again. The consumer keeps its unacknowledged messages,
// except those that were delivered to another consumer in the meantime. It has lost its queue if an exclusive consumer
// now locks it out, or if another one has become the single active consumer while it has unacknowledged messages. Its
// connection is then closed, so that its client library recovers.
package consumer
