package admin

import (
	"fmt"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/tier"
)

// ends is where a queue begins and ends, and when its last message was stored.
type ends struct {
	queue      *topology.Queue
	start, end core.Offset
	gap        core.OffsetGap
	last       core.Stamp
	at         core.Offset // where a time is, if that was asked,
	first      core.Stamp  // and when the message there was stored
	err        error
}

// Special values of survey's stamp.
const (
	noTime = -1
	// oldestEstimate is like 0, but estimates the time of a message in tiered storage instead of downloading it.
	oldestEstimate = -2
)

// survey asks for the ends of queues, and for a time's place unless stamp is noTime, and calls done once, from
// any goroutine. all: what does not answer at once is waited for, see gather.
func (s *Service) survey(qs []*topology.Queue, stamp core.Stamp, all bool, done func([]ends)) {
	es := make([]ends, len(qs))
	kinds := []core.FindKind{core.FindStart, core.FindEnd, core.FindLastest}
	if stamp != noTime {
		kinds = append(kinds, core.FindStamp)
	}
	var sts []*core.Stream
	for i, q := range qs {
		es[i].queue = q
		for range kinds {
			sts = append(sts, q.Stream.Load())
		}
	}
	ask := func(i int, answer func(take func())) {
		e, kind := &es[i/len(kinds)], kinds[i%len(kinds)]
		if !all && kind != core.FindStart && kind != core.FindEnd && s.o.Available.SlavesOnly(sts[i]) {
			answer(func() { e.at = -1 }) // slaves tell where a queue begins and ends, and no times
			return
		}
		locate := s.o.Store.Find
		if kind == core.FindLastest || kind == core.FindStamp && stamp == oldestEstimate {
			locate = s.estimateStamp
		}
		locate(sts[i], core.Find{Kind: kind, Stamp: max(stamp, 0)}, func(found core.Found, err error) {
			answer(func() {
				switch {
				case err != nil:
					e.err = err
				case kind == core.FindStart:
					e.start = found.Offset
				case kind == core.FindEnd:
					e.end, e.gap = found.Offset, found.Gap
				case kind == core.FindLastest:
					e.last = max(found.Stamp, 0)
				default:
					e.at, e.first = found.Offset, found.Stamp
				}
			})
		})
	}
	s.gather(sts, all, ask, func(i int) { es[i/len(kinds)].err = errSilent }, func() { done(es) })
}

// estimateStamp is like store.Store.Find for callers that need only a timestamp. For messages in tiered storage, it returns
// the highest timestamp of their object.
func (s *Service) estimateStamp(st *core.Stream, find core.Find, done func(core.Found, error)) {
	find.Stream = st.ID
	tier.Local(s.core.Log()).Find(find, func(found core.Found, err error) {
		if remote := found.Remote; remote != nil && find.Kind == core.FindStamp {
			found.Stamp = remote.Objects[0].MaxStamp
		} else if remote != nil {
			for _, o := range remote.Objects {
				found.Stamp = max(found.Stamp, o.MaxStamp)
			}
		}
		done(found, err)
	})
}

// asked gives the queues of the topic that the present request names; nil where there are
// none, which was answered or will be.
func (s *Service) asked(c *remoting.Conn, group string) []*topology.Queue {
	topic := c.Cmd.Str("topic")
	qs := s.queues(topic, brokerName(c, group))
	if qs == nil && !c.AfterSync() {
		c.Fail(wire.TopicNotExist, "topic["+topic+"] not exist")
	}
	return qs
}

// replyTable answers with a table by queues, which is JSON for fastjson alone: its
// keys are objects.
func replyTable(c *remoting.Conn, a remoting.Ask, es []ends, value func(b []byte, e *ends) []byte) {
	c.Locked(func(core.Now) { c.ReplyTo(a, offsetTable(es, value)) })
}

