package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sharegroup"
	"trine/internal/protocol/kafka/sharegroup/inflight"
)

func (c *Conn) shareAcknowledge(r *request, q *kmsg.ShareAcknowledgeRequest) {
	a := &shareAnswer{r: r}
	name, id := text(q.GroupID), text(q.MemberID)
	if !c.sharing(a, name, q.MemberID) {
		return
	}
	if code := c.f.shares.Step(name, id, q.ShareSessionEpoch); code != errcode.None {
		a.fail(code, "")
		return
	}
	var acks []shareAcks
	for _, t := range q.Topics {
		for _, p := range t.Partitions {
			x := shareAcks{Place: sharegroup.Place{Topic: t.TopicID, Index: p.Partition}}
			for _, b := range p.AcknowledgementBatches {
				x.batches = append(x.batches, inflight.Acknowledgement{First: core.Offset(b.FirstOffset),
					Last: core.Offset(b.LastOffset), Types: b.AcknowledgeTypes})
			}
			acks = append(acks, x)
		}
	}
	c.certain(c.knows(nil, acks), func(error) {
		c.shareAcknowledged(name, id, acks, q.IsRenewAck, func(codes map[sharegroup.Place]int16) {
			for _, x := range acks {
				a.parts = append(a.parts, c.sharedOf(sharegroup.Got{Place: x.Place, Code: codes[x.Place]},
					c.f.topics.getID(x.Topic).part(x.Index)))
			}
			a.join(nil)
			if q.ShareSessionEpoch < 0 {
				c.f.shares.End(name, id)
			}
			r.reply(a)
		})
	})
}

// shareAcknowledged hands over acknowledgements; then gets each partition's code, under the connection's lock.
func (c *Conn) shareAcknowledged(group, id string, acks []shareAcks, renews bool, then func(map[sharegroup.Place]int16)) {
	codes := map[sharegroup.Place]int16{}
	parts := newCountdown(func() { then(codes) })
	for _, x := range acks {
		_, _, code := c.sharePart(x.Place)
		if code == errcode.NotLeaderForPartition { // this node may be elected again, and then keeps its locks
			c.f.shares.ExemptPartition(group, x.Place)
		}
		if code != errcode.None {
			codes[x.Place] = code
			continue
		}
		parts.add(1)
		c.f.shares.Acknowledge(group, id, x.Place, x.batches, renews, func(code int16) {
			c.later(func() {
				codes[x.Place] = code
				parts.done()
			})
		})
	}
	parts.done()
}
