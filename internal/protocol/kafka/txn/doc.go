// Package txn decides about transactions: it is the transaction coordinator of one partition of
// __transaction_state, as a machine.Machine.
//
//	            first partition            EndTxn, timeout, a new producer      all markers are there
//	Empty ───────────────────▶ Ongoing ───────────────────▶ PrepareCommit ───────────────────▶ CompleteCommit
//	  ▲                           ▲                         PrepareAbort                       CompleteAbort
//	  │                           └──────────── first partition ──────────────────────────────────┤
//	  └──────────────────────────────────────── InitProducerId ───────────────────────────────────┘
//
// A transaction is decided once its Prepare record is committed: then the client is answered, and the
// markers go to the partitions. Only Complete ends a Prepare state. Which markers are missing follows from
// the record, so a coordinator that takes over writes all of them again, which changes nothing where they are.
// Complete, and often the next Ongoing, are therefore written later: see postponed.go.
//
// Clients of transaction version 1 keep one epoch for many transactions. Those of version 2 get the next epoch
// with each answer, so that nothing that arrives late can belong to the next transaction. Both are served at once.
// An epoch that clients see ends at 32766; then the producer id changes.
//
// Where Kafka answers CONCURRENT_TRANSACTIONS to a request that comes while a record is being written, events
// wait here. Partitions that join while the last transaction's markers are under way wait, too, for a time.
package txn
