package admin

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/stats"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/tier"
)

// place is how far a group is in a queue.
type place struct {
	queue   *topology.Queue
	at, end core.Offset
	pulled  core.Offset // it was given all below this, acknowledged or not
	last    int64       // when the last message that it consumed was stored, 0: none
	next    int64       // and the first that it did not
	err     error
}

// progress finds where a group stands in queues, and calls done once, from any goroutine. Queues that do not
// answer have an error: see gather.
func (s *Service) progress(group string, qs []*topology.Queue, done func([]place)) {
	ps, sts := make([]place, len(qs)), make([]*core.Stream, len(qs))
	for i, q := range qs {
		ps[i].queue, sts[i] = q, q.Stream.Load()
		ps[i].at, _ = s.o.Offsets.Committed(group, q)
	}
	ask := func(i int, answer func(take func())) {
		p := &ps[i]
		s.read(tier.Local(s.core.Log()), p.queue, max(p.at-1, 0), 2, wire.Host{}, func(f found) {
			answer(func() { s.stands(p, group, &f) })
		})
	}
	s.gather(sts, false, ask, func(i int) { ps[i].err = errSilent }, func() { done(ps) })
}

// stands takes what was read where a group stands.
func (s *Service) stands(p *place, group string, f *found) {
	p.end = f.end
	p.pulled = max(min(s.figures.Next(group, p.queue), p.end), p.at)
	for i := range f.messages {
		switch m := &f.messages[i]; core.Offset(m.QueueOffset) {
		case p.at - 1:
			p.last = m.StoreMs
		case p.at:
			p.next = m.StoreMs
		}
	}
	if f.remote != nil { // monitoring tools ask regularly, so an estimate must do
		if p.next = int64(f.remote.Objects[0].MaxStamp); p.at > 0 {
			p.last = p.next
		}
	} else if core.KindOf(f.err) != core.OutOfRange {
		p.err = f.err
	}
}

// appendStats appends ConsumeStats, which is JSON for fastjson alone: its keys are objects.
func (s *Service) appendStats(b []byte, group string, qs []*topology.Queue, ps []place) []byte {
	got, _ := s.figures.Of(group, qs)
	rate := strconv.FormatFloat(got[stats.Minute].Rate(), 'f', -1, 64)
	if !strings.Contains(rate, ".") {
		rate += ".0" // some take a whole number for no double
	}
	b = append(append(append(b, `{"consumeTps":`...), rate...), `,"offsetTable":{`...)
	n := 0
	for i := range ps {
		p := &ps[i]
		if p.err != nil {
			continue
		}
		if n++; n > 1 {
			b = append(b, ',')
		}
		b = wire.AppendQueue(b, p.queue.Group, p.queue.ID, p.queue.Topic)
		b = strconv.AppendInt(append(b, `:{"brokerOffset":`...), int64(p.end), 10)
		b = strconv.AppendInt(append(b, `,"consumerOffset":`...), int64(p.at), 10)
		b = strconv.AppendInt(append(b, `,"lastTimestamp":`...), p.last, 10)
		b = strconv.AppendInt(append(b, `,"pullOffset":`...), int64(p.pulled), 10)
		b = append(b, '}')
	}
	return append(b, '}', '}')
}

// consumeStats responds with a group's progress in one topic or in all.
func (s *Service) consumeStats(c *remoting.Conn, group string, _ core.Now) {
	name, topic, a := c.Cmd.Str("consumerGroup"), c.Cmd.Str("topic"), c.Ask()
	group = brokerName(c, group)
	s.o.Offsets.Sync(func(error) {
		topics := []string{topic}
		if topic == "" {
			topics = s.o.Offsets.Consumed()[name]
		}
		var qs []*topology.Queue
		for _, t := range topics {
			qs = append(qs, s.queues(t, group)...)
		}
		s.progress(name, qs, func(ps []place) {
			c.Locked(func(core.Now) { c.ReplyTo(a, s.appendStats(nil, name, qs, ps)) })
		})
	})
}

