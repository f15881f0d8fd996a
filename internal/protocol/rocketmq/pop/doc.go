// Package pop serves consumers that take messages one by one, as RocketMQ 5 calls it:
// the broker says which messages are whose, and for how long.
//
// Who has which message stands in a ledger (protocol/rocketmq/pop/ledger) of all groups, the stream
// rocket/pop, which every node follows. So any node serves any consumer, and what was
// acknowledged through one that died stays acknowledged.
//
//	pop ──▶ its queues' counters ──▶ read what is due or new ──▶ Take ──▶ counted? ─▶ answer
//	             ▲                        │ nothing                     │ refused: others
//	             └── in line, until a message comes, is due or free ◀───┴──── were faster
//
// A message that is not acknowledged in its time is taken again from where it stands,
// with its count of deliveries; there is no copy of it in a retry topic. What a group
// gave back too often goes to its dead letters, by the node that finds it.
//
// Locks: a connection's (front.Wire) may be held when Service.mu is taken, never the
// other way round; no call into the seam is made under Service.mu.
package pop
