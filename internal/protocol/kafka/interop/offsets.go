package interop

import (
	"encoding/binary"
	"encoding/hex"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop"
)

// The prefixes of the streams that store the offsets of consumer groups and of share groups.
const (
	consumerOffsets = "kafka/__consumer_offsets/"
	shareStates     = "kafka/__share_group_state/"
)

// isOffsetKey reports whether a record of consumerOffsets is an offset. The others describe a group's members.
func isOffsetKey(key []byte) bool { return len(key) >= 2 && binary.BigEndian.Uint16(key) <= 1 }

// decodeOffset implements Backup.DecodeOffset.
func decodeOffset(stream string, key, value []byte) (o interop.GroupOffset, ok bool) {
	if strings.HasPrefix(stream, shareStates) {
		return decodeShareStart(key, value)
	}
	var k kmsg.OffsetCommitKey
	if !isOffsetKey(key) || k.ReadFrom(key) != nil {
		return o, false
	}
	o = interop.GroupOffset{Group: k.Group, Topic: k.Topic, Partition: k.Partition}
	var v kmsg.OffsetCommitValue
	if o.Deleted = len(value) == 0 || v.ReadFrom(value) != nil; !o.Deleted {
		o.Offset, o.Metadata = core.Offset(v.Offset), v.Metadata
	}
	return o, true
}

// decodeShareStart reads only the start offset of a share group's snapshot. After a restore, the records that the
// group had settled above that offset are therefore delivered again.
func decodeShareStart(key, value []byte) (o interop.GroupOffset, ok bool) {
	const topicBytes, startAt = 16, 2 + 3*4
	if len(key) < 4 || binary.BigEndian.Uint16(key) != 0 {
		return o, false
	}
	n := 4 + int(binary.BigEndian.Uint16(key[2:]))
	if len(key) != n+topicBytes+4 {
		return o, false
	}
	o = interop.GroupOffset{Group: string(key[4:n]), TopicID: hex.EncodeToString(key[n : n+topicBytes]),
		Partition: int32(binary.BigEndian.Uint32(key[n+topicBytes:]))}
	if o.Deleted = len(value) < startAt+8; !o.Deleted {
		o.Offset = core.Offset(binary.BigEndian.Uint64(value[startAt:]))
	}
	return o, true
}

// renewOffsets implements Backup.RenewOffsets. It drops the members of groups, which are not connected to this
// cluster, and the leader epochs, which start again. Each offset expires as if it were committed now. The new commit
// time also invalidates the topic ID in the record's header.
func renewOffsets(c *record.Coder, batch []byte, now core.Stamp) ([]byte, error) {
	batch, err := c.Filter(batch, record.UnpackedMax, func(_ core.Offset, r *core.Record) bool { return isOffsetKey(r.Key) })
	if err != nil {
		return nil, err
	}
	batch, _, err = c.Rewrite(nil, batch, record.UnpackedMax, 0, record.UnpackedMax, func(r *core.Record) bool {
		var v kmsg.OffsetCommitValue
		if v.ReadFrom(r.Value) != nil {
			return false
		}
		v.LeaderEpoch, v.CommitTimestamp = -1, int64(now)
		r.Value = v.AppendTo(nil)
		return true
	})
	return batch, err
}
