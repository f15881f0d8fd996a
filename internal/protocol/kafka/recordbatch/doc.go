// Package recordbatch validates and converts record batches for the Kafka front end. [Validate] checks the batches
// of a Produce request, and [Plain] converts records that other protocols wrote.
//
// [Up] and [Down] convert from and to the message sets that clients used before Kafka 0.11. A message set is a
// sequence of these messages, with big-endian integers:
//
//	offset     int64
//	size       int32   bytes after this field
//	crc        uint32  CRC32 of the rest of the message
//	magic      int8    0 or 1
//	attributes int8    bits 0-2 codec, 3 append time
//	timestamp  int64   ms; only if magic is 1
//	key        int32 length (-1 for null) and bytes
//	value      like key; a compressed message set if a codec is set
package recordbatch
