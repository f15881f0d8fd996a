package shares

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/fetch"
	"trine/internal/protocol/kafka/sharegroup"
)

// ShareFetch handles ShareFetch, which applies a member's acknowledgments, and acquires more records for it. It waits if
// there are none. The client needs Read on each topic.
//
// The session epoch 0 opens a session, -1 closes it, and any other must be the next one. Version 2 can renew acquisitions
// instead of fetching, and can make MaxRecords a strict limit instead of rounding it up to whole batches.
func (s *Service) ShareFetch(r *conn.Request, req *kmsg.ShareFetchRequest) {
	x := s.newExchange(r, req.GroupID, req.MemberID, req.ShareSessionEpoch)
	if x == nil {
		return
	}
	if req.IsRenewAck && (req.MaxBytes != 0 || req.MinBytes != 0 || req.MaxRecords != 0 || req.MaxWaitMillis != 0) {
		x.fail(errcode.InvalidRequest, "MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0 when IsRenewAck is set.")
		return
	}
	added, forgotten, acks := decodeFetch(req)
	partitions, code := x.updateSession(added, forgotten, len(acks) > 0)
	if code == errcode.ShareSessionLimitReached { // the delay keeps the client from asking again at once
		r.ResumeAfter(maxWait(req), func() { x.fail(code, "") })
		return
	}
	if code != errcode.None {
		x.fail(code, "")
		return
	}
	if req.IsRenewAck {
		partitions = nil
	}
	r.SyncMetadata(s.knowsAll(partitions, acks), func(error) {
		var ackCodes map[sharegroup.Place]int16
		pending := conn.NewCountdown(func() {
			x.omitUnchanged()
			x.addAckCodes(ackCodes)
			x.reply()
		})
		pending.Add(1)
		x.acknowledge(acks, req.IsRenewAck, func(codes map[sharegroup.Place]int16) {
			ackCodes = codes
			pending.Done()
		})
		x.acquire(req, partitions, pending.Done)
	})
}

func maxWait(req *kmsg.ShareFetchRequest) core.Time {
	return core.Time(max(req.MaxWaitMillis, 0)) * core.Millisecond
}

// decodeFetch returns the partitions that a request adds to its session or removes from it, and its acknowledgments.
func decodeFetch(req *kmsg.ShareFetchRequest) (added, forgotten []sharegroup.Place, acks []partitionAcks) {
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			a := partitionAcks{Place: sharegroup.Place{Topic: t.TopicID, Index: p.Partition}}
			added = append(added, a.Place)
			for _, b := range p.AcknowledgementBatches {
				a.add(b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
			}
			if len(a.batches) > 0 {
				acks = append(acks, a)
			}
		}
	}
	for _, t := range req.ForgottenTopicsData {
		for _, index := range t.Partitions {
			forgotten = append(forgotten, sharegroup.Place{Topic: t.TopicID, Index: index})
		}
	}
	return added, forgotten, acks
}

// updateSession opens or advances the member's session, and returns the partitions to fetch from.
func (x *exchange) updateSession(added, forgotten []sharegroup.Place, hasAcks bool) ([]sharegroup.Place, int16) {
	leader := x.service.leader
	switch {
	case x.epoch > 0:
		return leader.Next(x.group, x.member, x.epoch, added, forgotten)
	case x.epoch < 0:
		return nil, leader.Step(x.group, x.member, x.epoch)
	case hasAcks: // a new session has acquired nothing
		return nil, errcode.InvalidRequest
	}
	client := x.Client()
	client.OnClose(func(byBroker bool) {
		if byBroker { // the member is not at fault, so this delivery does not count toward the limit
			leader.Exempt(client)
		}
		leader.Closed(client)
	})
	return added, leader.Begin(x.group, x.member, client, added)
}

// acquire adds a result for each partition to the response, and then calls done with the connection's lock held.
func (x *exchange) acquire(req *kmsg.ShareFetchRequest, partitions []sharegroup.Place, done func()) {
	r, node := x.Request, x.service.Node
	f := &sharegroup.Fetch{Group: x.group, Member: x.member, Records: int(req.MaxRecords), Exact: req.ShareAcquireMode == 1,
		Split: int(req.BatchSize), BytesMin: int(req.MinBytes), BytesMax: fetch.Limit(r.Client(), req.MinBytes, req.MaxBytes),
		Wait: maxWait(req),
		Convert: func(read *core.Read, results []core.ReadAnswer) (bool, func()) {
			return fetch.PrepareConversion(node, r, read, results)
		},
		Discard: func() { r.Resume(r.Reservation().Release) }}
	for _, p := range partitions {
		stream, code := x.readableStream(p)
		if code != errcode.None {
			x.addResult(sharegroup.Got{Place: p, Code: code})
			f.Wait = 0 // the client must learn of the error
			continue
		}
		f.From = append(f.From, sharegroup.Target{Place: p, Stream: stream})
	}
	if len(f.From) == 0 {
		done()
		return
	}
	x.service.leader.Fetch(f, func(acquired []sharegroup.Got) {
		r.Resume(func() {
			x.addAcquired(partitions, acquired)
			fetch.Retain(r, x.RecordBytes()) // the acknowledgments may take longer
			done()
		})
	})
}

// addAcquired adds the results of a fetch, in the order of the session's partitions.
func (x *exchange) addAcquired(partitions []sharegroup.Place, acquired []sharegroup.Got) {
	for _, p := range partitions {
		i := slices.IndexFunc(acquired, func(got sharegroup.Got) bool { return got.Place == p })
		if i < 0 {
			if !slices.ContainsFunc(x.results, func(r result) bool { return r.Place == p }) {
				x.addResult(sharegroup.Got{Place: p})
			}
			continue
		}
		got := &acquired[i]
		x.addResult(*got)
		if stream := x.service.stream(p); stream != nil && len(got.Acquired) > 0 {
			fetch.CountDelivered(x.service.Node, stream.ID, got.Acquired[0].First, got.Lent, got.Batches)
		}
	}
}

// omitUnchanged removes the partitions about which the member of an open session has nothing to learn.
func (x *exchange) omitUnchanged() {
	if x.epoch > 0 {
		x.results = slices.DeleteFunc(x.results, func(r result) bool {
			return !x.service.leader.Tells(x.group, x.member, r.Place, r.Code != errcode.None) && len(r.Acquired) == 0
		})
	}
}

// addAckCodes adds the results of the request's acknowledgments to the response.
func (x *exchange) addAckCodes(codes map[sharegroup.Place]int16) {
	for i := range x.results {
		r := &x.results[i]
		r.ackCode = codes[r.Place]
		delete(codes, r.Place)
	}
	for p, code := range codes {
		x.results = append(x.results, result{Got: sharegroup.Got{Place: p}, ackCode: code})
	}
}
