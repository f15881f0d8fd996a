// Package ledger tracks which records of a stream have been delivered to a consumer group, for package pop.
// Consumers "take" records for a limited time, and "settle" (acknowledge) them individually. The stream itself is
// not modified, so any number of groups can read it.
//
//	             taken, until T              settled
//	(from Next) ────────────────▶ held ─────────────────▶ gone
//	                              │  ▲
//	                              └──┘ T has passed: taken again, with a higher delivery count
//
// A [Ledger] is a deterministic state machine over the entries of a separate stream, and has no clock or leader. A
// node decides from its own copy and its own clock, and appends an entry with the state that it saw and the records
// that it takes. The entry takes effect only if that state still holds at its position in the log. Otherwise every
// copy rejects it, and the node tries again. Any node can therefore serve any consumer.
//
// An entry is the value of a record:
//
//	uint8 version 1, uint8 kind, then varints; strings have a length prefix
//	1 take    id, key, from, next, epoch, at, until, same, attempt, offsets, held
//	2 settle  key, held
//	3 extend  key, one held, its new at, until; optionally a byte 1: the delivery is not counted
//	4 seek    key, from, next, epoch
//	5 forget  key; an empty part matches all streams of the group, or all groups of the stream
//	6 sum     a snapshot of the entries below an offset, in parts
//	7 import  key, next, epoch, attempt, held with times and counts: the state of a queue in another cluster
//
// Here, key is a group and a stream, and held is an offset and the time at which it was taken. The entries below a
// snapshot's offset may be trimmed. A new copy buffers the entries that it reads until it has a complete snapshot.
package ledger
