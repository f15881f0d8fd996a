package topology

import (
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/interop"
)

const (
	// TypeLite is the message type of topics that have lite topics.
	TypeLite = "LITE"
	// LiteExpiration is the attribute of such a topic that LiteMinutes reads.
	LiteExpiration = "lite.topic.expiration"
	// LiteNameMax is the length of a lite topic's name at most.
	LiteNameMax = 64
)

// LiteMinutes returns how long lite topics outlive their last message; 0 or less: until all messages are deleted.
func (t *Topic) LiteMinutes() int {
	if n, err := strconv.Atoi(t.Doc.Attributes[LiteExpiration]); err == nil {
		return n
	}
	return -1
}

// WrongLiteName returns why a lite topic cannot have a name, or "".
func WrongLiteName(name string) string {
	if name == "" || len(name) > LiteNameMax || strings.ContainsFunc(name, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '-' && c != '_'
	}) {
		return "a lite topic name must consist of 1 to 64 letters, digits, hyphens and underscores"
	}
	return ""
}

// EnsureLiteState creates the stream with the state of a topic's lite topics. The same change rewrites the topic's
// metadata entry, so it conflicts with the topic's deletion, and no state outlives its topic.
func (v *View) EnsureLiteState(topic string, done func(error)) {
	front.UpdateOnLoop(v.core.Cluster(), func(tx *front.Tx) error {
		d, there := tx.Get(topicPrefix + topic)
		if !there {
			return &core.Error{Op: "find topic", Name: topic, Kind: core.NotExist}
		}
		tx.Apply(core.Change{Define: &core.Definition{Name: interop.LiteState + topic, Policy: core.Majority(3),
			Keep: core.Keep{Compact: true, TombstoneMs: 3600 * 1000, SegmentBytes: 16 << 20, DirtyRatio: 0.5}}})
		tx.Put(d.Key, d.Value)
		return nil
	}, done)
}
