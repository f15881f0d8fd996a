// Package dispatch decides which consumer receives which message of a lite topic. Package lite runs one [Machine]
// for each parent topic. It is a pure state machine, and never sees message bodies.
//
//	parent topic's queues ──Scan──▶ index: the positions of each lite topic's messages
//	                                  │ cursor: a group's progress in one lite topic
//	subscribers ◀──────Take───────────┘ one delivery at a time, which preserves the order
//
// A request involves many keys, so the machine does not wait for one write per key. It updates its memory
// immediately, writes all changes in one batch at a time, and delays its responses until that batch is committed.
// records.go describes the stored format.
package dispatch
