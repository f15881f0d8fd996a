package kafka

import (
	"maps"

	"trine/internal/core"
	"trine/internal/front"
)

// ownSettings are those of the topics that coordinators keep their records in. They load all of it before they
// begin, so it is compacted early: in small segments, and with markers and deletions that last no longer than a
// load.
var ownSettings = map[string]string{"cleanup.policy": "compact", "trine.mode": "majority",
	"segment.bytes": "4194304", "delete.retention.ms": "3600000"}

// makeOwnTopic makes such a topic.
func (f *Front) makeOwnTopic(name string, done func(error)) {
	n := f.cfg.OffsetsPartitions
	if name == transactionsTopic {
		n = f.cfg.TxnPartitions
		f.renewOffsetsTopic()
	}
	p := &topicPlan{newTopic: newTopic{name: name, partitions: n,
		copies: max(offsetsCopies, f.copies()), written: maps.Clone(ownSettings)}}
	var err error
	p.settings, err = f.brokers.Now().Topic(p.written)
	core.Assert(err == nil, "invalid settings for internal topic: %v", err)
	f.putTopic(p, done)
}

// renewOffsetsTopic gives the offsets topic of an earlier release the settings of a new one: applications that
// commit in transactions write far more to it.
func (f *Front) renewOffsetsTopic() {
	front.Update(f.core.Cluster(), func(tx *front.Tx) error {
		t := f.topics.get(offsetsTopic)
		if t == nil || t.settings.Keep.SegmentBytes <= 16<<20 {
			return nil
		}
		s, err := f.brokers.Now().Topic(ownSettings)
		core.Assert(err == nil, "invalid settings for internal topic: %v", err)
		tx.Put(topicKey(t.name), encodeTopic(t.id, len(t.parts), ownSettings))
		tx.Apply(t.conform(&s, f.findConflict(f.brokers.Now()))...)
		return nil
	}, func(_ core.Revision, err error) {
		if err != nil { // it works as it is
			f.log.Warn("failed to update settings of internal topic", "topic", offsetsTopic, "err", err)
		}
	})
}
