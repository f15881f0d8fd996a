// Package queue decides which consumer receives which message of a queue. Package shard keeps one [Queue] for each
// replica of a queue's stream. Start with queue.go, and with [Queue.Turn], which returns the [Effects] of all calls
// since the previous turn.
//
// A Queue is a deterministic state machine: replicas that apply the same entries reach the same state. It stores no
// message bodies, only sets of offsets (ranges.go) and a table of each message's size, priority and deadlines (table.go).
// A new leader reads only the summaries of the table's blocks, and the rest as it needs it (sorting.go, timers.go).
//
// In the code, to "lend" is to deliver, to "settle" is to acknowledge or reject, and to "return" is to requeue. A
// message that is "given up" is waiting to be dead-lettered ("forwarded").
//
//	              credit              Settle(Accept)
//	batch → ready ───────────→ lent ──────────────────────→ gone
//	  │      ↑  │               │ │                          ↑
//	  │      │  │  Return, ─────┘ │ Reject, too many returns │
//	  │ due  │  │  Detach         ↓                          │ Forwarded
//	  └→ delayed└─────────────→ given up ────────────────────┘
//	         expired, over length, purged
//
// # Facts and decisions
//
// Facts are the state that [Queue.Apply] changes. They are in the log and the checkpoint, and are equal on all
// replicas: the live offsets with their priorities and timestamps, the requeue counts, the messages that were given
// up with their reason and progress, the settlements processed for each session, and the reservations.
//
// All other methods make decisions. These exist only in the leader's memory until the entry that Turn proposes is
// committed. Followers never repeat a decision, so settings and clocks affect decisions only.
//
// Deliveries are not logged. Instead, the leader reserves messages before it delivers them (reservation.go). After a
// leader change, every reserved message counts as delivered before, until Attach reports which consumer has it.
//
// A requeued message is ready immediately, while its new count is still being replicated. A message that was settled
// or given up is neither ready nor delivered until that is committed. Dead-lettering begins only after the commit;
// forward.go describes its retries. Decisions about very many messages take several turns (bulk.go).
//
// A message that exceeds the delivery limit can be set aside instead of dropped (setaside.go).
//
// A queue reports that it is empty only after all earlier publishes have been applied ([Queue.Coming]).
//
// # Priorities and tracked returns
//
// The leader keeps ready messages in one "lane" per priority (priority.go). With core.QueueOptions.TrackReturns,
// returned messages have a lane above all others, and their order, counters, retry time and annotations are facts
// (returns.go).
//
// # Following another cluster
//
// A following queue receives its source's state as ranges of offsets (adoption.go). Adopting a state only settles
// messages or raises their counts, so it is safe to repeat.
//
// # Encoding
//
// An entry (core.EntryQueue) is a version byte followed by sections of {tag byte, uvarint length, body}; see
// facts.go. checkpoint.go describes the checkpoints, which are encoded from a [Snapshot].
//
// Byte counts refer to record values. They are exact, except for messages from a checkpoint with averaged sizes. Limits
// count those only as far as their size is certain; see volume.go.
package queue
