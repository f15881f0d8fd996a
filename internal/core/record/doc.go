// Package record encodes and decodes Kafka's record batch, version 2, which is the format of all messages on disk
// and between nodes. No other package depends on its byte layout. Start with [Header], [Builder] and [Each].
//
// A batch is a 61-byte header followed by its records. Integers are big-endian:
//
//	byte  0  base offset       int64   offset of the first record; set by the leader
//	      8  length            int32   bytes after this field
//	     12  epoch             int32   leader epoch; set by the leader
//	     16  magic             int8    2
//	     17  crc               uint32  CRC32C from byte 21 to the end
//	     21  attributes        int16   bits 0-2 codec, 3 append time, 4 transactional,
//	                                   5 control, 6 delete horizon
//	     23  last delta        int32   offset of the last record minus the base offset
//	     27  first timestamp   int64   ms; the base of the records' timestamps. With
//	                                   bit 6: when tombstones in the batch may be removed
//	     35  max timestamp     int64   ms
//	     43  producer          int64   -1 for none; below -1 for a core.Session
//	     51  producer epoch    int16
//	     53  sequence          int32   sequence number of the first record
//	     57  count             int32   number of records
//	     61  records                   compressed together if a codec is set
//
// In a record, v is a zigzag varint, with 64 bits for the timestamp and 32 bits elsewhere:
//
//	v length | int8 attributes | v timestamp delta | v offset delta
//	v key length (-1 null) | key | v value length (-1 null) | value
//	v headers | { v key length | key | v value length (-1 null) | value } ...
//
// A compacted batch keeps its base offset and last delta, so its count can be less than last delta + 1, or even 0.
//
// The fields that package queue needs are in a record's first header, under the key [QueueHeader]: the version byte
// 1, then the unsigned varints {priority, expires, not before}. The header is omitted if all three are zero.
package record
