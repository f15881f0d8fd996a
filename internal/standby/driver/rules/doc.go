// Package rules implements standby.Rules for the registered protocols. Start with [New].
//
// Each protocol lists and converts its streams and documents in its interop.Idiom. Its front end, as a
// monitor.Replicator, transfers the consumer positions that are in no copied stream, and completes a takeover.
// This package combines them, and adds users, shared topics and the selection.
package rules
