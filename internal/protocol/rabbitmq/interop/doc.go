// Package interop describes RabbitMQ's protocols to the rest of the broker (see front/interop): how queues are named
// and stored, and how messages are converted for other protocols. The metadata of a message is stored in one record
// header: a [Letter] for AMQP 0-9-1, and a [Message10] for AMQP 1.0 and the stream protocol.
package interop
