// Package interop describes RocketMQ to the rest of the broker (see front/interop): how its topics are named and
// stored, and how its messages are converted from and to those of other protocols. [Sent] is the RocketMQ metadata
// of a message, which is stored in one record header.
package interop
