// Package message converts between RocketMQ's messages and the records of a stream.
//
// The body is the record's value, the property KEYS its key, and the store time its timestamp. All other fields are in
// one header, interop.SentHeader.
//
// # Invariants
//
//   - Decoding never fails. A record that another protocol wrote becomes a message too.
//   - A record does not alias the request from which it was made, unless [Message.OwnsBody] is set.
//   - An [Arena] reuses its memory only after every record in it has been stored or dropped.
package message
