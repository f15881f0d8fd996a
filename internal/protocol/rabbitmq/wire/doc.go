// Package wire encodes and decodes AMQP 0-9-1 as RabbitMQ implements it. It keeps no state between calls, and
// validates every length. Start with [Cut], which splits the input into frames, and [ParseMethod].
//
//	protocol header   "AMQP" 0 0 9 1
//	frame             type u8 | channel u16 | size u32 | payload | 0xCE
//	  method  (1)     class u16 | method u16 | fields
//	  header  (2)     class u16 | weight u16 | body size u64 | properties
//	  body    (3)     a part of the body
//	  heartbeat (8)   empty
//	properties        flags u16 (bit 0: more follow) | the values whose flags are set
//	short string      length u8 | bytes
//	long string       length u32 | bytes
//	table             length u32 | { short string name | type u8 | value } ...
//	bits              consecutive bits share an octet, starting at its lowest bit
//
// All integers are big-endian. [Table] and [Properties] keep the bytes as received, and are validated once, so
// forwarding them needs no re-encoding. Decoded values alias the input.
package wire
