package fetch

import (
	"cmp"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
)

// The timestamps in ListOffsets that have a special meaning.
const (
	latestOffset        = -1
	earliestOffset      = -2
	maxTimestamp        = -3
	earliestLocalOffset = -4
	latestTieredOffset  = -5
	firstPendingUpload  = -6
)

// timestampsFrom has the first version of ListOffsets that accepts each of the later additions.
var timestampsFrom = map[int64]int16{maxTimestamp: 7, earliestLocalOffset: 8, latestTieredOffset: 9, firstPendingUpload: 11}

// ListOffsets handles ListOffsets, which returns the first offset at or after a timestamp, or one of the ends of a partition.
//
// Version 0 returns a list, which here has at most one offset. Version 2 adds read_committed, and version 4 the leader epoch.
// timestampsFrom lists the special timestamps of later versions.
func (s *Service) ListOffsets(r *conn.Request, req *kmsg.ListOffsetsRequest) {
	resp, known := conn.ResponseTo[*kmsg.ListOffsetsResponse](req), true
	for _, t := range req.Topics {
		topic := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions,
				kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Offset: -1, Timestamp: -1, LeaderEpoch: -1})
			known = known && s.Topics.HasPartition(t.Topic, p.Partition)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	r.SyncMetadata(known, func(syncErr error) {
		lookups := r.ReplyAfter(resp)
		for i := range req.Topics {
			t := s.Topics.Get(req.Topics[i].Topic)
			for j, p := range req.Topics[i].Partitions {
				result := &resp.Topics[i].Partitions[j]
				stream, code := t.StreamOrCode(p.Partition, syncErr)
				kind, valid := findKind(p.Timestamp, req.IsolationLevel == 1)
				if code == errcode.None && (!valid || req.Version < timestampsFrom[p.Timestamp]) {
					code = errcode.UnsupportedVersion
				}
				if result.ErrorCode = code; code != errcode.None {
					continue
				}
				find := core.Find{Stream: stream.ID, Kind: kind, Stamp: core.Stamp(max(p.Timestamp, 0)), Here: true,
					IfEpoch: core.Epoch(max(p.CurrentLeaderEpoch, 0))}
				done := func(found core.Found, err error) {
					r.Resume(func() {
						setOffset(result, req.Version, find, found, err)
						lookups.Done()
					})
				}
				lookups.Add(1)
				if kind == core.FindUploadedEnd {
					s.findUploaded(find, p.Timestamp, t.Settings.Tiered, done)
				} else {
					s.find(find, req.IsolationLevel == 1, done)
				}
			}
		}
		lookups.Done()
	})
}

func findKind(timestamp int64, readCommitted bool) (kind core.FindKind, valid bool) {
	switch {
	case timestamp >= 0:
		return core.FindStamp, true
	case timestamp == latestOffset && readCommitted:
		return core.FindStable, true
	case timestamp == latestOffset:
		return core.FindEnd, true
	case timestamp == earliestOffset:
		return core.FindStart, true
	case timestamp == earliestLocalOffset:
		return core.FindLocalStart, true
	case timestamp == latestTieredOffset, timestamp == firstPendingUpload:
		return core.FindUploadedEnd, true
	}
	return core.FindLastest, timestamp == maxTimestamp
}

// find looks for an offset. With readCommitted, it finds no record at or after the last stable offset.
func (s *Service) find(f core.Find, readCommitted bool, done func(core.Found, error)) {
	log := s.Node.Core.Log()
	if !readCommitted || f.Kind != core.FindStamp && f.Kind != core.FindLastest {
		log.Find(f, done)
		return
	}
	log.Find(f, func(found core.Found, err error) {
		if err != nil || found.Offset < 0 {
			done(found, err)
			return
		}
		f.Kind = core.FindStable
		log.Find(f, func(stable core.Found, err error) {
			if err == nil && found.Offset >= stable.Offset {
				found = core.Found{Offset: -1, Stamp: -1}
			}
			done(found, err)
		})
	})
}

// findUploaded looks for the last uploaded offset, or for the first one that is still to be uploaded.
func (s *Service) findUploaded(f core.Find, timestamp int64, tiered bool, done func(core.Found, error)) {
	log := s.Node.Core.Log()
	log.Find(f, func(end core.Found, err error) {
		if timestamp == latestTieredOffset {
			end.Offset--
		} else if err == nil && end.Offset < 0 && tiered {
			f.Kind = core.FindStart
			log.Find(f, done)
			return
		}
		done(end, err)
	})
}

func setOffset(result *kmsg.ListOffsetsResponseTopicPartition, version int16, find core.Find, found core.Found, err error) {
	if result.ErrorCode = errcode.ForLookup(err, find.IfEpoch); err != nil || found.Offset < 0 {
		return
	}
	result.Offset, result.LeaderEpoch = int64(found.Offset), cmp.Or(int32(found.Epoch), -1)
	if find.Kind == core.FindStamp || find.Kind == core.FindLastest {
		result.Timestamp = int64(found.Stamp)
	}
	if version == 0 {
		result.OldStyleOffsets = []int64{result.Offset}
	}
}

// OffsetForLeaderEpoch handles OffsetForLeaderEpoch, which returns where a leader epoch has ended. A consumer sends it after
// a change of leader, to find out whether the log was truncated. The supported versions differ only in their encoding.
func (s *Service) OffsetForLeaderEpoch(r *conn.Request, req *kmsg.OffsetForLeaderEpochRequest) {
	resp, known := conn.ResponseTo[*kmsg.OffsetForLeaderEpochResponse](req), true
	for _, t := range req.Topics {
		topic := kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions,
				kmsg.OffsetForLeaderEpochResponseTopicPartition{Partition: p.Partition, LeaderEpoch: -1, EndOffset: -1})
			known = known && s.Topics.HasPartition(t.Topic, p.Partition)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	r.SyncMetadata(known, func(syncErr error) {
		lookups := r.ReplyAfter(resp)
		for i := range req.Topics {
			t := s.Topics.Get(req.Topics[i].Topic)
			for j, p := range req.Topics[i].Partitions {
				result := &resp.Topics[i].Partitions[j]
				stream, code := t.StreamOrCode(p.Partition, syncErr)
				if result.ErrorCode = code; code != errcode.None {
					continue
				}
				if stream.Role == core.RoleFollowing { // the epochs of two clusters are unrelated, and nothing was truncated
					result.LeaderEpoch, result.EndOffset = p.LeaderEpoch, math.MaxInt64
					continue
				}
				find := core.Find{Stream: stream.ID, Kind: core.FindEpochEnd, Here: true, Epoch: core.Epoch(p.LeaderEpoch),
					IfEpoch: core.Epoch(max(p.CurrentLeaderEpoch, 0))}
				lookups.Add(1)
				s.Node.Core.Log().Find(find, func(found core.Found, err error) {
					r.Resume(func() {
						if result.ErrorCode = errcode.ForLookup(err, find.IfEpoch); err == nil && found.Offset >= 0 {
							result.LeaderEpoch, result.EndOffset = int32(found.Epoch), int64(found.Offset)
						}
						lookups.Done()
					})
				})
			}
		}
		lookups.Done()
	})
}
