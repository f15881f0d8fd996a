// Package transactions handles the requests of Kafka's idempotent and transactional producers, except Produce, and those
// with which operators inspect transactions.
//
// The leader of each partition of __transaction_state coordinates the transactional IDs that hash to it. A coordinator is
// the state machine in package txn. Package txn/driver runs it, and carries its markers to the partitions. This package
// connects that driver to the topics and groups, checks the requests, and converts the answers for each version.
//
// # Invariants
//
// A partition, including a group's partition of __consumer_offsets, accepts a transactional write only after the
// coordinator has added it to the transaction.
//
// The coordinators of a standby cluster are paused until its takeover is complete.
package transactions