// offsetTable encodes a table with a value for each queue that has no error.
func offsetTable(es []ends, value func(b []byte, e *ends) []byte) []byte {
	body := []byte(`{"offsetTable":{`)
	n := 0
	for i := range es {
		e := &es[i]
		if e.err != nil {
			continue
		}
		if n++; n > 1 {
			body = append(body, ',')
		}
		body = wire.AppendQueue(body, e.queue.Group, e.queue.ID, e.queue.Topic)
		body = value(append(body, ':'), e)
	}
	return append(body, '}', '}')
}

func appendField(b []byte, name string, v int64) []byte {
	b = append(wire.AppendString(b, name), ':')
	return strconv.AppendInt(b, v, 10)
}

// topicStats responds with the offsets of a topic's queues on a broker.
func (s *Service) topicStats(c *remoting.Conn, group string, _ core.Now) {
	if topic := c.Cmd.Str("topic"); topic == topology.TemplateTopic && !s.o.NoAuto && s.queues(topic, group) == nil {
		s.template(c, brokerName(c, group))
		return
	}
	qs := s.asked(c, group)
	if qs == nil {
		return
	}
	a := c.Ask()
	s.survey(qs, noTime, false, func(es []ends) {
		replyTable(c, a, es, appendEnds)
	})
}

func appendEnds(b []byte, e *ends) []byte {
	b = appendField(append(b, '{'), "lastUpdateTimestamp", int64(e.last))
	b = appendField(append(b, ','), "maxOffset", int64(e.end))
	b = appendField(append(b, ','), "minOffset", int64(e.start))
	return append(b, '}')
}

// template answers for the topic of which others are made: it has queues for clients, never messages.
func (s *Service) template(c *remoting.Conn, group string) {
	var es []ends
	for id := range topology.QueuesTemplate {
		es = append(es, ends{queue: &topology.Queue{Topic: topology.TemplateTopic, Group: group, ID: id}})
	}
	a := c.Ask()
	s.core.Cluster().Sync(func(error) { replyTable(c, a, es, appendEnds) })
}

// resetOffsets resets a group's offsets in a topic's queues on one broker, and notifies its members.
func (s *Service) resetOffsets(c *remoting.Conn, broker string, _ core.Now) {
	topic, group, a := c.Cmd.Str("topic"), c.Cmd.Str("group"), c.Ask()
	stamp, force := core.Stamp(c.Cmd.Int("timestamp", 0)), c.Cmd.Bool("isForce")
	only, to := c.Cmd.Int("queueId", -1), c.Cmd.Int("offset", -1)
	qs := s.asked(c, broker)
	if qs == nil {
		return
	}
	if only >= int64(len(qs)) {
		c.Fail(wire.SystemError, fmt.Sprintf("invalid queueId %d: topic %s has %d queues", only, topic, len(qs)))
		return
	}
	if only >= 0 {
		qs = qs[only : only+1]
	}
	if stamp < 0 || to >= 0 && only >= 0 {
		stamp = noTime
	}
	force = force || to >= 0 && only >= 0 // mqadmin omits isForce when it specifies the offset of one queue
	s.o.Offsets.Sync(func(error) {
		if !s.exists(group) {
			c.Locked(func(core.Now) { c.FailTo(a, wire.GroupNotExist, "Group "+group+" does not exist") })
			return
		}
		s.survey(qs, stamp, true, func(es []ends) {
			var ps []offsets.Place
			es = slices.DeleteFunc(es, func(e ends) bool { return e.err != nil }) // they stay where they are
			for i := range es {
				e := &es[i]
				switch {
				case to >= 0 && only >= 0:
					e.at = min(max(core.Offset(to), e.start), e.end)
				case stamp < 0 || e.at < 0:
					e.at = e.end
				}
				if old, known := s.o.Offsets.Committed(group, e.queue); known && !force && old < e.at {
					e.at = old
				}
				ps = append(ps, offsets.Place{Queue: e.queue, At: e.at})
			}
			if len(ps) == 0 {
				c.Locked(func(core.Now) { c.FailTo(a, wire.SystemError, "all queues of topic "+topic+" are unreachable") })
				return
			}
			s.seek(group, ps, true, func(err error) {
				if err != nil {
					c.Finish(a, err)
					return
				}
				s.tellReset(topic, group, es, false)
				replyTable(c, a, es, appendOffset)
			})
		})
	})
}

