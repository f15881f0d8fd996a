// Package archive implements the file format of backups, for package backup and the command line. An archive is a
// sequence of blocks ("pieces"). [Writer] and [Reader] process it in one pass, so it can be piped, and [Verify]
// checks it. docs/internals/FORMAT.md specifies the bytes.
//
//	header, Begin, then in any order:
//	  Stream      a stream's definition; repeated if it changed during the backup
//	  Batches     records of one stream, in order
//	  Tracking    the IDs of a stream's named producers and its stored offsets; the last one applies
//	  Documents   entries of the cluster metadata
//	Contents      a list of what the archive contains, and of what is missing
//	trailer       the position of Contents
//
// Each block has a sequence number and a checksum. An archive without a trailer is truncated.
package archive
