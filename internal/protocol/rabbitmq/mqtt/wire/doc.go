// Package wire encodes and decodes the packets of MQTT 3.1, 3.1.1 and 5.0 for the MQTT server. It keeps no state
// between calls. Start with [ParseHeader], which splits the input into packets, and then call the Decode method of the
// packet's type, such as [Publish.Decode].
//
//	packet      type (4 bits) | flags (4 bits) | body size varint | body
//	varint      one to four bytes of seven bits each, lowest first; the high bit means that another byte follows
//	string      size u16 | UTF-8 without NUL
//	binary      size u16 | bytes
//	properties  size varint | { identifier u8 | value } ...        (5.0 only)
//
// Decoding checks every rule that does not depend on earlier packets, and reports a violation as an [Error].
// Decoded strings are copies, but byte slices alias the input.
//
// Encoding checks nothing, and omits the fields that the version does not have. The caller must check text from other
// sources with [mqtttopic.ValidString] or [mqtttopic.ValidTopic]. A string or binary value is cut at [MaxStringSize],
// so that it cannot break the framing.
package wire
