// Package archive is the form of a backup: pieces behind each other, written and read in one pass,
// so that a pipe will do. docs/FORMAT.md draws it.
//
//	head, Begin, then in any order
//	  Stream      what a stream is; again where that changed meanwhile
//	  Batches     records of one stream, in order
//	  Documents   of the catalog
//	Contents      what stands before it, and what is missing
//	tail          where Contents stands
//
// Each piece has a number and a checksum, and an archive without its tail was cut off.
package archive
