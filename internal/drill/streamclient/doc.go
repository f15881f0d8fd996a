// Package streamclient is a minimal client of RabbitMQ's stream protocol for the drills. Start with [Dial].
//
// The drills do not use rabbitmq-stream-go-client, because it sleeps for a random number of seconds before it
// reconnects, in a loop that cannot be canceled. A drill would measure that instead of the broker. This client shares no
// code with Trine's codec, so that a bug there cannot cancel itself out.
//
// A connection has one publisher or one subscription. A frame is:
//
//	uint32 length of the rest, uint16 command, uint16 version, fields
package streamclient
