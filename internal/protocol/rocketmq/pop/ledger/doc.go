// Package ledger says who has taken which records of a stream that others read too:
// a group's consumers take records, each for a time, and settle them one by one. The
// stream itself is not touched, and has as many ledgers as it has such groups.
//
//	             taken, until T              settled
//	(from Next) ────────────────▶ held ─────────────────▶ gone
//	                              │  ▲
//	                              └──┘ T has passed: taken again, which is counted
//
// A Ledger is what follows from the entries of one stream, the same for whoever
// applies them. It knows no clock and no leader: who takes records reads his own
// copy, decides with his own clock, and writes down what he saw and what he takes.
// The entry counts only if it still is so where the entry stands in the stream;
// else it is refused, which every copy finds alike, and he looks again. So any node
// may serve any consumer, and what was settled through one is settled for all.
//
// An entry is a record's value:
//
//	uint8 version 1, uint8 kind, then varints; text after its length
//	1 take    id, key, from, next, epoch, at, until, same, attempt, offsets, held
//	2 settle  key, held
//	3 extend  key, one held, its new at, until; optionally a byte 1: the delivery is not counted
//	4 seek    key, from, next, epoch
//	5 forget  key, of which either may be empty: all of the group, or of the stream
//	6 sum     what the entries below an offset come to, in parts
//
// where key is group and stream, held is offset and at. After a sum all below its
// offset may be trimmed; a new copy keeps what it reads until it has a whole sum.
package ledger
