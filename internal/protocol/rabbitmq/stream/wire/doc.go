// Package wire encodes and decodes the frames of RabbitMQ's stream protocol. It has no state and performs no I/O.
//
// Package stream uses it. [Cut] splits the input into frames, and [Decode] turns a client's frame into a [Command].
// The messages of a Publish command are read with [Entries]. The broker's frames are built with a [Writer], and
// deliveries with a [Chunk].
package wire
