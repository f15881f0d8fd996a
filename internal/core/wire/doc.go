// Package wire implements the extensible encoding used in the cluster metadata, in messages between nodes and in
// backups. Each field has a number, a type and a value. Readers skip unknown fields and treat missing ones as zero,
// so a later release may add fields, but must never change the meaning of a number.
//
//	field  number<<3 | type, as a varint, followed by
//	       type 0  a varint: unsigned, zigzag if it may be negative, 1 for true
//	       type 1  8 bytes, little-endian: random IDs, which would be longer as varints
//	       type 2  a varint length and that many bytes: text, bytes or a nested value
//
// This is the Protocol Buffers encoding, so protobuf tools can display stored data. Fields are written in ascending
// order. One function that takes a [Coder] describes both encoding and decoding:
//
//	func (n *Node) fields(c *wire.Coder) {
//		wire.Uint(c, 1, &n.ID)
//		c.Text(2, &n.Rack)
//		wire.List(c, 5, &n.Disks, (*Disk).fields)
//	}
//
// Formats whose values have a fixed order instead of numbers are read with a [Reader].
package wire
