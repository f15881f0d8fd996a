// Package wire encodes and decodes RocketMQ's remoting protocol. It keeps no connection state, and validates every
// length. Start with [Command], which is a request or a response, and [Message].
//
// A frame, with big-endian integers:
//
//	int32 length    of the rest of the frame
//	uint8 format    of the header: 0 JSON, 1 binary
//	uint24 length   of the header
//	header
//	body            the remaining bytes
//
// A JSON header:
//
//	{"code":10,"language":"GO","version":317,"opaque":7,"flag":0,"remark":null,
//	 "extFields":{"topic":"t","queueId":"3"},"serializeTypeCurrentRPC":"JSON"}
//
// A binary header:
//
//	int16 code  uint8 language  int16 version  int32 opaque  int32 flag
//	int32 length, remark
//	int32 length of {int16 length, key, int32 length, value}*
//
// A response has the opaque value and the header format of its request, and sets bit 0 of flag. In a request, bit 1
// of flag means that no response is expected.
//
// A message, as RocketMQ stores it and consumers receive it:
//
//	int32 total length  int32 magic  int32 CRC32 of body  int32 queue  int32 flag
//	int64 queue offset  int64 physical offset  int32 system flag
//	int64 born  host  int64 stored  host  int32 reconsumed  int64 prepared offset
//	int32 length, body  uint8 (magic v2: int16) length, topic
//	int16 length, properties
//
// A host is a 4- or 16-byte address and an int32 port. Properties are a sequence of key 0x01 value 0x02. A message
// in the body of a batch send:
//
//	int32 total length  int32 0  int32 0  int32 flag  int32 length, body
//	int16 length, properties
package wire
