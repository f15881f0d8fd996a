package kafka

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/group/assign"
	"trine/internal/protocol/kafka/sharegroup/store"
)

func (c *Conn) shareHeartbeat(r *request, q *kmsg.ShareGroupHeartbeatRequest) {
	a := answerTo[*kmsg.ShareGroupHeartbeatResponse](q)
	switch {
	case !validMember(&q.MemberID):
		a.ErrorCode, a.ErrorMessage = errcode.InvalidRequest, kmsg.StringPtr("Invalid member id in the request.")
	case q.GroupID == "":
		a.ErrorCode, a.ErrorMessage = errcode.InvalidRequest, kmsg.StringPtr("GroupId can't be empty.")
	default:
		c.relay(r, q.GroupID, q)
		return
	}
	r.reply(a)
}

func (c *Conn) describeShareGroups(r *request, q *kmsg.ShareGroupDescribeRequest) {
	a := answerTo[*kmsg.ShareGroupDescribeResponse](q)
	a.Groups = make([]kmsg.ShareGroupDescribeResponseGroup, len(q.GroupIDs))
	c.each(r, len(q.GroupIDs), func(i int) (string, kmsg.Request) {
		one := *q
		one.GroupIDs = q.GroupIDs[i : i+1]
		return q.GroupIDs[i], &one
	}, func(i int, part kmsg.Response) {
		a.Groups[i] = part.(*kmsg.ShareGroupDescribeResponse).Groups[0]
		if q.IncludeAuthorizedOperations {
			a.Groups[i].AuthorizedOperations = groupOperations
		}
	}, func() { r.reply(a) })
}

func (c *Conn) alterShareOffsets(r *request, q *kmsg.AlterShareGroupOffsetsRequest) {
	c.certain(false, func(error) { c.relay(r, q.GroupID, q) })
}

func (c *Conn) deleteShareOffsets(r *request, q *kmsg.DeleteShareGroupOffsetsRequest) {
	c.certain(false, func(error) { c.relay(r, q.GroupID, q) })
}

// describeShareOffsets tells from where on groups read partitions, and how many records are left.
func (c *Conn) describeShareOffsets(r *request, q *kmsg.DescribeShareGroupOffsetsRequest) {
	a := answerTo[*kmsg.DescribeShareGroupOffsetsResponse](q)
	a.Groups = make([]kmsg.DescribeShareGroupOffsetsResponseGroup, len(q.Groups))
	parts := newCountdown(func() { r.reply(a) })
	parts.add(len(q.Groups))
	for i := range q.Groups {
		g, o := &q.Groups[i], &a.Groups[i]
		*o = kmsg.NewDescribeShareGroupOffsetsResponseGroup()
		o.GroupID = g.GroupID
		co, code := c.f.coordinator(g.GroupID)
		if code != errcode.None {
			o.ErrorCode = code
			parts.done()
			continue
		}
		var wanted []shareOffset
		for _, t := range g.Topics {
			topic := c.f.topics.get(t.Topic)
			for _, p := range t.Partitions {
				wanted = append(wanted, shareOffset{name: t.Topic, topic: topic, partition: p})
			}
		}
		answer := func(found []shareOffset) { c.later(func() { o.Topics = shownOffsets(found); parts.done() }) }
		if g.Topics != nil { // nothing may be answered while the connection's lock is held
			c.f.cfg.Later(0, func() { c.f.shareOffsets(g.GroupID, wanted, answer) })
			continue
		}
		c.f.readsOf(co, g.GroupID, func(found []shareOffset, code int16) {
			if code != errcode.None {
				c.later(func() { o.ErrorCode = code; parts.done() })
				return
			}
			answer(found)
		})
	}
	parts.done()
}

// readsOf finds how far a group is in all that it reads; done is called under no lock.
func (f *Front) readsOf(co *host.Leader, name string, done func([]shareOffset, int16)) {
	co.Ask(statemachine.Event{Key: name, What: group.ReadBy(name), Early: true}, func(said any) {
		reads, known := said.(assign.Set)
		if !known {
			done(nil, coordinatorCode(kmsg.DescribeShareGroupOffsets, said.(error)))
			return
		}
		var wanted []shareOffset
		for _, t := range reads {
			if topic := f.topics.getID(t.Topic); topic != nil {
				for _, p := range t.Partitions {
					wanted = append(wanted, shareOffset{name: topic.name, topic: topic, partition: p})
				}
			}
		}
		f.shareOffsets(name, wanted, func(found []shareOffset) { done(found, errcode.None) })
	})
}

// shareOffset is how far a share group is in a partition.
type shareOffset struct {
	name      string
	topic     *topic // nil: there is none
	partition int32

	code     int16
	start    core.Offset // -1: it has not begun
	complete int64       // records above start that are settled, too
	epoch    core.Epoch
	lag      int64 // -1: nobody knows
}

