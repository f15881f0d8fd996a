// Package cli provides the commands that manage a running cluster through its HTTP API: status, check, node, cluster,
// stream and backup.
//
// The subpackages queues, topics, groups, access and clients provide the remaining commands, one subject each.
// All of them send requests through package remote and print through package term.
package cli
