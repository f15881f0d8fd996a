// Package amqp091 is the front end for AMQP 0-9-1 with RabbitMQ's extensions. It handles frames, channels, delivery tags
// and transactions, and leaves everything that the other RabbitMQ protocols share to package model. Package setup
// creates one [Front] per node. Start with conn.go and channel.go, then publish.go and consume.go.
//
// A connection is a socket.Conn, and has no goroutine of its own. All publishes and acknowledgements from one read of
// the socket are passed to the broker API together. While a channel waits for a result, it buffers its later frames,
// and the other channels continue.
package amqp091
