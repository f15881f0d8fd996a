// Package identity stores to whom a data directory belongs, and how its last run ended. A run is normally the lifetime
// of one process.
//
//	file "disk"  format version, disk ID, cluster ID, node ID
//	file "run"   clean or unclean shutdown, boot ID, run history
//
//	Open ──▶ SaveRun(false) ──▶ MarkRegistered ──▶ SaveRun(true)
//
// # Invariants
//
//   - Each file is replaced atomically, and has each record twice. One intact copy suffices.
//   - A directory that has data never gets a new identity implicitly.
//   - An unclean shutdown is reported by every Open until the cluster has registered it.
package identity
