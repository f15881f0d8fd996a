// Package message converts between stored records and the messages of AMQP 0-9-1, AMQP 1.0 and the stream protocol.
// A message is stored in the format in which it was published, and converted when another protocol reads it.
// Everything except the body is stored in one record header, whose formats are defined in package interop.
//
// A [Slab] creates the records of published messages; an AMQP 1.0 message is first parsed as an [Incoming]. [Of] reads
// any record as an AMQP 0-9-1 [Message], and an [Encoder] writes any record as AMQP 1.0 sections. [Bury] records the
// death of a dead letter, and [Filter] implements the filter values of stream consumers.
package message
