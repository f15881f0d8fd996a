// Package overlay is a copy-on-write view of a file system. Recovery writes to a directory, so a tool that only
// inspects one opens it through an overlay.
//
//	write ──▶ copy in memory
//	read ───▶ that copy if it exists, otherwise the base
//
// # Invariants
//
//   - No data in the base is changed. Only locks are passed through, which excludes a running node.
package overlay
