package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
)

// Ending ends what a producer has committed for groups of this partition, in a transaction. It is a machine.Event's
// What; the answer is an error, or the machine.Span once the groups have what was committed.
type Ending struct {
	Producer    int64
	Epoch       int16
	As          record.Marker
	Coordinator int32 // the epoch of the transaction's coordinator
	Append      core.TxnAppend
	Decided     core.Stamp // the timestamp of the marker; 0 means now
}

func (c *Coordinator) endSpan(id uint64, q *Ending) {
	s := &statemachine.Span{Producer: q.Producer, Epoch: q.Epoch, End: q.As, Coordinator: q.Coordinator, Append: q.Append,
		Decided: q.Decided}
	c.out.Write(statemachine.Write{Span: s, Replies: []statemachine.Reply{{ID: id, What: s}}})
}

// txnCommit keeps offsets that count once their transaction is committed. Where the transaction has not begun here,
// the write is refused with a machine.NotBegun: whoever asks must ask its coordinator first.
func (c *Coordinator) txnCommit(e *Request, q *kmsg.TxnOffsetCommitRequest) {
	r := q.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	g, code := c.txnCommitter(q)
	var rs []core.Record
	for i := range q.Topics {
		t := kmsg.TxnOffsetCommitResponseTopic{Topic: q.Topics[i].Topic}
		for j := range q.Topics[i].Partitions {
			in := &q.Topics[i].Partitions[j]
			p := kmsg.TxnOffsetCommitResponseTopicPartition{Partition: in.Partition, ErrorCode: code}
			o := offset{at: in.Offset, epoch: in.LeaderEpoch, stamp: c.now.Wall, expires: -1, topicID: c.topicID(t.Topic),
				history: c.historyOfCommit(e, place{t.Topic, in.Partition}, in.LeaderEpoch)}
			if in.Metadata != nil {
				o.metadata = *in.Metadata
			}
			switch {
			case code != errcode.None:
			case c.tooLong(o.metadata):
				p.ErrorCode = errcode.OffsetMetadataTooLarge
			default:
				rs = append(rs, offsetRecord(q.Group, place{t.Topic, in.Partition}, &o, c.now.Wall))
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
	if g != nil {
		g.writes++
	}
	c.out.Write(statemachine.Write{Records: rs, Replies: []statemachine.Reply{{ID: e.id, What: r}},
		Span: &statemachine.Span{Producer: q.ProducerID, Epoch: q.ProducerEpoch, Append: e.Append},
		Then: func(now core.Now, err error, out *statemachine.Effects) {
			if g != nil {
				c.endWrite(g, now, out, func() { c.forgetIfUnused(g) })
			}
		}})
}

// txnCommitter checks who commits in a transaction: only if it says who it is, which old clients do not.
func (c *Coordinator) txnCommitter(q *kmsg.TxnOffsetCommitRequest) (*group, int16) {
	g := c.get(q.Group)
	switch {
	case g == nil && q.Generation < 0:
		return c.make(q.Group), errcode.None
	case g == nil:
		return nil, errcode.IllegalGeneration
	case g.shares() != nil:
		return nil, errcode.GroupIDNotFound
	case q.Generation < 0 && (g.vacant() || q.MemberID == "" && q.InstanceID == nil):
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
		if code := g.modern.CanCommit(q.MemberID, q.InstanceID, epoch, q.Version, true); code != errcode.None {
			return nil, code
		}
		return g, errcode.None
	}
	m, code := g.validate(q.MemberID, q.InstanceID)
	switch {
	case code != errcode.None:
		return nil, code
	case q.Generation != g.generation:
		return nil, errcode.IllegalGeneration
	}
	c.heard(g, m)
	return g, errcode.None
}

// unsure puts into an answer which places may change when a transaction ends.
func (c *Coordinator) unsure(name string, ts []kmsg.OffsetFetchResponseGroupTopic) {
	g := c.get(name)
	if g == nil {
		return
	}
	for i := range ts {
		for j := range ts[i].Partitions {
			if p := &ts[i].Partitions[j]; !g.stable(place{ts[i].Topic, p.Partition}) {
				p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode = -1, -1, kmsg.StringPtr(""), errcode.UnstableOffsetCommit
			}
		}
	}
}
