// Package kept writes and reads the tables of kept files. A kept file is a full file of the write-ahead log whose entries
// stay where they are, so that they are written only once. Decision 051 explains the design.
//
//	wal/GENERATION.kept  │ writes of the log │ table │ table │ erased flags │ footer │ footer │
//	table                │ stream IDs │ sections │ lists of extents │
//
// An extent is a byte range with consecutive entries of one stream. A section has the extents of one span in one file. A
// span is a stream's entry in the index (format.Part), and has sections in several files:
//
//	span of stream 7   entries 1 to 900, in the files 12 to 15
//	sections           file 12: 1-300 ◀── file 13: 301-650 ◀── file 15: 651-900
//
// The index thus grows with the stored bytes as it does with segments, however small the extents are.
//
// # Invariants
//
//   - A table is flushed before a pack refers to it. Afterward, only erased ranges and their flags change.
//   - Each section names the file of its predecessor, so a reader notices a missing file.
//   - A span never covers a file with a section that has its stream and first index but does not belong to it.
//   - Extents do not overlap, and contain no frame of another stream.
package kept
