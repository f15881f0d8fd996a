package lite

import (
	"bytes"
	"crypto/rand"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rocketmq/lite/dispatch"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/tier"
	"trine/internal/util/memory"
)

const (
	batchMax = 32
	pollMax  = 60 * core.Second
	// pollsMax bounds the open polls of a node, connPollsMax those of one connection.
	pollsMax     = 100_000
	connPollsMax = 1024
	// waitMax is how long one question waits at the leader. A notice that went to a client that is gone delays the others
	// of its group by that at most.
	waitMax = core.Second
	// unreadablePause is how many milliseconds a lite topic waits whose queue cannot be read.
	unreadablePause = 1000
)

// poll is a consumer's request for messages. One step runs at a time: ask, read each message, answer.
type poll struct {
	s     *Service
	c     *remoting.Conn
	ask   remoting.Ask
	topic string
	take  dispatch.Request
	until core.Time

	round     int64
	taken     core.Stamp
	left      []dispatch.Message // to be read
	delivered []dispatch.Message // in body
	body      []byte
	reserved  memory.Reservation // for the last read
	stalled   bool               // tiered storage has delayed this round, which therefore uses it no more
}

// pop responds with messages of the client's lite topics. The field round identifies the delivery, and positions has each
// message's position in its lite topic.
func (s *Service) pop(c *remoting.Conn, _ string) {
	t, q := s.consumer(c)
	if t == nil || c.Cmd.IsOneway() {
		return
	}
	if reason := s.o.Groups.ReadRefusal(q.Group, t.Name); reason != "" {
		c.Fail(wire.NoPermission, reason)
		return
	}
	if !slices.ContainsFunc(t.Parts, func(p *topology.Part) bool { return p.Perm&wire.PermRead != 0 }) {
		c.Fail(wire.NoPermission, "topic "+t.Name+" is not readable")
		return
	}
	if !s.admit(c) {
		c.Fail(wire.PollingFull, "too many pending long-polling requests")
		return
	}
	q.Op, q.Max = dispatch.Take, int(min(max(c.Cmd.Int("maxMsgNum", batchMax), 1), batchMax))
	q.Invisible, q.Attempt, q.Repeat = invisibleTime(c), c.Cmd.Str("attemptId"), true
	if q.Attempt == "" {
		q.Attempt = rand.Text()
	}
	wait := min(core.Time(c.Cmd.Int("pollTime", 0))*core.Millisecond, pollMax)
	(&poll{s: s, c: c, ask: c.Patient(), topic: t.Name, take: *q, until: s.now().Mono + wait}).next()
}

// admit counts a poll, if there is room for it, until its end.
func (s *Service) admit(c *remoting.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.polls >= pollsMax || s.pollsOf[c] >= connPollsMax {
		return false
	}
	s.polls++
	s.pollsOf[c]++
	return true
}

func (p *poll) end() {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	p.s.polls--
	if p.s.pollsOf[p.c]--; p.s.pollsOf[p.c] == 0 {
		delete(p.s.pollsOf, p.c)
	}
}

// invisibleTime reads that field, up to a day.
func invisibleTime(c *remoting.Conn) core.Stamp {
	return core.Stamp(min(max(c.Cmd.Int("invisibleTime", 60_000), 0), 24*3600*1000))
}

func (s *Service) mayConsume(c *remoting.Conn, group string) bool {
	may := s.o.Groups.Of(group).Consume
	if !may {
		c.Fail(wire.NoPermission, "group "+group+" is not allowed to consume")
	}
	return may
}

