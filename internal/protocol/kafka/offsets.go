package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"
	"math"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// The times that ListOffsets takes for places.
const (
	timeLatest        = -1
	timeEarliest      = -2
	timeMax           = -3
	timeEarliestLocal = -4
	timeLatestTiered  = -5
	timePendingUpload = -6
)

// timesSince has the first version of ListOffsets that accepts each of the later additions.
var timesSince = map[int64]int16{timeMax: 7, timeEarliestLocal: 8, timeLatestTiered: 9, timePendingUpload: 11}

func (c *Conn) listOffsets(r *request, q *kmsg.ListOffsetsRequest) {
	a := answerTo[*kmsg.ListOffsetsResponse](q)
	sure := true
	for i := range q.Topics {
		t := kmsg.NewListOffsetsResponseTopic()
		t.Topic = q.Topics[i].Topic
		known := c.f.topics.get(t.Topic)
		for j := range q.Topics[i].Partitions {
			p := kmsg.NewListOffsetsResponseTopicPartition()
			p.Partition, p.Offset, p.Timestamp, p.LeaderEpoch = q.Topics[i].Partitions[j].Partition, -1,
				-1, -1
			t.Partitions = append(t.Partitions, p)
			sure = sure && known.part(p.Partition) != nil
		}
		a.Topics = append(a.Topics, t)
	}
	parts := newCountdown(func() { r.reply(a) })
	c.certain(sure, func(unsure error) {
		for i := range q.Topics {
			known := c.f.topics.get(q.Topics[i].Topic)
			for j := range q.Topics[i].Partitions {
				asked, p := &q.Topics[i].Partitions[j], &a.Topics[i].Partitions[j]
				s, code := c.streamOf(known, asked.Partition, unsure)
				if p.ErrorCode = code; code != errcode.None {
					continue
				}
				find, ok := findAt(asked.Timestamp, q.IsolationLevel == 1)
				if !ok || q.Version < timesSince[asked.Timestamp] {
					p.ErrorCode = errcode.UnsupportedVersion
					continue
				}
				find.Stream, find.Here, find.IfEpoch = s.ID, true, core.Epoch(max(asked.CurrentLeaderEpoch, 0))
				parts.add(1)
				done := func(found core.Found, err error) {
					c.later(func() {
						listed(p, find.Kind, found, err, find.IfEpoch)
						if q.Version == 0 && p.Offset >= 0 { // a list then
							p.OldStyleOffsets = []int64{p.Offset}
						}
						parts.done()
					})
				}
				if find.Kind == core.FindUploadedEnd {
					c.findUploaded(find, asked.Timestamp, known.settings.Tiered, done)
				} else {
					c.find(find, q.IsolationLevel == 1, done)
				}
			}
		}
		parts.done()
	})
}

// find looks for an offset. committed: a record in or behind an open transaction counts as none.
func (c *Conn) find(f core.Find, committed bool, done func(core.Found, error)) {
	log := c.f.core.Log()
	if !committed || f.Kind != core.FindStamp && f.Kind != core.FindLastest {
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
func (c *Conn) findUploaded(f core.Find, time int64, tiered bool, done func(core.Found, error)) {
	log := c.f.core.Log()
	log.Find(f, func(end core.Found, err error) {
		if time == timeLatestTiered {
			end.Offset--
		} else if err == nil && end.Offset < 0 && tiered {
			f.Kind = core.FindStart
			log.Find(f, done)
			return
		}
		done(end, err)
	})
}

// findAt gives what to look for.
func findAt(time int64, stable bool) (core.Find, bool) {
	switch {
	case time >= 0:
		return core.Find{Kind: core.FindStamp, Stamp: core.Stamp(time)}, true
	case time == timeLatest && stable:
		return core.Find{Kind: core.FindStable}, true
	case time == timeLatest:
		return core.Find{Kind: core.FindEnd}, true
	case time == timeEarliest:
		return core.Find{Kind: core.FindStart}, true
	case time == timeEarliestLocal:
		return core.Find{Kind: core.FindLocalStart}, true
	case time == timeLatestTiered, time == timePendingUpload:
		return core.Find{Kind: core.FindUploadedEnd}, true
	case time == timeMax:
		return core.Find{Kind: core.FindLastest}, true
	}
	return core.Find{}, false
}

func listed(p *kmsg.ListOffsetsResponseTopicPartition, k core.FindKind, f core.Found, err error,
	asked core.Epoch) {
	if p.ErrorCode = lookupCode(err, asked); err != nil || f.Offset < 0 {
		return
	}
	p.Offset, p.LeaderEpoch = int64(f.Offset), int32(f.Epoch)
	if f.Epoch == 0 {
		p.LeaderEpoch = -1
	}
	if k == core.FindStamp || k == core.FindLastest {
		p.Timestamp = int64(f.Stamp)
	}
}

func (c *Conn) offsetForLeaderEpoch(r *request, q *kmsg.OffsetForLeaderEpochRequest) {
	a := answerTo[*kmsg.OffsetForLeaderEpochResponse](q)
	sure := true
	for i := range q.Topics {
		t := kmsg.NewOffsetForLeaderEpochResponseTopic()
		t.Topic = q.Topics[i].Topic
		known := c.f.topics.get(t.Topic)
		for j := range q.Topics[i].Partitions {
			p := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			p.Partition, p.LeaderEpoch, p.EndOffset = q.Topics[i].Partitions[j].Partition, -1, -1
			t.Partitions = append(t.Partitions, p)
			sure = sure && known.part(p.Partition) != nil
		}
		a.Topics = append(a.Topics, t)
	}
	parts := newCountdown(func() { r.reply(a) })
	c.certain(sure, func(unsure error) {
		for i := range q.Topics {
			known := c.f.topics.get(q.Topics[i].Topic)
			for j := range q.Topics[i].Partitions {
				asked, p := &q.Topics[i].Partitions[j], &a.Topics[i].Partitions[j]
				s, code := c.streamOf(known, asked.Partition, unsure)
				if p.ErrorCode = code; code != errcode.None {
					continue
				}
				if s.Role == core.RoleFollowing { // the epochs of two clusters are unrelated, and nothing was truncated
					p.LeaderEpoch, p.EndOffset = asked.LeaderEpoch, math.MaxInt64
					continue
				}
				parts.add(1)
				c.f.core.Log().Find(core.Find{Stream: s.ID, Kind: core.FindEpochEnd, Here: true,
					Epoch: core.Epoch(asked.LeaderEpoch), IfEpoch: core.Epoch(max(asked.CurrentLeaderEpoch, 0))},
					func(found core.Found, err error) {
						c.later(func() {
							p.ErrorCode = lookupCode(err, core.Epoch(max(asked.CurrentLeaderEpoch, 0)))
							if err == nil && found.Offset >= 0 {
								p.LeaderEpoch, p.EndOffset = int32(found.Epoch), int64(found.Offset)
							}
							parts.done()
						})
					})
			}
		}
		parts.done()
	})
}
