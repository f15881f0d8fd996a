package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
)

// The offsets of consumer groups are stored in streams that cover all topics. An empty cluster gets Kafka's streams
// as they were. In every other case, the offsets in the restored topics are picked out and become pending with the
// commit: see pending.go. Each protocol decodes and converts its own records: see interop.Backup.

// positions reports whether a stream has those of consumer groups.
func positions(stream string) bool {
	return strings.HasPrefix(stream, consumerOffsets) || strings.HasPrefix(stream, shareStates) || stream == rocketOffsets
}

// topicOf returns the topic of an offset in consumerOffsets or rocketOffsets. It reports false for other records.
func topicOf(stream string, key []byte) (thing, bool) {
	p := kafka
	if stream == rocketOffsets {
		p = rocketMQ
	}
	o, ok := interop.Find(p).Backup.DecodeOffset(stream, key, nil)
	return thing{p, "topic", "", o.Topic}, ok
}

// renewOffsets adapts a batch to this cluster if its stream has the offsets of Kafka's consumer groups.
func (r *restoring) renewOffsets(st *staged, batch []byte) ([]byte, error) {
	if !strings.HasPrefix(st.to, consumerOffsets) {
		return batch, nil
	}
	return interop.Find(kafka).Backup.RenewOffsets(&r.coder, batch, r.s.stamp())
}

// takesPosition reports whether a record of positions is wanted.
func (c *Choice) takesPosition(stream string, key []byte) bool {
	if c.All() || strings.HasPrefix(stream, shareStates) { // which topic it is about is known at the end
		return true
	}
	topic, ok := topicOf(stream, key)
	return ok && c.takes(topic)
}

// gathered are the positions that are restored one by one.
type gathered struct {
	rocket   map[string]rocketCommit        // the last value of each key
	kafka    map[groupPartition]groupOffset // of consumer groups and share groups
	restored map[thing]bool                 // the topics; true if one replaces an existing topic
	obsolete []string                       // the keys that rocketOffsets now has in replaced topics
}

// groupPartition identifies the offset of a Kafka group. That of a share group has a topicID instead of a topic.
type groupPartition struct {
	group, topic, topicID string
	partition             int32
}

// gather takes in batches of positions.
func (r *restoring) gather(stream string, batches [][]byte) error {
	for _, b := range batches {
		if err := r.coder.Each(b, record.UnpackedMax, func(_ core.Offset, rec *core.Record) bool {
			if r.wish.takesPosition(stream, rec.Key) {
				r.position(stream, rec)
			}
			return true
		}); err != nil {
			return err
		}
	}
	return nil
}

// position applies one record to the gathered offsets.
func (r *restoring) position(stream string, rec *core.Record) {
	if stream == rocketOffsets {
		key := interop.Find(rocketMQ).Backup.RekeyOffset(string(rec.Key), r.wish.As, nil) // logs are numbered in the commit
		if delete(r.at.rocket, key); len(rec.Value) > 0 {
			r.at.rocket[key] = parseRocketCommit(rec)
		}
		return
	}
	o, ok := interop.Find(kafka).Backup.DecodeOffset(stream, rec.Key, rec.Value)
	if !ok {
		return
	}
	if o.TopicID == "" {
		o.Topic = cmp.Or(r.wish.As, o.Topic)
	}
	at := groupPartition{o.Group, o.Topic, o.TopicID, o.Partition}
	if delete(r.at.kafka, at); !o.Deleted {
		r.at.kafka[at] = groupOffset{Topic: o.Topic, Partition: o.Partition, Offset: o.Offset, Metadata: o.Metadata}
	}
}

// findReplaced determines which topics the restore replaces, and which offsets groups have in them. These offsets
// refer to other messages and must not outlive the topics.
func (r *restoring) findReplaced(ctx context.Context) error {
	r.at.restored = map[thing]bool{}
	for _, st := range r.order {
		if t := owner(st.to); !st.merged && t.kind == "topic" && !r.at.restored[t] {
			r.at.restored[t] = len(r.s.streamsOf(t)) > 0
		}
	}
	for _, doc := range r.docs {
		if view, is := viewOf(doc.Key); is {
			_, r.at.restored[view] = r.s.c.Cluster().Get(doc.Key)
		}
	}
	if r.replaces(rocketMQ) {
		keys, err := r.replacedKeys(ctx, rocketOffsets)
		if err != nil {
			return err
		}
		r.at.obsolete = keys
	}
	if !r.replaces(kafka) || !r.gathers() {
		return nil
	}
	keys, err := r.replacedKeys(ctx, consumerOffsets)
	for _, key := range keys {
		o, _ := interop.Find(kafka).Backup.DecodeOffset(consumerOffsets, []byte(key), nil)
		at := groupPartition{group: o.Group, topic: o.Topic, partition: o.Partition}
		if _, known := r.at.kafka[at]; !known {
			r.at.kafka[at] = groupOffset{Topic: o.Topic, Partition: o.Partition, Offset: noOffset}
		}
	}
	return err
}

