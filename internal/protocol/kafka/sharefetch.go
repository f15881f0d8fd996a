package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sharegroup"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/service/auth"
)

// shared is the answer to a ShareFetch, and to a ShareAcknowledge, which has no records.
type shareAnswer struct {
	r       *request
	fetches bool // ShareFetch
	code    int16
	message string
	lockMs  int32
	parts   []sharedPart // of one topic side by side

	throttled
}

// sharedPart is what became of one partition.
type sharedPart struct {
	sharegroup.Got
	ack    int16 // what became of its acknowledgements
	leader core.NodeID
	epoch  core.Epoch
}

// shareAcks are the acknowledgements of one partition in a request.
type shareAcks struct {
	sharegroup.Place
	batches []inflight.Acknowledgement
}

// memberIDMax is the longest name that a member may give itself.
const memberIDMax = 36

func validMember(id *string) bool { return id != nil && *id != "" && len(*id) <= memberIDMax }

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// fail answers a whole request with one code.
func (a *shareAnswer) fail(code int16, message string) {
	a.code, a.message, a.lockMs, a.parts = code, message, 0, nil
	a.r.failed = true
	a.r.reply(a)
}

func (c *Conn) shareFetch(r *request, q *kmsg.ShareFetchRequest) {
	a := &shareAnswer{r: r, fetches: true}
	id := text(q.MemberID)
	name := text(q.GroupID)
	if !c.sharing(a, name, q.MemberID) {
		return
	}
	if q.IsRenewAck && (q.MaxBytes != 0 || q.MinBytes != 0 || q.MaxRecords != 0 || q.MaxWaitMillis != 0) {
		a.fail(errcode.InvalidRequest, "MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0 when IsRenewAck is set.")
		return
	}
	var places, forget []sharegroup.Place
	var acks []shareAcks
	for _, t := range q.Topics {
		for _, p := range t.Partitions {
			place := sharegroup.Place{Topic: t.TopicID, Index: p.Partition}
			places = append(places, place)
			if len(p.AcknowledgementBatches) > 0 {
				x := shareAcks{Place: place}
				for _, b := range p.AcknowledgementBatches {
					x.batches = append(x.batches, inflight.Acknowledgement{First: core.Offset(b.FirstOffset),
						Last: core.Offset(b.LastOffset), Types: b.AcknowledgeTypes})
				}
				acks = append(acks, x)
			}
		}
	}
	for _, t := range q.ForgottenTopicsData {
		for _, p := range t.Partitions {
			forget = append(forget, sharegroup.Place{Topic: t.TopicID, Index: p})
		}
	}
	var code int16
	switch {
	case q.ShareSessionEpoch == 0 && len(acks) > 0:
		code = errcode.InvalidRequest
	case q.ShareSessionEpoch == 0:
		code = c.f.shares.Begin(name, id, c, places)
		c.shares = true
	case q.ShareSessionEpoch < 0:
		code, places = c.f.shares.Step(name, id, q.ShareSessionEpoch), nil
	default:
		places, code = c.f.shares.Next(name, id, q.ShareSessionEpoch, places, forget)
	}
	switch code {
	case errcode.None:
	case errcode.ShareSessionLimitReached: // who is refused shall not ask again at once
		c.f.cfg.Later(c.w.Now().Mono+core.Time(max(q.MaxWaitMillis, 0))*core.Millisecond, func() {
			c.later(func() { a.fail(code, "") })
		})
		return
	default:
		a.fail(code, "")
		return
	}
	if q.IsRenewAck {
		places = nil
	}
	c.certain(c.knows(places, acks), func(error) { c.shareWork(a, q, places, acks) })
}

// sharing refuses who cannot share; false: he was.
func (c *Conn) sharing(a *shareAnswer, group string, member *string) bool {
	if !validMember(member) {
		a.fail(errcode.InvalidRequest, "Invalid member id in the request.")
		return false
	}
	a.lockMs = c.f.shares.LockMs(group)
	return true
}

// knows reports whether this node knows all partitions of a request.
func (c *Conn) knows(places []sharegroup.Place, acks []shareAcks) bool {
	missing := func(p sharegroup.Place) bool { return c.f.topics.getID(p.Topic).part(p.Index) == nil }
	return !slices.ContainsFunc(places, missing) &&
		!slices.ContainsFunc(acks, func(x shareAcks) bool { return missing(x.Place) })
}

