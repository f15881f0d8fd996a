package shares

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sharegroup"
	"trine/internal/protocol/kafka/sharegroup/inflight"
)

// partitionAcks are a request's acknowledgments for one partition.
type partitionAcks struct {
	sharegroup.Place
	batches []inflight.Acknowledgement
}

func (a *partitionAcks) add(first, last int64, types []int8) {
	a.batches = append(a.batches, inflight.Acknowledgement{First: core.Offset(first), Last: core.Offset(last), Types: types})
}

// ShareAcknowledge handles ShareAcknowledge, which is a ShareFetch that acquires no records, and cannot open a session.
// Version 2 can renew acquisitions, and returns their duration.
func (s *Service) ShareAcknowledge(r *conn.Request, req *kmsg.ShareAcknowledgeRequest) {
	x := s.newExchange(r, req.GroupID, req.MemberID, req.ShareSessionEpoch)
	if x == nil {
		return
	}
	if code := s.leader.Step(x.group, x.member, x.epoch); code != errcode.None {
		x.fail(code, "")
		return
	}
	var acks []partitionAcks
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			a := partitionAcks{Place: sharegroup.Place{Topic: t.TopicID, Index: p.Partition}}
			for _, b := range p.AcknowledgementBatches {
				a.add(b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
			}
			acks = append(acks, a)
		}
	}
	r.SyncMetadata(s.knowsAll(nil, acks), func(error) {
		x.acknowledge(acks, req.IsRenewAck, func(codes map[sharegroup.Place]int16) {
			for _, a := range acks {
				x.addResult(sharegroup.Got{Place: a.Place, Code: codes[a.Place]})
			}
			x.reply()
		})
	})
}

// acknowledge applies acknowledgments. It calls done with each partition's error code, and the connection's lock held.
func (x *exchange) acknowledge(acks []partitionAcks, renew bool, done func(codes map[sharegroup.Place]int16)) {
	leader, codes := x.service.leader, map[sharegroup.Place]int16{}
	pending := conn.NewCountdown(func() { done(codes) })
	for _, a := range acks {
		_, code := x.readableStream(a.Place)
		if code == errcode.NotLeaderForPartition { // this node may be elected again, and then keeps its acquisitions
			leader.ExemptPartition(x.group, a.Place)
		}
		if code != errcode.None {
			codes[a.Place] = code
			continue
		}
		pending.Add(1)
		leader.Acknowledge(x.group, x.member, a.Place, a.batches, renew, func(code int16) {
			x.Resume(func() {
				codes[a.Place] = code
				pending.Done()
			})
		})
	}
	pending.Done()
}
