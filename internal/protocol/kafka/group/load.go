package group

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/position"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/group/consumer"
)

// The versions of the records in the offsets topic, as Kafka 4 writes them.
const (
	offsetKeyVersion   = 1
	groupKeyVersion    = 2
	offsetValueVersion = 3
	// of an offset for which its client named a time to keep it
	expiringValueVersion = 1
	groupValueVersion    = 3
)

// Apply takes in a record. What it cannot read is another's, and passed over.
func (c *Coordinator) Apply(b *record.Header, at core.Offset, r *core.Record) {
	if len(r.Key) < 2 {
		return
	}
	if k, ok := consumer.ReadKey(r.Key); ok {
		c.applyModern(k, r)
		return
	}
	switch binary.BigEndian.Uint16(r.Key) {
	case 0, offsetKeyVersion:
		c.applyOffset(b, at, r)
	case groupKeyVersion:
		switch {
		case c.leads: // the members know
		case r.Value == nil:
			delete(c.recorded, string(r.Key))
		default:
			c.recorded[string(r.Key)] = append(c.recorded[string(r.Key)][:0], r.Value...)
		}
	}
}

// applyOffset applies the record of a committed offset. Most records that a new leader loads only replace an offset,
// so that case allocates nothing.
func (c *Coordinator) applyOffset(b *record.Header, at core.Offset, r *core.Record) {
	var k kmsg.OffsetCommitKey
	if k.UnsafeReadFrom(r.Key) != nil { // its strings refer to r.Key, and must not be kept
		return
	}
	if k.Topic != c.lastTopic {
		c.lastTopic = strings.Clone(k.Topic)
	}
	var o *offset
	if r.Value != nil {
		value, ok := readOffset(at, r)
		if !ok {
			return
		}
		o = &value
	}
	switch p, g := (place{c.lastTopic, k.Partition}), c.get(k.Group); {
	case b.Transactional():
		c.pend(b.Producer, strings.Clone(k.Group), p, o)
	case o != nil:
		if g == nil {
			g = c.make(strings.Clone(k.Group))
			g.since = -1
		}
		g.offsets[p] = *o
	case g != nil:
		delete(g.offsets, p)
		if !g.stable(p) {
			c.unpend(g.name, p)
		}
	}
}

// readOffset decodes the value of an offset's record.
func readOffset(at core.Offset, r *core.Record) (o offset, ok bool) {
	var v kmsg.OffsetCommitValue
	if v.ReadFrom(r.Value) != nil {
		return o, false
	}
	o = offset{at: v.Offset, epoch: v.LeaderEpoch, metadata: v.Metadata, stamp: core.Stamp(v.CommitTimestamp),
		expires: -1, record: at, history: position.HistoryOf(r), topicID: readTopicID(r, core.Stamp(v.CommitTimestamp))}
	if v.Version < offsetValueVersion {
		o.epoch = -1
	}
	if v.Version == expiringValueVersion {
		o.expires = core.Stamp(v.ExpireTimestamp)
	}
	return o, true
}

func (c *Coordinator) loadGroup(k *kmsg.GroupMetadataKey, value []byte) {
	var v kmsg.GroupMetadataValue
	if v.ReadFrom(value) != nil {
		return
	}
	g := c.get(k.Group)
	if g == nil {
		g = c.make(k.Group)
	}
	g.protocolType, g.generation, g.since = v.ProtocolType, v.Generation,
		core.Stamp(v.CurrentStateTimestamp)
	g.stored, g.loaded = &v, true
	if v.Protocol != nil {
		g.protocol = *v.Protocol
	}
	if v.Leader != nil {
		g.leader = *v.Leader
	}
	for i := range v.Members {
		in := &v.Members[i]
		p := kmsg.NewJoinGroupRequestProtocol()
		p.Name, p.Metadata = g.protocol, in.Subscription
		m := &member{id: in.MemberID, instance: in.InstanceID, client: in.ClientID, host: in.ClientHost,
			rebalanceMs: in.RebalanceTimeoutMillis, sessionMs: in.SessionTimeoutMillis, synced: true,
			protocols: []kmsg.JoinGroupRequestProtocol{p}, assignment: in.Assignment}
		g.members = append(g.members, m)
		if m.instance != nil {
			g.static[*m.instance] = m.id
		}
	}
	if len(g.members) > 0 {
		g.state = Stable
	}
}

// Lead begins: the members that are known get a session from now on.
func (c *Coordinator) Lead(now core.Now, out *statemachine.Effects) {
	c.now, c.out, c.leads = now, out, true
	for _, key := range slices.Sorted(maps.Keys(c.recorded)) {
		var k kmsg.GroupMetadataKey
		if k.ReadFrom([]byte(key)) == nil {
			c.loadGroup(&k, c.recorded[key])
		}
	}
	c.recorded = nil
	for _, name := range c.names() {
		g := c.groups[name]
		for _, m := range g.members {
			c.heard(g, m)
		}
		g.statesLost = g.shares() != nil // the previous coordinator may have failed during a deletion
		if g.modern != nil {
			g.reschedule(c)
		}
		c.forgetIfUnused(g)
	}
	out.Wake(expireKey, now.After(int64(c.cfg.RetentionCheckMs)))
	if c.cfg.History != nil {
		c.scheduleRewind()
	}
	c.out = nil
}

func groupKey(name string) []byte {
	k := kmsg.GroupMetadataKey{Version: groupKeyVersion, Group: name}
	return k.AppendTo(nil)
}

// groupRecord returns the record of a group with the given assignments. The caller must write it.
func (c *Coordinator) groupRecord(g *group, assignments map[string][]byte) core.Record {
	v := kmsg.NewGroupMetadataValue()
	v.Version, v.ProtocolType, v.Generation = groupValueVersion, g.protocolType, g.generation
	v.CurrentStateTimestamp = int64(c.now.Wall)
	if g.protocol != "" {
		v.Protocol = &g.protocol
	}
	if g.leader != "" {
		v.Leader = &g.leader
	}
	for _, m := range g.members {
		o := kmsg.NewGroupMetadataValueMember()
		o.MemberID, o.InstanceID, o.ClientID, o.ClientHost = m.id, m.instance, m.client, m.host
		o.RebalanceTimeoutMillis, o.SessionTimeoutMillis = m.rebalanceMs, m.sessionMs
		o.Subscription, o.Assignment = m.metadata(g.protocol), assignments[m.id]
		if o.Assignment == nil {
			o.Assignment = []byte{}
		}
		v.Members = append(v.Members, o)
	}
	g.stored, g.departuresDue = &v, 0
	return core.Record{Stamp: c.now.Wall, Key: groupKey(g.name), Value: v.AppendTo(nil)}
}

// offsetRecord gives the record of a committed offset; nil: it is gone.
func offsetRecord(group string, p place, o *offset, now core.Stamp) core.Record {
	k := kmsg.OffsetCommitKey{Version: offsetKeyVersion, Group: group, Topic: p.topic,
		Partition: p.partition}
	r := core.Record{Stamp: now, Key: k.AppendTo(nil)}
	if o != nil {
		v := kmsg.NewOffsetCommitValue()
		v.Version, v.Offset, v.LeaderEpoch = offsetValueVersion, o.at, o.epoch
		v.Metadata, v.CommitTimestamp = o.metadata, int64(o.stamp)
		if o.expires >= 0 {
			v.Version, v.ExpireTimestamp = expiringValueVersion, int64(o.expires)
		}
		r.Value, r.Headers = v.AppendTo(nil), appendTopicID(position.Headers(o.history), o)
	}
	return r
}
