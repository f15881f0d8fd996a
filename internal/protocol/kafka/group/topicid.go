package group

import (
	"encoding/binary"

	"trine/internal/core"
)

// An offset records the ID of its topic, because a coordinator that fails can miss TopicGone. It then does not apply to
// a later topic with the same name.

// topicIDHeader is the header of an offset's record that has the topic ID and the commit time. It applies only while
// that time matches the record's: a restore, even by a release that does not know the header, changes both the IDs of
// all topics and the commit times.
const topicIDHeader = "trine.topic"

// TopicID identifies a topic. The zero value means that it is unknown.
type TopicID [16]byte

// Differs reports whether both IDs are known, and belong to different topics.
func (id TopicID) Differs(other TopicID) bool {
	return id != other && id != TopicID{} && other != TopicID{}
}

// topicID returns the ID of the topic that currently has a name.
func (c *Coordinator) topicID(name string) TopicID {
	if c.cfg.Topics == nil {
		return TopicID{}
	}
	t, _ := c.cfg.Topics.Topic(name)
	return TopicID(t.ID)
}

func appendTopicID(headers []core.Header, o *offset) []core.Header {
	if o.topicID == (TopicID{}) {
		return headers
	}
	value := append(make([]byte, 0, len(o.topicID)+8), o.topicID[:]...)
	return append(headers, core.Header{Key: topicIDHeader, Value: binary.BigEndian.AppendUint64(value, uint64(o.stamp))})
}

func readTopicID(r *core.Record, committed core.Stamp) (id TopicID) {
	for _, h := range r.Headers {
		if h.Key == topicIDHeader && len(h.Value) == len(id)+8 && binary.BigEndian.Uint64(h.Value[len(id):]) == uint64(committed) {
			return TopicID(h.Value)
		}
	}
	return id
}

// replacedInTransaction reports whether an open transaction has an offset in a topic that was replaced.
func (c *Coordinator) replacedInTransaction() bool {
	for _, u := range c.spans {
		for at, o := range u.offsets {
			if o.topicID.Differs(c.topicID(at.place.topic)) {
				return true
			}
		}
	}
	return false
}
