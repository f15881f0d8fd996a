// Package message converts between stored records and the messages that AMQP consumers receive. Everything except
// the body is stored in one record header (interop.Letter).
//
// [Of] reads a record as a [Message], [Bury] adds the x-death headers when a message is dead-lettered, and [Filter]
// implements the filters of stream consumers.
package message