// shareWork carries out what a ShareFetch asks for: acknowledgements and a fetch, side by side.
func (c *Conn) shareWork(a *shareAnswer, q *kmsg.ShareFetchRequest, places []sharegroup.Place, acks []shareAcks) {
	name, id, open := text(q.GroupID), text(q.MemberID), 2
	var acked map[sharegroup.Place]int16
	end := func() {
		if open--; open > 0 {
			return
		}
		if q.ShareSessionEpoch > 0 {
			a.parts = slices.DeleteFunc(a.parts, func(p sharedPart) bool {
				return !c.f.shares.Tells(name, id, p.Place, p.Code != errcode.None) && len(p.Acquired) == 0
			})
		}
		a.join(acked)
		if q.ShareSessionEpoch < 0 {
			c.f.shares.End(name, id)
		}
		a.r.reply(a)
	}
	c.shareAcknowledged(name, id, acks, q.IsRenewAck, func(codes map[sharegroup.Place]int16) {
		acked = codes
		end()
	})
	f := &sharegroup.Fetch{Group: name, Member: id, Records: int(q.MaxRecords), Exact: q.ShareAcquireMode == 1,
		Split: int(q.BatchSize), BytesMin: int(q.MinBytes), BytesMax: c.fetchLimit(q.MinBytes, q.MaxBytes),
		Wait: core.Time(max(q.MaxWaitMillis, 0)) * core.Millisecond, Convert: c.convertShared,
		Discard: func() { c.later(c.response.Release) }}
	for _, p := range places {
		part, s, code := c.sharePart(p)
		if code != errcode.None {
			a.parts = append(a.parts, c.sharedOf(sharegroup.Got{Place: p, Code: code}, part))
			f.Wait = 0
			continue
		}
		f.From = append(f.From, sharegroup.Target{Place: p, Stream: s})
	}
	if len(f.From) == 0 {
		end()
		return
	}
	c.f.shares.Fetch(f, func(gs []sharegroup.Got) {
		c.later(func() {
			a.took(places, gs, c)
			c.keepResponse(a.recordBytes()) // the acknowledgments may take longer
			end()
		})
	})
}

// sharePart finds a partition that a member may read and this node leads.
func (c *Conn) sharePart(p sharegroup.Place) (*partition, *core.Stream, int16) {
	t := c.f.topics.getID(p.Topic)
	part := t.part(p.Index)
	switch {
	case t == nil:
		return nil, nil, errcode.UnknownTopicID
	case c.denies(auth.Read, "", t):
		return nil, nil, errcode.TopicAuthorizationFailed
	case part == nil:
		return nil, nil, errcode.UnknownTopicOrPartition
	}
	s := part.stream.Load()
	if s == nil || s.Leader != c.f.self() {
		return part, nil, errcode.NotLeaderForPartition
	}
	return part, s, errcode.None
}

// sharedOf adds who leads a partition that this node does not lead.
func (c *Conn) sharedOf(g sharegroup.Got, p *partition) sharedPart {
	out := sharedPart{Got: g}
	if g.Code == errcode.NotLeaderForPartition && p != nil {
		out.leader, out.epoch = c.f.leaderOf(nil, p.stream.Load())
	}
	return out
}

// took takes in what a fetch got, in the order in which the partitions were asked for.
func (a *shareAnswer) took(places []sharegroup.Place, gs []sharegroup.Got, c *Conn) {
	for _, p := range places {
		i := slices.IndexFunc(gs, func(g sharegroup.Got) bool { return g.Place == p })
		if i < 0 {
			if !slices.ContainsFunc(a.parts, func(x sharedPart) bool { return x.Place == p }) {
				a.parts = append(a.parts, sharedPart{Got: sharegroup.Got{Place: p}})
			}
			continue
		}
		part := c.f.topics.getID(p.Topic).part(p.Index)
		a.parts = append(a.parts, c.sharedOf(gs[i], part))
		if part != nil && len(gs[i].Acquired) > 0 {
			if s := part.stream.Load(); s != nil {
				c.f.countOut(s.ID, gs[i].Acquired[0].First, gs[i].Lent, gs[i].Batches)
			}
		}
	}
}

// join puts in what became of acknowledgements, and sorts by topics.
func (a *shareAnswer) join(acked map[sharegroup.Place]int16) {
	for i := range a.parts {
		if code, ok := acked[a.parts[i].Place]; ok {
			a.parts[i].ack = code
			delete(acked, a.parts[i].Place)
		}
	}
	for p, code := range acked {
		a.parts = append(a.parts, sharedPart{Got: sharegroup.Got{Place: p}, ack: code})
	}
	order := map[[16]byte]int{}
	for i := range a.parts {
		if _, ok := order[a.parts[i].Topic]; !ok {
			order[a.parts[i].Topic] = i
		}
	}
	slices.SortStableFunc(a.parts, func(x, y sharedPart) int { return order[x.Topic] - order[y.Topic] })
}