// shareOffsets finds how far a group is; done gets what was asked for, in its order, under no lock.
func (f *Front) shareOffsets(name string, wanted []shareOffset, done func([]shareOffset)) {
	var mu sync.Mutex
	open := len(wanted) + 1
	end := func(set func()) {
		mu.Lock()
		set()
		open--
		last := open == 0
		mu.Unlock()
		if last {
			done(wanted)
		}
	}
	for i := range wanted {
		w := &wanted[i]
		w.start, w.lag = -1, -1
		if w.topic == nil {
			end(func() {})
			continue
		}
		q := &store.Question{Op: store.Read, Key: store.Key{Group: name, Topic: w.topic.id, Partition: w.partition}}
		f.askStoreAgain(q, func(a store.Answer) {
			stream := w.topic.part(w.partition)
			if a.Fault != store.OK || stream == nil || a.Start == store.NoStart || a.Complete < 0 {
				end(func() {
					if a.Fault == store.OK {
						w.start, w.epoch = a.Start, max(a.Leader, 0)
					} else if a.Fault == store.Elsewhere {
						w.code = errcode.CoordinatorNotAvailable
					}
				})
				return
			}
			s := stream.stream.Load()
			if s == nil {
				end(func() { w.code = errcode.NotLeaderForPartition })
				return
			}
			f.core.Log().Find(core.Find{Stream: s.ID, Kind: core.FindEnd}, func(at core.Found, err error) {
				end(func() {
					w.start, w.epoch, w.complete = a.Start, max(a.Leader, 0), a.Complete
					if w.code = partitionCode(err); err == nil {
						w.lag = max(0, int64(at.Offset-a.Start)-a.Complete)
					}
				})
			})
		})
	}
	end(func() {})
}

func shownOffsets(found []shareOffset) []kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
	out := []kmsg.DescribeShareGroupOffsetsResponseGroupTopic{}
	for _, w := range found {
		i := slices.IndexFunc(out, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool { return t.Topic == w.name })
		if i < 0 {
			i = len(out)
			t := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopic()
			if t.Topic = w.name; w.topic != nil {
				t.TopicID = w.topic.id
			}
			out = append(out, t)
		}
		p := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopicPartition()
		p.Partition, p.StartOffset, p.LeaderEpoch, p.Lag, p.ErrorCode = w.partition, int64(w.start), int32(w.epoch), w.lag, w.code
		out[i].Partitions = append(out[i].Partitions, p)
	}
	return out
}

// askStoreAgain asks until somebody answers, for as long as an operator may wait.
func (f *Front) askStoreAgain(q *store.Question, done func(store.Answer)) {
	f.askStoreUntil(q, f.cfg.Now().Mono+storePatience, done)
}

const (
	storePatience = 10 * core.Second
	storeRetry    = 50 * core.Millisecond
)

func (f *Front) askStoreUntil(q *store.Question, end core.Time, done func(store.Answer)) {
	f.askStore(q, func(a store.Answer) {
		now := f.cfg.Now().Mono
		if a.Fault != store.Elsewhere || now >= end {
			done(a)
			return
		}
		f.cfg.Later(now+storeRetry, func() { f.askStoreUntil(q, end, done) })
	})
}

// shareStates has states made, set or deleted for a group; done gets Kafka's codes.
func (f *Front) shareStates(q group.States, done func([]int16)) {
	var mu sync.Mutex
	codes, open := make([]int16, len(q.Parts)), len(q.Parts)
	for i, p := range q.Parts {
		if p.Start == store.NoStart && addedPartition(p.Partition, q.Reads.Of(p.Topic), f.topics.getID(p.Topic).stream) {
			p.Start = 0
		}
		f.shareState(&q, p, func(fault store.Fault) {
			mu.Lock()
			switch fault {
			case store.OK:
			case store.Elsewhere:
				codes[i] = errcode.CoordinatorNotAvailable
			default:
				codes[i] = errcode.UnknownServerError
			}
			open--
			last := open == 0
			mu.Unlock()
			if last {
				done(codes)
			}
		})
	}
}

// addedPartition reports whether a partition was added to its topic after those that a share group reads. The group
// reads it from its beginning: with "latest", it would skip what is written before its first fetch (KAFKA-20742).
func addedPartition(partition int32, read []int32, stream func(int32) *core.Stream) bool {
	if len(read) == 0 || slices.Contains(read, partition) {
		return false
	}
	added, last := stream(partition), stream(read[len(read)-1])
	return added != nil && last != nil && added.Created > last.Created
}

// shareState does so for one partition. What changes a state that there is names the version that was read, so that a
// question which comes late changes no later one.
func (f *Front) shareState(q *group.States, p group.StatePart, done func(store.Fault)) {
	ask := &store.Question{Op: store.Begin, Key: store.Key{Group: q.Group, Topic: p.Topic, Partition: p.Partition},
		State: store.State{Epoch: q.Epoch, Start: p.Start, Leader: f.topics.getID(p.Topic).stream(p.Partition).History().Epoch}}
	if !q.Delete && p.Start == store.NoStart {
		f.askStoreAgain(ask, func(a store.Answer) { done(a.Fault) })
		return
	}
	if q.Delete {
		ask.Op = store.Delete
	}
	f.askStoreAgain(&store.Question{Op: store.Read, Key: ask.Key}, func(has store.Answer) {
		switch {
		case has.Fault == store.Missing && q.Delete:
			done(store.OK)
			return
		case has.Fault == store.OK:
			ask.Version, ask.Created = has.Version, has.Created
		case has.Fault != store.Missing:
			done(has.Fault)
			return
		}
		f.askStoreAgain(ask, func(a store.Answer) {
			if a.Fault == store.StaleState { // a leader wrote meanwhile, or the first answer was lost
				f.cfg.Later(f.cfg.Now().Mono+storeRetry, func() { f.shareState(q, p, done) })
				return
			}
			done(a.Fault)
		})
	})
}
