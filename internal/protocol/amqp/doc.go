// Package amqp is the front end for AMQP 0-9-1 with RabbitMQ's extensions. Package setup creates one [Front] per
// node. Start with conn.go and channel.go, then publish.go and consume.go.
//
// Queues, exchanges and bindings are stored in the cluster metadata, and each node compiles its routing tables from
// its own copy (package topology).
//
// A connection is a front.Conn, and has no goroutine of its own. All publishes and acknowledgements from one read of
// the socket are passed to the broker API together. While a channel waits for a result, it buffers its later frames,
// and the other channels continue.
package amqp
