// Package bulkapi implements bulk.Protocol for RocketMQ, which serves trine produce and trine consume.
//
// It sends remoting requests through a connection without a socket, so the broker's checks and limits apply.
// Package setup registers it. Start with [Protocol.Produce].
package bulkapi