func (r *restoring) replaces(p sharing.Protocol) bool {
	for t, replaced := range r.at.restored {
		if replaced && t.protocol == p {
			return true
		}
	}
	return false
}

// replacedKeys returns the keys of the offsets in replaced topics, from the streams whose names begin with prefix.
func (r *restoring) replacedKeys(ctx context.Context, prefix string) ([]string, error) {
	keys := map[string]bool{}
	for _, st := range r.s.c.Streams().List(prefix) {
		if !positions(st.Name) {
			continue
		}
		if err := r.eachRecord(ctx, st.ID, func(rec *core.Record) {
			if topic, ok := topicOf(st.Name, rec.Key); ok && r.at.restored[topic] && len(rec.Value) > 0 {
				keys[string(rec.Key)] = true
			} else {
				delete(keys, string(rec.Key))
			}
		}); err != nil {
			return nil, err
		}
	}
	return slices.Sorted(maps.Keys(keys)), nil
}

// eachRecord visits the records that a stream has now, including those of open and aborted transactions.
func (r *restoring) eachRecord(ctx context.Context, id core.StreamID, visit func(*core.Record)) error {
	for from, end := core.Offset(0), core.Offset(-1); end < 0 || from < end; {
		a, err := r.s.read(ctx, id, from, core.Read{})
		if err != nil {
			return err
		}
		if end < 0 {
			end = a.Committed
		}
		if from < a.Start {
			from = a.Start
			continue
		}
		if len(a.Batches) == 0 {
			break
		}
		for _, b := range a.Batches {
			h, err := record.Parse(b)
			if err == nil && !h.Control() {
				err = r.coder.Each(b, record.UnpackedMax, func(_ core.Offset, rec *core.Record) bool { visit(rec); return true })
			}
			if err != nil {
				return err
			}
			from = max(from, h.Next())
		}
	}
	return nil
}

// pendingOffsets returns the changes that record the offsets to apply after the commit. Call it after convert.
func (d *documents) pendingOffsets() (cs []core.Change) {
	groups := map[string]*pending{}
	for at, o := range d.at.kafka {
		_, restored := d.at.restored[thing{kafka, "topic", "", at.topic}]
		if at.topicID != "" { // a restored topic has a new ID
			t, known := d.topics[at.topicID]
			o.Topic, o.TopicID, restored = t.name, t.id, known && o.Offset >= 0
		}
		if !restored {
			continue
		}
		if groups[at.group] == nil {
			groups[at.group] = &pending{}
		}
		groups[at.group].Offsets = append(groups[at.group].Offsets, o)
	}
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		slices.SortFunc(groups[group].Offsets, func(a, b groupOffset) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		cs = append(cs, groups[group].change(kafka, group))
	}
	return append(cs, d.pendingRocketOffsets()...)
}

func (d *documents) pendingRocketOffsets() []core.Change {
	var p pending
	for _, key := range d.at.obsolete {
		p.Records = append(p.Records, offsetRecord{Key: []byte(key)})
	}
	for _, key := range slices.Sorted(maps.Keys(d.at.rocket)) {
		commit := d.at.rocket[key]
		if commit.queue != 0 && !d.numbers.restored[commit.queue] {
			continue // it has outlived its queue, and would skip messages in a new one with the same name
		}
		topic, _ := topicOf(rocketOffsets, []byte(key))
		if _, restored := d.at.restored[topic]; restored || !d.gathers() {
			renumbered := interop.Find(rocketMQ).Backup.RekeyOffset(key, "", d.numbers.shared)
			p.Records = append(p.Records, offsetRecord{[]byte(renumbered), commit.value})
		}
	}
	if len(p.Records) == 0 {
		return nil
	}
	cs := []core.Change{p.change(rocketMQ, "")}
	i := slices.IndexFunc(d.order, func(st *staged) bool { return st.Name == rocketOffsets })
	if i >= 0 && d.s.c.Streams().Lookup(rocketOffsets) == nil {
		def := d.order[i].Definition
		def.At = d.here.Nodes(def.At)
		cs = append(cs, core.Change{Define: &def})
	}
	return cs
}