// next asks the machine for messages.
func (p *poll) next() {
	p.take.Wait = min(max(p.until-p.s.now().Mono, 0), waitMax)
	p.s.ask(p.topic, p.take, func(a *dispatch.Answer, err error) {
		if err != nil {
			p.c.Locked(func(core.Now) { p.c.Outcome(p.ask, err) })
			p.end()
			return
		}
		p.c.Locked(func(now core.Now) {
			p.taken = now.Wall
			notify(p.c, p.take.Client, a.Evicted)
		})
		if reason := p.s.o.Groups.ReadRefusal(p.take.Group, p.topic); reason != "" { // it can change while the poll waits
			p.tell(dispatch.Return, a.Round, 0, a.Messages...)
			p.c.Locked(func(core.Now) { p.c.FailTo(p.ask, wire.NoPermission, reason) })
			p.end()
			return
		}
		p.take.Repeat, p.round, p.left, p.stalled = false, a.Round, a.Messages, false
		p.read()
	})
}

// read reads the next message, or answers.
func (p *poll) read() {
	if len(p.left) == 0 || len(p.body) >= p.s.o.Bytes {
		p.answer()
		return
	}
	p.reserved.Release()
	var r core.Read
	q, readable := p.s.queue(p.topic, p.left[0].Queue)
	if readable {
		r, readable = p.s.reading(q, p.left[0].Offset, 1)
	}
	if !readable {
		p.postpone()
		return
	}
	log := p.s.core.Log()
	if r.Polling = true; p.stalled {
		log = tier.Local(log)
	}
	log.Read(r, func(as []core.ReadAnswer) {
		convert.Reserve(p.s.o.Account, memory.Responses, 0, as, func(reserved memory.Reservation) {
			p.reserved = reserved
			p.s.after(0, func() { p.found(q, &as[0], r.Copy) })
		})
	})
}

// found takes the next message out of what was read. One that is no longer there is settled, unless only a slave lacks
// it: its master may have it.
func (p *poll) found(q *topology.Queue, a *core.ReadAnswer, slave bool) {
	want, there := p.left[0], false
	if len(a.Batches) == 0 && want.Offset >= a.Start {
		p.stalled = p.stalled || a.Err == nil || tier.IsUnavailable(a.Err)
		p.postpone()
		return
	}
	var dead *wire.Message
	_, _, err := p.s.each(q, a, want.Offset, p.c.Local, func(m *wire.Message) bool {
		if there = m.QueueOffset == int64(want.Offset) && string(wire.Prop(m.Props, wire.PropLiteTopic)) == want.Topic; there {
			dead = p.add(q, m, want)
		}
		return false
	})
	if err != nil || !there && slave && want.Offset >= a.Start {
		p.postpone()
		return
	}
	if !there {
		if want.Offset >= a.Start {
			p.s.o.Log.Warn("skipping lite topic message; the index does not match the queue", "stream", q.Name,
				"offset", want.Offset, "lite_topic", want.Topic)
		}
		p.tell(dispatch.Ack, p.round, 0, want)
	}
	if p.left = p.left[1:]; dead != nil {
		p.deadLetter(q, dead, want)
		return
	}
	p.read()
}

// add puts a message into the answer. If it has used up its retries, add returns a copy for deadLetter instead.
func (p *poll) add(q *topology.Queue, m *wire.Message, as dispatch.Message) (dead *wire.Message) {
	m.Reconsumed += as.Deliveries - 1
	if int(as.Deliveries-1) > max(p.s.o.Groups.Of(p.take.Group).RetryMax, 0) {
		clone := *m
		clone.Body, clone.Props = bytes.Clone(m.Body), bytes.Clone(m.Props)
		return &clone
	}
	before := len(p.body)
	p.body, p.delivered = wire.AppendMessage(p.body, m), append(p.delivered, as)
	p.s.o.Node.CountDelivered(p.take.Group, q, 1, len(p.body)-before)
	return nil
}

