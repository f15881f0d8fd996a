// Package messages reads the messages of queues and topics for operators, without consuming them. Start with [Browser].
//
// [Browser.Browse] returns a page of messages, and [Browser.Search] finds messages in bounded steps. Both use the
// scanner in scan.go, which skips trimmed offsets, aborted transactions and settled messages. A [Fetcher] reads
// the batches of trine consume. [QueueQuery] asks a node which messages of a queue are not settled.
//
// The caller finds the streams of a queue or topic (see package monitor), and checks the user's permissions.
package messages
