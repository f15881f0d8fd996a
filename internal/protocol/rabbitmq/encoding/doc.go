// Package encoding implements the AMQP 1.0 type system and message format (parts 1 and 3.2 of the OASIS standard).
// The AMQP 1.0 and stream front ends use it, and so does the conversion of stored messages.
//
// [Cut] returns the next [Value] of a buffer without copying it, and a [Reader] iterates over a list, map or array.
// The Append functions write values. [Value.Decode] and [AppendAny] convert to and from ordinary Go values, for code
// that is not on the message path. [Sections.Split] finds the sections of a message.
//
// All functions accept untrusted input. Their time and memory are proportional to the size of that input.
package encoding
