package topology

import (
	"strconv"
	"strings"

	"trine/internal/core"
)

// The attributes of a topic for tiered storage.
const (
	AttributeRemote     = "remote.storage.enable" // true, false or delete
	AttributeLocalMs    = "local.retention.ms"
	AttributeLocalBytes = "local.retention.bytes"
)

// tiering returns the settings for tiered storage that a topic's attributes select.
func (d *TopicDoc) tiering() core.Tiering {
	limit := func(name string) int64 {
		if n, err := strconv.ParseInt(d.Attributes[name], 10, 64); err == nil && n >= 0 {
			return max(n, 1)
		}
		return 0
	}
	switch strings.ToLower(d.Attributes[AttributeRemote]) {
	case "true":
		return core.Tiering{Upload: true, LocalMs: limit(AttributeLocalMs), LocalBytes: limit(AttributeLocalBytes)}
	case "delete":
		return core.Tiering{Discard: true}
	}
	return core.Tiering{}
}

// updateTiering checks a topic's attributes after a change, and updates its RemoteHistory.
func (v *View) updateTiering(topic string, d *TopicDoc, previous core.Tiering) error {
	const op = "configure tiered storage of topic"
	t, why := d.tiering(), ""
	d.RemoteHistory = t.Upload || d.RemoteHistory && !t.Discard
	switch {
	case t.Upload && !previous.Upload && !v.HasBucket:
		why = "this node has no bucket; set --tier-url on every node"
	case t.Upload && (Internal(topic) || strings.HasPrefix(topic, RetryPrefix)):
		why = "retry topics and internal topics cannot use it"
	case d.RemoteHistory && d.Compacted():
		why = "it cannot be combined with cleanup.policy=COMPACTION; to delete the history in the bucket, set " +
			AttributeRemote + "=delete"
	default:
		return nil
	}
	return &core.Error{Op: op, Name: topic, Kind: core.Invalid, Detail: why}
}
