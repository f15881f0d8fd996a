// Package txn implements Kafka's transaction coordinator. A [Coordinator] is a statemachine.Machine over one
// partition of __transaction_state, and package driver runs it. Start with coordinator.go and request.go.
//
//	            first partition            EndTxn, timeout, a new producer      all markers are written
//	Empty ───────────────────▶ Ongoing ───────────────────▶ PrepareCommit ───────────────────▶ CompleteCommit
//	  ▲                           ▲                         PrepareAbort                       CompleteAbort
//	  │                           └──────────── first partition ──────────────────────────────────┤
//	  └──────────────────────────────────────── InitProducerId ───────────────────────────────────┘
//
// A transaction is decided once its Prepare record is committed. The client then gets its response, and the markers
// are sent to the partitions. Only Complete ends a Prepare state. A new coordinator writes all markers of a prepared
// transaction again, which is harmless where they already exist. The Complete record, and often the next Ongoing
// record, can therefore be written later; see postponed.go.
//
// Both transaction versions are supported at the same time. Version 1 clients keep one epoch for many transactions.
// Version 2 clients get a new epoch with each transaction, so a delayed request cannot become part of the next one.
// After epoch 32766, the client gets a new producer ID.
//
// While a record is being written, Kafka responds with CONCURRENT_TRANSACTIONS; this coordinator queues the request
// instead. Partitions that are added while the previous transaction's markers are in flight also wait, for a limited
// time.
//
// The producer sets the transaction timeout, coordinator.go enforces it, and config.go defines its maximum.
package txn