// seek moves a group's pop consumers, and then begins a new generation of its offsets. In that order, a node that knows
// the generation can find the pop consumers' new position. After a reset, the group's commits are ignored until it pulls.
func (s *Service) seek(group string, to []offsets.Place, reset bool, done func(error)) {
	byQueue := map[*topology.Queue]core.Offset{}
	for _, p := range to {
		byQueue[p.Queue] = p.At
	}
	s.o.Pop.Seek(group, byQueue, onSuccess(func() { s.o.Offsets.Reset(group, to, reset, done) }, done))
}

// tellReset sends code 220 to the members of a group that are connected here. Each member gets the form that its
// client parses, regardless of mqadmin's option --cplus, so a group can mix clients.
//
// If everyNode is set, all nodes perform the same reset. A C++ client then gets it from only one of them, because
// each reset blocks one of its network threads, and it deadlocks if none is left.
func (s *Service) tellReset(topic, group string, es []ends, everyNode bool) {
	table, list := offsetTable(es, appendOffset), resetList(topic, es)
	s.o.Members.EachConsumer(group, func(client string, m *remoting.Conn) {
		body := table
		if m.Language == wire.LanguageCPP {
			if everyNode && s.o.Members.LastNode(group, client) > s.core.Self().Node {
				return
			}
			body = list
		}
		m.Request(wire.ResetClientOffsets, func(w *wire.Writer) {
			w.Str("topic", topic)
			w.Str("group", group)
			w.Int("timestamp", 0)
			w.Bool("isForce", true)
		}, body, nil)
	})
}

// appendOffset encodes the offset to which a queue is reset. A table of these is also the body of code 220 for the Java
// and Go clients.
func appendOffset(b []byte, e *ends) []byte { return strconv.AppendInt(b, int64(e.at), 10) }

// resetList returns the body of code 220 for the C++ client, which parses only standard JSON.
func resetList(topic string, es []ends) []byte {
	type entry struct {
		Broker string      `json:"brokerName"`
		Offset core.Offset `json:"offset"`
		Queue  int         `json:"queueId"`
		Topic  string      `json:"topic"`
	}
	entries := make([]entry, len(es))
	for i, e := range es {
		entries[i] = entry{e.queue.Group, e.at, e.queue.ID, topic}
	}
	return wire.Encode(map[string][]entry{"offsetTable": entries})
}

// cloneOffsets copies one group's offsets to another, for one topic or for all.
func (s *Service) cloneOffsets(c *remoting.Conn, broker string, _ core.Now) {
	from, to, topic, a := c.Cmd.Str("srcGroup"), c.Cmd.Str("destGroup"), c.Cmd.Str("topic"), c.Ask()
	if !topology.NamesGroup([]byte(to)) {
		c.Fail(wire.GroupNotExist, "Group "+to+" does not exist")
		return
	}
	broker = brokerName(c, broker)
	s.o.Offsets.Sync(func(err error) {
		topics := []string{topic}
		if topic == "" {
			topics = s.o.Offsets.Consumed()[from]
		}
		var ps []offsets.Place
		for _, topic := range topics {
			for _, q := range s.queues(topic, broker) {
				if at, known := s.o.Offsets.Committed(from, q); known {
					ps = append(ps, offsets.Place{Queue: q, At: at})
				}
			}
		}
		if len(ps) == 0 || err != nil {
			c.Finish(a, err)
			return
		}
		s.seek(to, ps, false, func(err error) { c.Finish(a, err) })
	})
}
