// Package peerwire implements the wire format between nodes. Package node and the simulator use it; it has no sockets or
// clock of its own. Start with [Hello], [Append] and [Decode].
//
// A connection begins with one Hello from each side. If its purpose is [ForQueries], HTTP follows. Otherwise it is a
// "lane" and carries frames, whose fixed-size integers are big-endian:
//
//	+--------+---------+------+---------+----------------------------+
//	| length | version | kind | CRC32C  | payload                    |
//	| 4      | 1       | 1    | 4       | length-6                   |
//	+--------+---------+------+---------+----------------------------+
//	length   bytes after this field
//	version  the newest version that both sides announced in their Hellos
//	kind     1 whole: a complete message
//	         2 part:  the message continues in the next frame
//	         3 last:  the final part of a message
//	         4 go:    no payload; the dialer has accepted the peer's Hello
//	         5 announcement: the size of a large message, in 4 bytes
//	         6 fragment: the next bytes of that message
//	CRC32C   of version, kind and payload
//
// A frame is limited to 16 KiB on the control lane and 256 KiB on a bulk lane. A message is limited to
// core.PeerMessageBytesMax on a lane, and to [MessageMax] elsewhere.
//
// The parts of a message are consecutive. A bulk lane sends messages of 2 MiB or more in fragments
// instead, one message at a time. Other messages may pass between the fragments (sendqueue.go).
//
// A message is a type byte followed by its fields, in the order of their declaration in package core. Integers are
// varints (zigzag if they may be negative), random IDs take 8 bytes, byte slices are prefixed with their length plus
// one (0 for nil), and lists with their count. These positional fields never change. Numbered
// fields (core/wire) may follow, and a receiver skips those that it does not know. Callbacks and the caller's token
// are not transmitted.
//
// A connection's sender collects messages in a [SendQueue], and its receiver passes frames to an [Assembler], whose
// messages have memory of their own. With [Decode], byte slices alias the input, so the caller must not modify or
// reuse it. Every length is checked against the input before memory is allocated for it.
package peerwire
