package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/sharing"
)

// The offsets of consumer groups are stored in streams that cover all topics. An empty cluster gets Kafka's streams
// as they were. In every other case, the offsets in the restored topics are picked out and become pending with the
// commit: see pending.go.

// positions reports whether a stream has those of consumer groups.
func positions(stream string) bool {
	return strings.HasPrefix(stream, consumerOffsets) || strings.HasPrefix(stream, shareStates) || stream == rocketOffsets
}

// rocketEnd stands behind each part of a key of rocketOffsets: group, topic, broker group, queue.
const rocketEnd = "\x00"

// readBy gives the topic that a record of positions is about, and the group; false: it is about something else.
func readBy(stream string, key []byte) (topic thing, group string, ok bool) {
	if stream == rocketOffsets {
		if parts := strings.SplitN(string(key), rocketEnd, 3); len(parts) == 3 {
			return thing{rocketMQ, "topic", "", parts[1]}, parts[0], true
		}
		return topic, "", false
	}
	k, ok := kafkaKey(key)
	return thing{kafka, "topic", "", k.Topic}, k.Group, ok
}

func kafkaKey(key []byte) (k kmsg.OffsetCommitKey, ok bool) {
	ok = len(key) >= 2 && binary.BigEndian.Uint16(key) <= 1 && k.ReadFrom(key) == nil // else a group's members
	return k, ok
}

// takesPosition reports whether a record of positions is wanted.
func (c *Choice) takesPosition(stream string, key []byte) bool {
	if c.All() || strings.HasPrefix(stream, shareStates) { // which topic it is about is known at the end
		return true
	}
	topic, _, ok := readBy(stream, key)
	return ok && c.takes(topic)
}

// gathered are the positions that are restored one by one.
type gathered struct {
	rocket   map[string][]byte                    // the last value of each key
	kafka    map[string]map[kafkaPart]groupOffset // by group
	shares   map[string]map[sharePart]core.Offset // of share groups
	restored map[thing]bool                       // the topics; true if one replaces an existing topic
	obsolete []string                             // the keys that rocketOffsets now has in replaced topics
}

type kafkaPart struct {
	topic string
	part  int32
}

// gather takes in batches of positions.
func (r *restoring) gather(stream string, batches [][]byte) error {
	for _, b := range batches {
		if err := r.coder.Each(b, unpackedMost, func(_ core.Offset, rec *core.Record) bool {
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

func (r *restoring) position(stream string, rec *core.Record) {
	if strings.HasPrefix(stream, shareStates) {
		r.at.share(rec)
		return
	}
	if stream == rocketOffsets {
		key := string(rec.Key)
		if topic, group, ok := readBy(stream, rec.Key); ok && r.wish.As != "" {
			key = group + rocketEnd + r.wish.As + strings.TrimPrefix(key, group+rocketEnd+topic.name)
		}
		if delete(r.at.rocket, key); len(rec.Value) > 0 {
			r.at.rocket[key] = bytes.Clone(rec.Value)
		}
		return
	}
	k, ok := kafkaKey(rec.Key)
	if !ok {
		return
	}
	at := kafkaPart{cmp.Or(r.wish.As, k.Topic), k.Partition}
	var v kmsg.OffsetCommitValue
	if len(rec.Value) == 0 || v.ReadFrom(rec.Value) != nil {
		delete(r.at.kafka[k.Group], at)
		return
	}
	r.at.set(k.Group, groupOffset{Topic: at.topic, Partition: at.part, Offset: core.Offset(v.Offset), Metadata: v.Metadata})
}

func (at *gathered) set(group string, o groupOffset) {
	if at.kafka[group] == nil {
		at.kafka[group] = map[kafkaPart]groupOffset{}
	}
	at.kafka[group][kafkaPart{o.Topic, o.Partition}] = o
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
		k, _ := kafkaKey([]byte(key))
		if _, known := r.at.kafka[k.Group][kafkaPart{k.Topic, k.Partition}]; !known {
			r.at.set(k.Group, groupOffset{Topic: k.Topic, Partition: k.Partition, Offset: noOffset})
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
			if topic, _, ok := readBy(st.Name, rec.Key); ok && r.at.restored[topic] && len(rec.Value) > 0 {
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
				err = r.coder.Each(b, unpackedMost, func(_ core.Offset, rec *core.Record) bool { visit(rec); return true })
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
	add := func(group string, o groupOffset) {
		if groups[group] == nil {
			groups[group] = &pending{}
		}
		groups[group].Offsets = append(groups[group].Offsets, o)
	}
	for group, offsets := range d.at.kafka {
		for _, o := range offsets {
			if _, restored := d.at.restored[thing{kafka, "topic", "", o.Topic}]; restored {
				add(group, o)
			}
		}
	}
	for group, starts := range d.at.shares {
		for p, start := range starts {
			if t, restored := d.topics[p.topic]; restored && start >= 0 {
				add(group, groupOffset{Topic: t.name, TopicID: t.id, Partition: p.part, Offset: start})
			}
		}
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
		topic, _, _ := readBy(rocketOffsets, []byte(key))
		if _, restored := d.at.restored[topic]; restored || !d.gathers() {
			p.Records = append(p.Records, offsetRecord{[]byte(d.renumbered(key)), d.at.rocket[key]})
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

// sharedBroker is the broker at which RocketMQ's clients find the topics of other protocols.
const sharedBroker = "shared"

// renumbered returns a key of rocketOffsets for this cluster: the queues of shared topics are identified by numbers.
func (d *documents) renumbered(key string) string {
	parts := strings.Split(key, rocketEnd)
	if len(parts) == 4 && parts[2] == sharedBroker {
		parts[3] = cmp.Or(d.numbers.shared[parts[3]], parts[3])
	}
	return strings.Join(parts, rocketEnd)
}
