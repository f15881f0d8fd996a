package backup

import (
	"encoding/binary"
	"encoding/hex"

	"trine/internal/core"
)

// The state of Kafka's share groups is stored by topic id, and a restored topic has a new id. Only each group's start
// offset is carried over, so records that it had settled after that offset are delivered again.

// sharePart is a partition of a topic, by its id.
type sharePart struct {
	topic string
	part  int32
}

// share takes in a record of a share group's state: Kafka's snapshots, of which only the start is read.
func (at *gathered) share(rec *core.Record) {
	const topicBytes, startAt = 16, 2 + 3*4
	k := rec.Key
	if len(k) < 4 || binary.BigEndian.Uint16(k) != 0 {
		return
	}
	n := 4 + int(binary.BigEndian.Uint16(k[2:]))
	if len(k) != n+topicBytes+4 {
		return
	}
	group := string(k[4:n])
	part := sharePart{hex.EncodeToString(k[n : n+topicBytes]), int32(binary.BigEndian.Uint32(k[n+topicBytes:]))}
	if len(rec.Value) < startAt+8 {
		delete(at.shares[group], part)
		return
	}
	if at.shares[group] == nil {
		at.shares[group] = map[sharePart]core.Offset{}
	}
	at.shares[group][part] = core.Offset(binary.BigEndian.Uint64(rec.Value[startAt:]))
}
