// Package auditlog writes a node's audit records to files and to replicated streams, and searches them. Package server
// opens the [Store], and package admin searches it.
//
// Records are divided into three classes. Each has its own queue, files and stream, so that neither refused requests,
// which anyone can send, nor the subscriptions of many clients displace changes. Start with store.go.
package auditlog
