package admin

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
)

// The requests in this file go to a partition's leader.

// DeleteRecords handles DeleteRecords, which raises the start offsets of partitions. The offset -1 means the high
// watermark. The versions differ only in their encoding.
func (s *Service) DeleteRecords(r *conn.Request, req *kmsg.DeleteRecordsRequest) {
	resp, known := conn.ResponseTo[*kmsg.DeleteRecordsResponse](req), true
	for _, t := range req.Topics {
		out := kmsg.DeleteRecordsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.DeleteRecordsResponseTopicPartition{Partition: p.Partition, LowWatermark: -1})
			known = known && s.Topics.HasPartition(t.Topic, p.Partition)
		}
		resp.Topics = append(resp.Topics, out)
	}
	r.SyncMetadata(known, func(syncErr error) {
		pending := r.ReplyAfter(resp)
		for i := range req.Topics {
			t := s.Topics.Get(req.Topics[i].Topic)
			for j, asked := range req.Topics[i].Partitions {
				out := &resp.Topics[i].Partitions[j]
				stream, code := t.StreamOrCode(asked.Partition, syncErr)
				if code == errcode.None {
					code = checkDeletion(t, asked.Offset)
				}
				if out.ErrorCode = code; code != errcode.None {
					continue
				}
				pending.Add(1)
				trim := core.Trim{Stream: stream.ID, Before: core.Offset(asked.Offset), Here: true}
				s.Node.Core.Log().Trim(trim, func(start core.Offset, err error) {
					r.Resume(func() {
						if out.ErrorCode = errcode.ForDeleteRecords(err); err == nil {
							out.LowWatermark = int64(start)
						}
						pending.Done()
					})
				})
			}
		}
		pending.Done()
	})
}

func checkDeletion(t *topics.Topic, offset int64) int16 {
	switch {
	case t.Internal():
		return errcode.InvalidTopicException
	case t.Shared != nil, !t.Settings.Retain: // another protocol owns it, or cleanup.policy lacks "delete"
		return errcode.PolicyViolation
	case offset < -1:
		return errcode.OffsetOutOfRange
	}
	return errcode.None
}

// DescribeProducers handles DescribeProducers, which returns the idempotent and transactional producers of partitions.
func (s *Service) DescribeProducers(r *conn.Request, req *kmsg.DescribeProducersRequest) {
	resp, known := conn.ResponseTo[*kmsg.DescribeProducersResponse](req), true
	for _, t := range req.Topics {
		out := kmsg.DescribeProducersResponseTopic{Topic: t.Topic}
		for _, index := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.DescribeProducersResponseTopicPartition{Partition: index})
			known = known && s.Topics.HasPartition(t.Topic, index)
		}
		resp.Topics = append(resp.Topics, out)
	}
	r.SyncMetadata(known, func(syncErr error) {
		pending := r.ReplyAfter(resp)
		for _, listed := range resp.Topics {
			t := s.Topics.Get(listed.Topic)
			for i := range listed.Partitions {
				out := &listed.Partitions[i]
				stream, code := t.StreamOrCode(out.Partition, syncErr)
				if code == errcode.None && stream.Leader != s.Node.ID() {
					code = errcode.NotLeaderForPartition
				}
				if out.ErrorCode = code; code != errcode.None {
					continue
				}
				pending.Add(1)
				s.Node.Core.Log().Survey(core.SurveyAsk{Stream: stream.ID, Producers: true}, func(state core.Survey, err error) {
					r.Resume(func() {
						out.ErrorCode, out.ActiveProducers = errcode.ForPartition(err), activeProducers(state.Producers)
						pending.Done()
					})
				})
			}
		}
		pending.Done()
	})
}

func activeProducers(producers []core.ProducerState) (active []kmsg.DescribeProducersResponseTopicPartitionActiveProducer) {
	for _, p := range producers {
		active = append(active, kmsg.DescribeProducersResponseTopicPartitionActiveProducer{ProducerID: p.Producer,
			ProducerEpoch: p.Epoch, LastSequence: p.Sequence, LastTimestamp: int64(p.Stamp),
			CurrentTxnStartOffset: int64(p.Open), CoordinatorEpoch: p.Coordinator})
	}
	return active
}
