// Package pack writes and reads packs. A pack takes over the checkpoints and the small amounts of live data in a log
// file, so that the file can be reused. Its directory has a descriptor with the whole state of each affected stream.
//
//	N.pack  │ header │ frames │ directory │ directory │ footer │ footer │
//	N.dir   │ footer │ directory │
//
// The second file protects the directory against a truncation of the first. Packs of the first release lack it.
//
// # Invariants
//
//   - A pack gets its final name only when it is complete and flushed, and never changes afterward.
//   - The descriptors show the streams as of Directory.Seq. A stream's newest descriptor applies, followed by later
//     writes of the log.
package pack
