// Package driver performs the I/O for Kafka transactions. A [Desk] runs the transaction coordinators (package txn)
// that this node leads, and passes requests between coordinators and partition leaders:
//
//	partition leader ── may this producer write here? ──▶ coordinator of the transactional ID
//	coordinator      ── the transaction has ended     ──▶ leaders of all its partitions
//
// Between nodes, these are Kafka's own AddPartitionsToTxn and WriteTxnMarkers requests, sent with front.Log.Ask.
package driver
