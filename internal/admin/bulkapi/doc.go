// Package bulkapi implements the routes below /api/trine/v1/bulk, with which `trine produce` and `trine consume`
// transfer messages in batches. Package service/bulk defines the format, and each protocol implements [bulk.Protocol].
//
// Package admin registers the routes, authenticates the caller and writes error responses. The methods of [API] find
// the queue or topic (target.go, hints.go), check the caller's permissions on it, and reserve memory (memory.go).
// Topics and streams are read with seek and fetch (transfer.go), and queues with a subscription (subscribe.go).
package bulkapi
