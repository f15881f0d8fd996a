// Package declare validates queue and exchange declarations, bindings and consumer arguments by RabbitMQ's rules,
// for the AMQP front end and the management API. Start with [Queue], [Exchange] and [Consumer].
//
// The error texts must match RabbitMQ's exactly, because clients and their tests compare them.
package declare
