// Package rocketclient is a minimal client of RocketMQ's remoting protocol for drills, benchmarks and tests.
//
// It sends the administrative requests that rocketmq-client-go lacks, and it generates benchmark load, for which
// that library needs more CPU than the broker does. It works with Trine and with RocketMQ, and shares no code with
// Trine's codec, so that a bug there cannot cancel itself out.
//
// [Producer] and [Consume] are the clients of the drills, so that the trine binary does not link rocketmq-client-go.
// They have that library's default timeouts, retries and route interval. Unlike it, they fail a request as soon as its
// connection is closed.
//
// Requests have the header of the Java client 4.9.7. A frame is:
//
//	int32 length of the rest, int32 length of the header, header as JSON, body
package rocketclient
