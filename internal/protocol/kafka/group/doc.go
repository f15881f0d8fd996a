// Package group implements Kafka's group coordinator as a statemachine.Machine. It handles committed offsets and the
// classic group protocol, and delegates the newer protocols to package consumer. The Kafka front end runs one
// [Coordinator] for each partition of __consumer_offsets that the node leads. Start with coordinator.go, join.go and
// offsets.go.
//
// A classic group has these states:
//
//	         the first member joins               all joined, or timeout
//	Empty ──────────────────▶ PreparingRebalance ───────────────▶ CompletingRebalance
//	  ▲                         ▲    │ no members left                 │ the leader's
//	  └─────────────────────────┼────┘                                 │ assignment is written
//	                            │ join, leave, session timeout         ▼
//	                            └─────────────────────────────────── Stable
//
// The state is stored in Kafka's own record formats (kmsg's GroupMetadata and OffsetCommit keys and values). The
// partition's next leader loads these records, and restarts the session timeout of every member.
package group