// deadLetter moves a message to the group's dead-letter topic, and then continues with the next. It first extends the
// delivery, so that no other poll takes the message meanwhile. If a step fails, the message is delivered again.
func (p *poll) deadLetter(q *topology.Queue, m *wire.Message, as dispatch.Message) {
	request := dispatch.Request{Op: dispatch.Extend, Client: p.take.Client, Round: p.round, Invisible: pop.DeadLetterMs,
		Messages: []dispatch.Message{as}}
	resume := func() { p.s.after(0, p.read) }
	p.s.ask(p.topic, request, func(a *dispatch.Answer, err error) {
		if err != nil || a.Code == dispatch.Expired {
			resume()
			return
		}
		p.s.o.Store.DeadLetter(p.take.Group, q, m, pop.DeadLetterTimeout, func(err error) {
			if err != nil {
				resume()
				return
			}
			request.Op = dispatch.Ack
			p.s.ask(p.topic, request, func(*dispatch.Answer, error) { resume() })
		})
	})
}

// postpone returns the next message, which cannot be read, and those behind it in its lite topic.
func (p *poll) postpone() {
	n := 1
	for n < len(p.left) && p.left[n].Topic == p.left[0].Topic {
		n++
	}
	p.tell(dispatch.Return, p.round, unreadablePause, p.left[:n]...)
	p.left = p.left[n:]
	p.read()
}

// tell settles messages that the consumer does not get. If that fails, they come again in their time.
func (p *poll) tell(op dispatch.Op, round int64, pause core.Stamp, ms ...dispatch.Message) {
	if len(ms) > 0 {
		p.s.ask(p.topic, dispatch.Request{Op: op, Client: p.take.Client, Round: round, Invisible: pause, Messages: ms},
			func(*dispatch.Answer, error) {})
	}
}

// answer sends what was read. Without any message it asks again while there is time.
func (p *poll) answer() {
	unsent, again := slices.Concat(p.delivered, p.left), false
	p.c.Locked(func(core.Now) {
		switch unsent = p.left; {
		case len(p.delivered) > 0:
			var positions []byte
			for _, m := range p.delivered {
				positions = append(strconv.AppendInt(positions, m.Position, 10), ' ')
			}
			w := p.c.AnswerTo(p.ask, wire.Success, "FOUND")
			w.Int("popTime", int64(p.taken))
			w.Int("invisibleTime", int64(p.take.Invisible))
			w.Int("round", p.round)
			w.Bytes("positions", positions)
			p.c.EndReserved(p.body, &p.reserved)
		case p.s.now().Mono >= p.until:
			p.c.FailTo(p.ask, wire.PollingTimeout, "no new message")
		default:
			again = true
		}
	})
	p.reserved.Release()
	p.tell(dispatch.Return, p.round, 0, unsent...)
	if again {
		p.next()
	} else {
		p.end()
	}
}

// settle acknowledges a message or, with invisibleTime, sets when it is delivered again.
func (s *Service) settle(c *remoting.Conn, _ string) {
	t, q := s.consumer(c)
	if t == nil {
		return
	}
	name := c.Cmd.Str("liteTopic")
	if why := topology.WrongLiteName(name); why != "" {
		c.Fail(wire.NoMessage, why)
		return
	}
	q.Op, q.Round, q.Invisible = dispatch.Ack, c.Cmd.Int("round", 0), invisibleTime(c)
	q.Messages = []dispatch.Message{{Topic: name, Position: c.Cmd.Int("offset", -1)}}
	if c.Cmd.Bool("suspend") {
		q.Op = dispatch.Suspend
	} else if c.Cmd.Get("invisibleTime") != nil {
		q.Op = dispatch.Extend
	}
	ask, asked := c.Ask(), c.W.Now().Wall
	s.ask(t.Name, *q, func(a *dispatch.Answer, err error) {
		c.Locked(func(core.Now) {
			switch {
			case err != nil || ask.Oneway:
				c.Outcome(ask, err)
			case a.Code == dispatch.Expired:
				c.FailTo(ask, wire.NoMessage, "receipt handle is expired")
			default:
				w := c.AnswerTo(ask, wire.Success, "")
				w.Int("popTime", int64(asked))
				w.Int("invisibleTime", int64(q.Invisible))
				c.End()
			}
		})
	})
}
