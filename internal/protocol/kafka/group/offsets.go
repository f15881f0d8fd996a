package group

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// place is a partition of a topic.
type place struct {
	topic     string
	partition int32
}

// offset is what a group committed for a place.
type offset struct {
	at       int64
	epoch    int32
	metadata string
	stamp    core.Stamp
	expires  core.Stamp    // when the client said so; -1: as the rules go
	record   core.Offset   // which said so: an earlier one that counts later does not replace it
	history  core.Revision // of the partition's log, in which the offset is valid
	topicID  TopicID

	outOfRange bool // the last CheckRange has found it so; not stored
}

// Outdated is a committed offset from before its partition may have been truncated, or its topic replaced.
type Outdated struct {
	Topic     string
	Partition int32
	History   core.Revision
	Offset    *int64 // in the response
	HasEpoch  bool   // the response has a leader epoch, with which clients can detect the truncation themselves
	TopicID   TopicID
}

// history returns the current history of a partition's log.
func (c *Coordinator) history(topic string, partition int32) core.Revision {
	if c.cfg.History == nil {
		return 0
	}
	return c.cfg.History(topic, partition)
}

// checkHistory adds an offset of a response to e.Outdated, unless it belongs to the current history.
func (c *Coordinator) checkHistory(e *Request, name string, p place, at *int64) {
	if e.Outdated == nil || *at < 0 {
		return
	}
	if o := c.get(name).offsets[p]; o.history != c.history(p.topic, p.partition) || o.topicID.Differs(c.topicID(p.topic)) {
		*e.Outdated = append(*e.Outdated, Outdated{p.topic, p.partition, o.history, at, o.epoch > 0, o.topicID})
	}
}

// places gives the places of the committed offsets in order.
func (g *group) places() []place {
	return slices.SortedFunc(maps.Keys(g.offsets), comparePlaces)
}

func comparePlaces(a, b place) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}

// tooLong reports whether what stands beside an offset is refused. The limit counts as Java does; a record has room
// for 32,767 bytes.
func (c *Coordinator) tooLong(metadata string) bool {
	return len(utf16.Encode([]rune(metadata))) > c.cfg.MetadataMax || len(metadata) > math.MaxInt16
}

