// Package management implements RabbitMQ's management node, through which AMQP 1.0 clients declare queues, exchanges
// and bindings and renew their token. Requests and responses imitate HTTP: they have a method, a path and a status.
//
// Package amqp10 pairs the two links and passes each request to [Handle], which calls package model. The scenarios in
// tests/protocol/amqp10conformance compare the responses with those of RabbitMQ.
package management
