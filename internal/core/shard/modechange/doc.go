// Package modechange changes the replication mode of a stream while clients use it. A later leader can resume each step.
//
//	metadata: changing ──▶ the leader appends a seal ──▶ the seal is committed in the old mode
//	  ──▶ metadata: next generation, with the replicas that have the seal ──▶ each replica drops what follows the seal
//
// A generation is the part of a log that was written in one mode, and a seal is the entry that ends it.
//
// The same commands let an operator force one replica of a Raft group to continue without its lost majority. That replica
// ignores its group, and reports where its log ends instead of appending a seal. It then leads a generation alone, and
// changes back to a Raft group of one. If the majority returns in time, the change ends as usual and nothing is lost.
//
// After a seal, the leader accepts no writes, and new messages wait on the nodes that received them. Once the seal is
// committed, the leader waits up to 40 ms for all live replicas, including itself, to store it. At least half of the
// replicas must have it, so one of two suffices. With exactly half, the leader waits up to a second, and flushes its log.
// Only these replicas vote at first, so the leader also waits until their majority preserves the previous minimum of in-sync
// replicas (core.Policy.VotersToBegin).
//
// A new leader appends a second seal, so that entries after the first one are not dropped. The next generation also begins
// a new epoch, and a replica delays or rejects replication messages from another generation.
package modechange