func (c *Coordinator) commit(e *Request, q *kmsg.OffsetCommitRequest) {
	r := q.ResponseKind().(*kmsg.OffsetCommitResponse)
	g, code := c.committer(q, e.Restore)
	var rs []core.Record
	for i := range q.Topics {
		t := kmsg.NewOffsetCommitResponseTopic()
		t.Topic, t.TopicID = q.Topics[i].Topic, q.Topics[i].TopicID
		for j := range q.Topics[i].Partitions {
			in := &q.Topics[i].Partitions[j]
			p := kmsg.NewOffsetCommitResponseTopicPartition()
			p.Partition, p.ErrorCode = in.Partition, code
			o := offset{at: in.Offset, epoch: in.LeaderEpoch, stamp: c.now.Wall, expires: -1, topicID: c.topicID(t.Topic),
				history: c.historyOfCommit(e, place{t.Topic, in.Partition}, in.LeaderEpoch)}
			if q.Version <= 4 && q.RetentionTimeMillis >= 0 {
				o.expires = c.now.Wall + core.Stamp(q.RetentionTimeMillis)
			}
			if in.Metadata != nil {
				o.metadata = *in.Metadata
			}
			switch {
			case code != errcode.None:
			case c.tooLong(o.metadata):
				p.ErrorCode = errcode.OffsetMetadataTooLarge
			default:
				rs = append(rs, offsetRecord(g.name, place{t.Topic, in.Partition}, &o, c.now.Wall))
			}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	if len(rs) == 0 {
		if g != nil {
			c.forgetIfUnused(g)
		}
		c.reply(e.id, r)
		return
	}
	c.write(g, rs, func(err error) {
		if code := CommitCode(err); code != errcode.None {
			for i := range r.Topics {
				for j := range r.Topics[i].Partitions {
					if p := &r.Topics[i].Partitions[j]; p.ErrorCode == errcode.None {
						p.ErrorCode = code
					}
				}
			}
			c.forgetIfUnused(g)
		}
		c.reply(e.id, r)
	})
}

// committer gives the group that a commit belongs to, or why it may not commit.
// A commit without a generation comes from someone who assigns partitions himself.
func (c *Coordinator) committer(q *kmsg.OffsetCommitRequest, restore bool) (*group, int16) {
	g := c.get(q.Group)
	switch {
	case g == nil && q.Generation < 0:
		return c.make(q.Group), errcode.None
	case g == nil && q.Version >= 9:
		return nil, errcode.GroupIDNotFound
	case g == nil:
		return nil, errcode.IllegalGeneration
	case g.shares() != nil && !restore:
		return nil, errcode.GroupIDNotFound
	case q.Generation < 0 && (g.vacant() || restore):
		return g, errcode.None
	case g.consumers() != nil:
		epoch := g.modern.CommitEpoch(q.MemberID, q.Generation, c.cfg.Topics, func() map[string][]int32 {
			partitions := map[string][]int32{}
			for _, t := range q.Topics {
				for _, p := range t.Partitions {
					partitions[t.Topic] = append(partitions[t.Topic], p.Partition)
				}
			}
			return partitions
		})
		if code := g.modern.CanCommit(q.MemberID, q.InstanceID, epoch, q.Version, false); code != errcode.None {
			return nil, code
		}
		return g, errcode.None
	}
	m, code := g.validate(q.MemberID, q.InstanceID)
	if code == errcode.None {
		code = c.checkGeneration(g, q.Generation)
	}
	switch {
	case code != errcode.None:
		return nil, code
	case g.state == CompletingRebalance:
		return nil, errcode.RebalanceInProgress
	}
	c.heard(g, m)
	return g, errcode.None
}

func (c *Coordinator) fetch(e *Request, q *kmsg.OffsetFetchRequest) {
	r := q.ResponseKind().(*kmsg.OffsetFetchResponse)
	if q.Version < 8 {
		var all []kmsg.OffsetFetchRequestGroupTopic
		for i := range q.Topics {
			all = append(all, kmsg.OffsetFetchRequestGroupTopic{Topic: q.Topics[i].Topic,
				Partitions: q.Topics[i].Partitions})
		}
		if q.Topics != nil && all == nil {
			all = []kmsg.OffsetFetchRequestGroupTopic{}
		}
		known := c.committed(q.Group, all)
		if q.RequireStable {
			c.unsure(q.Group, known)
		}
		for _, t := range known {
			o := kmsg.NewOffsetFetchResponseTopic()
			o.Topic = t.Topic
			for _, p := range t.Partitions {
				o.Partitions = append(o.Partitions,
					kmsg.OffsetFetchResponseTopicPartition{Partition: p.Partition,
						Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata, ErrorCode: p.ErrorCode})
			}
			for i := range o.Partitions {
				c.checkHistory(e, q.Group, place{o.Topic, o.Partitions[i].Partition}, &o.Partitions[i].Offset)
			}
			r.Topics = append(r.Topics, o)
		}
		c.reply(e.id, r)
		return
	}
	for i := range q.Groups {
		g := kmsg.NewOffsetFetchResponseGroup()
		g.Group = q.Groups[i].Group
		if s := c.get(g.Group).consumers(); s != nil {
			g.ErrorCode = s.CanFetch(q.Groups[i].MemberID, q.Groups[i].MemberEpoch)
		}
		if g.ErrorCode == errcode.None {
			g.Topics = c.committed(g.Group, q.Groups[i].Topics)
			if q.RequireStable {
				c.unsure(g.Group, g.Topics)
			}
		}
		for _, t := range g.Topics {
			for j := range t.Partitions {
				c.checkHistory(e, g.Group, place{t.Topic, t.Partitions[j].Partition}, &t.Partitions[j].Offset)
			}
		}
		r.Groups = append(r.Groups, g)
	}
	c.reply(e.id, r)
}

// committed gives a group's offsets for the places asked for, nil for all.
func (c *Coordinator) committed(name string,
	asked []kmsg.OffsetFetchRequestGroupTopic) []kmsg.OffsetFetchResponseGroupTopic {
	g := c.get(name)
	if asked == nil {
		if g == nil {
			return nil
		}
		for _, p := range g.places() {
			if n := len(asked); n == 0 || asked[n-1].Topic != p.topic {
				asked = append(asked, kmsg.OffsetFetchRequestGroupTopic{Topic: p.topic})
			}
			t := &asked[len(asked)-1]
			t.Partitions = append(t.Partitions, p.partition)
		}
	}
	var out []kmsg.OffsetFetchResponseGroupTopic
	for i := range asked {
		t := kmsg.NewOffsetFetchResponseGroupTopic()
		t.Topic, t.TopicID = asked[i].Topic, asked[i].TopicID
		for _, n := range asked[i].Partitions {
			p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
			p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = n, -1, -1, kmsg.StringPtr("")
			if g != nil {
				if o, ok := g.offsets[place{t.Topic, n}]; ok {
					p.Offset, p.LeaderEpoch, p.Metadata = o.at, o.epoch, kmsg.StringPtr(o.metadata)
				}
			}
			t.Partitions = append(t.Partitions, p)
		}
		out = append(out, t)
	}
	return out
}

// forget writes that offsets are gone, and the group with them if all is false
// and nothing is left of it.
func (c *Coordinator) forget(g *group, gone []place, group bool, then func(code int16)) {
	var rs []core.Record
	for _, p := range gone {
		rs = append(rs, offsetRecord(g.name, p, nil, c.now.Wall))
	}
	switch {
	case group && g.modern != nil:
		ch := g.modern.Begin(c.world(g.name))
		ch.Erase()
		rs = append(rs, ch.Records...)
	case group:
		rs = append(rs, core.Record{Stamp: c.now.Wall, Key: groupKey(g.name)})
	}
	if len(rs) == 0 {
		then(errcode.None)
		return
	}
	c.write(g, rs, func(err error) {
		code := Code(err)
		if code == errcode.None && group && g.vacant() && g.writes == 0 && len(g.members) == 0 && len(g.pending) == 0 {
			c.drop(g)
		}
		then(code)
	})
}

// topicGone forgets what was committed for a topic.
func (c *Coordinator) topicGone(topic string) {
	for _, name := range c.names() {
		g := c.groups[name]
		var gone []place
		for _, p := range g.touched() {
			if p.topic == topic {
				gone = append(gone, p)
			}
		}
		if len(gone) > 0 {
			c.forget(g, gone, false, func(int16) {})
		}
	}
}
