// Package backup writes the metadata and messages of a running cluster to an archive, and restores an archive into
// any cluster. [Server] provides both over HTTP for `trine backup`; start with create.go and restore.go. The package
// uses only the broker API, so archives are independent of the storage format, and later releases can read them.
//
// A backup copies one stream at a time while clients keep running. To find messages that move in the meantime, such
// as dead letters, it works in four passes:
//
//  1. Copy all streams; from queues, copy only the unacknowledged and ready messages. This may take a long time.
//  2. Stop all nodes from reclaiming acknowledged messages, and copy the new messages in the same way.
//  3. Record the consumer offsets, the waiting dead letters, and all other state that marks messages as processed.
//     After the offsets, select the Kafka transactions that the backup will contain (transactions.go).
//  4. Copy everything that has arrived since, acknowledged or not, up to the current end of each stream.
//
// A message that was skipped because it had moved is at its destination by pass 4, and is copied from there. It may
// therefore be duplicated, but is never lost.
//
// A restore fills streams under temporary names that clients cannot see. One metadata change then renames them and
// writes all documents (commit.go). The same change records the offsets that consumer groups are to get, so any node
// can apply them if the restoring node fails (pending.go).
package backup
