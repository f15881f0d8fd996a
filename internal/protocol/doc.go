// Package protocol defines the interface between a client protocol and the broker process. Each protocol exports one
// [Protocol] value, which package server passes to [Register]. The protocol's [Settings] become configuration keys
// and flags. At startup, it receives a [Host] with the broker API and the node's shared services.
//
// Start with service.go and host.go. Package example is a small, complete protocol.
package protocol
