package offsets

import (
	"encoding/binary"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/front/position"
	"trine/internal/protocol/rocketmq/topology"
)

// StreamName is the name of the stream that contains the offsets.
//
// A record's key is "GROUP \0 TOPIC \0 BROKER \0 QUEUE". Its value is the next offset to consume as a big-endian int64, or
// empty if the offset was deleted. The headers are optional: the history (package position), queueHeader, orderHeader
// and SnapshotHeader.
const StreamName = topology.Prefix + "offsets"

// Separator separates the parts of a key.
const Separator = "\x00"

// TransactionReader is the group name under which package transaction stores its positions.
const TransactionReader = "\x01half"

const (
	// queueHeader has the number of the queue in which an offset was committed. A commit can outlive the deletion of its
	// topic, and must not apply to a later topic with the same name.
	queueHeader = "trine.queue"
	// SnapshotHeader has state that TransactionReader stores with a position. See Store.Snapshot.
	SnapshotHeader = "trine.open"
)

func appendKey(b []byte, group []byte, q *topology.Queue) []byte {
	return appendQueueKey(append(append(b, group...), Separator...), q)
}

// appendQueueKey appends the part of a key that follows the group. A queue of a shared topic uses its number instead of
// its ID, because the other protocol can recreate the topic without deleting these offsets.
func appendQueueKey(b []byte, q *topology.Queue) []byte {
	id := int64(q.ID)
	if q.Shared {
		id = int64(q.Number)
	}
	b = append(append(b, q.Topic...), Separator...)
	b = append(append(b, q.Group...), Separator...)
	return strconv.AppendInt(b, id, 10)
}

func queueKey(q *topology.Queue) string { return string(appendQueueKey(nil, q)) }

// Record returns the record that commits a group's offset in the current history of a queue.
func Record(group []byte, q *topology.Queue, offset core.Offset) core.Record {
	return RecordIn(q.Stream.Load().History(), group, q, offset)
}

// RecordIn is like Record, for an offset in the given history.
func RecordIn(history core.Truncation, group []byte, q *topology.Queue, offset core.Offset) core.Record {
	return core.Record{Stamp: -1, Key: appendKey(nil, group, q), Value: binary.BigEndian.AppendUint64(nil, uint64(offset)),
		Headers: headers(history.Revision, q.Number)}
}

// Entry returns the record that stores a number under a key that is not a queue's. See Store.ViewEntries.
func Entry(group, key string, value int64) core.Record {
	r := Tombstone(group, key)
	r.Value = binary.BigEndian.AppendUint64(nil, uint64(value))
	return r
}

// Tombstone returns the record that deletes an entry or an offset.
func Tombstone(group, key string) core.Record {
	return core.Record{Stamp: -1, Key: []byte(group + Separator + key)}
}

func headers(history core.Revision, queue uint32) []core.Header {
	all := slices.Grow(position.Headers(history), 2) // most records also get an orderHeader
	return append(all, core.Header{Key: queueHeader, Value: binary.BigEndian.AppendUint32(nil, queue)})
}

// queueNumberOf returns the value of a record's queueHeader.
func queueNumberOf(r *core.Record) (number uint32, found bool) {
	for _, h := range r.Headers {
		if h.Key == queueHeader && len(h.Value) == 4 {
			return binary.BigEndian.Uint32(h.Value), true
		}
	}
	return 0, false
}