// brokerConsumeStats responds with the progress of all groups on a broker.
func (s *Service) brokerConsumeStats(c *remoting.Conn, group string, _ core.Now) {
	a, ordered, addr := c.Ask(), c.Cmd.Bool("isOrder"), remoting.AddrOf(c.Local).String()
	s.o.Offsets.Sync(func(error) {
		consumed := s.o.Offsets.Consumed()
		names := slices.Sorted(maps.Keys(consumed))
		body := []byte(`{"consumeStatsList":[`)
		var diff, inflight int64
		var next func()
		next = func() {
			if len(names) == 0 {
				body = wire.AppendString(append(body, `],"brokerAddr":`...), addr)
				body = strconv.AppendInt(append(body, `,"totalDiff":`...), diff, 10)
				body = strconv.AppendInt(append(body, `,"totalInflightDiff":`...), inflight, 10)
				body = append(body, '}')
				c.Locked(func(core.Now) { c.ReplyTo(a, body) })
				return
			}
			name := names[0]
			names = names[1:]
			var qs []*topology.Queue
			for _, topic := range consumed[name] {
				if t := s.view.Topic([]byte(topic)); t != nil && (t.Doc.Order || !ordered) {
					qs = append(qs, s.queues(topic, group)...)
				}
			}
			s.progress(name, qs, func(ps []place) {
				for i := range ps {
					diff += int64(max(ps[i].end-ps[i].at, 0))
					inflight += int64(ps[i].pulled - ps[i].at)
				}
				if body[len(body)-1] != '[' {
					body = append(body, ',')
				}
				body = append(wire.AppendString(append(body, '{'), name), `:[`...)
				body = append(s.appendStats(body, name, qs, ps), `]}`...)
				next()
			})
		}
		next()
	})
}

// consumedByWho responds with the groups that consume a topic, or have consumed it.
func (s *Service) consumedByWho(c *remoting.Conn, _ string, _ core.Now) {
	if !c.Again {
		c.ServeAfter(s.o.Offsets.Sync)
		return
	}
	topic := c.Cmd.Str("topic")
	groups := s.o.Members.Groups(topic)
	for group, topics := range s.o.Offsets.Consumed() {
		if slices.Contains(topics, topic) && group[0] >= ' ' {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	c.ReplyTo(c.Ask(), append(wire.AppendStringList([]byte(`{"groupList":`), slices.Compact(groups)), '}'))
}

// topicsByConsumer responds with the topics that a group has consumed.
func (s *Service) topicsByConsumer(c *remoting.Conn, _ string, _ core.Now) {
	if !c.Again {
		c.ServeAfter(s.o.Offsets.Sync)
		return
	}
	group := c.Cmd.Str("group")
	topics := slices.Clone(s.o.Offsets.Consumed()[group])
	for _, m := range s.o.Members.Members(group) {
		for _, sub := range m.Subs {
			topics = append(topics, sub.Topic)
		}
	}
	nameserver.TopicList(c, topics)
}

// timeSpans responds with the range of store times in each queue of a topic, and with how far a group has consumed.
func (s *Service) timeSpans(c *remoting.Conn, broker string, _ core.Now) {
	group, a := c.Cmd.Str("group"), c.Ask()
	qs := s.asked(c, broker)
	if qs == nil {
		return
	}
	s.o.Offsets.Sync(func(error) {
		s.survey(qs, 0, false, func(es []ends) {
			s.progress(group, qs, func(ps []place) {
				c.Locked(func(now core.Now) {
					var spans []timeSpan
					for i := range es {
						if es[i].err == nil && ps[i].err == nil {
							spans = append(spans, spanOf(&es[i], &ps[i], now.Wall))
						}
					}
					c.ReplyTo(a, wire.Encode(map[string]any{"consumeTimeSpanSet": spans}))
				})
			})
		})
	})
}

// timeSpan is one queue's, in milliseconds; -1: there is no message.
type timeSpan struct {
	Queue struct {
		Broker string `json:"brokerName"`
		ID     int    `json:"queueId"`
		Topic  string `json:"topic"`
	} `json:"messageQueue"`
	Min      int64 `json:"minTimeStamp"`
	Max      int64 `json:"maxTimeStamp"`
	Consumed int64 `json:"consumeTimeStamp"`
	Delay    int64 `json:"delayTime"`
}

func spanOf(e *ends, p *place, now core.Stamp) (t timeSpan) {
	t.Queue.Broker, t.Queue.ID, t.Queue.Topic = e.queue.Group, e.queue.ID, e.queue.Topic
	t.Min, t.Max = int64(e.first), int64(e.last)
	if e.start == e.end {
		t.Min, t.Max = -1, -1
	}
	if t.Consumed = p.last; p.last == 0 {
		t.Consumed = t.Min
	}
	if p.next > 0 {
		t.Delay = int64(now) - p.next
	}
	return t
}
