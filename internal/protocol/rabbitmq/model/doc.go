// Package model implements RabbitMQ's messaging model for AMQP 0-9-1, AMQP 1.0, the stream protocol, STOMP and MQTT:
// logins, virtual hosts, declarations, routing, consumers, limits and alarms. A protocol package decodes its frames, calls
// the model, and encodes the results. Start with broker.go, client.go and channel.go.
//
//	Broker ── Client ── Channel ─┬─ Publisher
//	(node)    (connection)       └─ Consumer
//
// These components of a Client each own the state of one subject:
//
//	package login    who is logged in
//	package flow     why a published message waits, and what ends the wait
//	package batch    the appends and settlements that await their results
//	deliveryTracker  the deliveries that await the socket, and their byte credit
//	streamReaders    the consumers that read streams
//
// An Auditor writes the audit log, and the Broker's eventPublisher feeds the event exchange.
//
// A Client and everything that belongs to it is guarded by the lock of its socket.Wire. Nothing blocks. An operation
// passes its result to a done function, which runs with the lock held, either before the operation returns or later.
// It does not run once the channel is closed.
//
// Publishes and settlements are collected until Client.Flush, so that one read of the socket becomes one batch. The
// model flushes and wakes the socket after each callback that it starts itself.
//
// The vocabulary is that of AMQP 0-9-1: arguments are wire.Table values, and errors are *wire.Error values with
// RabbitMQ's reply codes and texts. The other protocols convert both.
package model
