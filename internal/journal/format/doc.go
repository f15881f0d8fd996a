// Package format encodes and decodes what all of the journal's files share: frames, notes, parts, and the headers of
// segments and packs. It has no state. docs/internals/FORMAT.md specifies the bytes.
//
//	file   │ header │ frame │ frame │ frame │ ...
//	                └──── Part ─────┘
//	frame  │ Header, with a checksum │ data of an entry or a note │
//
// # Invariants
//
//   - Decoders check every length against the available bytes. Only ParseFrame and ParseVerifiedFrame verify a frame's
//     checksum.
//   - Each byte of a frame is covered by exactly one checksum: that of the frame, or that of its record batch.
//   - The parts in a list are ordered by index, and only the last one can be open.
package format
