// Package interop describes AMQP 0-9-1 to the rest of the broker (see front/interop): how its queues are named and
// stored, and how its messages are converted for other protocols. A [Letter] is the AMQP metadata of a message,
// which is stored in one record header.
package interop
