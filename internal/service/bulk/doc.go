// Package bulk defines the part of the HTTP API that transfers messages in batches.
//
// The commands trine produce and trine consume are its clients, package admin serves its routes, and each protocol
// implements [Protocol]. Start with [Message] and [Batch], which define the encoding. api.go has the requests and
// responses.
package bulk
