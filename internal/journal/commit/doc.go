// Package commit makes batches durable and then visible. Every write to the log passes through a [Pipeline].
//
//	batch ──▶ wal.Log.Append ──▶ wal.Log.Sync ──▶ update the index ───▶ remove obsolete files
//	          one at a time      shared           in sequence order
//
// # Invariants
//
//   - A batch is applied only after it is flushed, and after all earlier ones are applied.
//   - A file is removed only after the note that makes it obsolete is flushed.
//   - A full disk rejects a batch without any effect. Any other error stops the journal, and wakes all waiting commits.
package commit
