package pop

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/filter"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	"trine/internal/util/memory"
)

// purpose is what a request wants of the messages.
type purpose uint8

const (
	taking   purpose = iota
	noticing         // to know whether there are any
	peeking          // to see them
)

// pop is a request for messages. It holds no goroutine: it waits in lines.
type pop struct {
	remoting.Ask
	s         *Service
	c         *remoting.Conn
	purpose   purpose
	group     string
	topic     string
	known     *topology.Topic // when the request arrived
	queue     int64           // as it was asked for, -1: any
	counters  []*counter      // of the queues
	filter    *filter.Filter
	passer    string // names the filter
	most      int    // messages
	invisible core.Stamp
	began     core.Time
	until     core.Time
	waits     bool // until then; else it looks once
	order     bool
	ranked    bool // by priority: the last queue first
	attempt   string
	fromStart bool // where the group is new

	// Guarded by Service.mu.
	working  bool
	repeats  int  // see repeatsForDropped
	again    bool // something changed meanwhile
	told     bool
	canceled bool
	skipped  bool // it does not wait for messages, and its last try found all its counters busy
	away     bool // its connection's goroutine must continue it

	parts    []*part // of the present try
	at       core.Stamp
	reserved memory.Reservation
}

// Bounds.
const (
	mostMax     = 32
	peekMost    = 1024
	waitMax     = 60 * core.Second
	waitingMax  = 100_000 // maxPopPollingSize
	lineMax     = 1024    // popPollingSize
	heldMax     = 1 << 16 // of one group and queue: then only what is due is given
	retryEvery  = 50 * core.Millisecond
	invisibleMs = 60_000
)

// Requests lists the requests that this package handles. A handler gets the broker name of the connection's port.
var Requests = []request.Row[func(s *Service, c *remoting.Conn, broker string, now core.Now)]{
	{Code: wire.PopMessage, Permission: request.Consume, Handler: (*Service).pop},
	{Code: wire.PeekMessage, Permission: request.Consume, Handler: (*Service).peek},
	{Code: wire.Notification, Permission: request.Consume, Handler: (*Service).notify},
	{Code: wire.PollingInfo, Permission: request.TopicAndGroup("topic", "consumerGroup", auth.Describe), Handler: (*Service).polling},
	{Code: wire.ExportPopRecord, Permission: request.AlterCluster, Handler: (*Service).export},
	{Code: wire.AckMessage, Permission: request.Consume, RunIfAbandoned: true, Handler: (*Service).ack},
	{Code: wire.BatchAckMessage, Permission: request.InBody(auth.Read), RunIfAbandoned: true, Handler: (*Service).ackBatch},
	{Code: wire.ChangeInvisible, Permission: request.Consume, Handler: (*Service).change},
	{Code: wire.QueryAssignment, Permission: request.InBody(auth.Read), Handler: (*Service).assignment},
	{Code: wire.SetRequestMode, Permission: request.InBody(auth.Read), Handler: (*Service).setMode,
		Audit: remoting.Audited("group.alter", "").WithBody(remoting.AuditRequestMode)},
}

// request reads what all requests for messages have, and answers those that cannot be.
func (s *Service) request(c *remoting.Conn, home string, kind purpose) *pop {
	cmd := &c.Cmd
	p := &pop{Ask: c.Ask(), s: s, c: c, purpose: kind, group: cmd.Str("consumerGroup"),
		topic: cmd.Str("topic"), queue: cmd.Int("queueId", -1), order: cmd.Bool("order"),
		most: int(cmd.Int("maxMsgNums", mostMax)), attempt: cmd.Str("attemptId")}
	t := s.view.Topic([]byte(p.topic))
	if t == nil {
		c.FailAfterSync(wire.TopicNotExist, fmt.Sprintf("topic[%s] not exist, apply first please!", p.topic))
		return nil
	}
	part, everywhere := partOf(t, cmd.Str("bname"), home), cmd.Bool(Everywhere) && p.queue < 0
	if part == nil && everywhere && len(t.Parts) > 0 {
		part = t.Parts[0]
	}
	if part == nil {
		c.FailAfterSync(wire.TopicNotExist, fmt.Sprintf("topic %s has no queues on broker %s", p.topic, home))
		return nil
	}
	p.known = t
	refusal := s.o.Groups.ReadRefusal(p.group, p.topic)
	p.ranked = !p.order && t.MessageType() == "PRIORITY" && int(c.W.Now().Wall%100) < s.o.Groups.Of(p.group).PriorityFactor()
	switch {
	case kind == taking && p.most > mostMax:
		c.Fail(wire.InvalidParameter, fmt.Sprintf("the broker[%s] pop message's num is greater than %d",
			part.Group, mostMax))
	case part.Perm&wire.PermRead == 0:
		c.Fail(wire.NoPermission, "the topic["+p.topic+"] peeking message is forbidden")
	case p.queue >= int64(len(part.Queues)):
		c.Fail(wire.InvalidParameter, fmt.Sprintf("queueId[%d] is illegal, topic:[%s] "+
			"topicConfig.readQueueNums:[%d] consumer:[%s]", p.queue, p.topic, len(part.Queues),
			c.W.Info().Remote))
	case !topology.NamesGroup([]byte(p.group)):
		c.Fail(wire.GroupNotExist, fmt.Sprintf("subscription group [%.255s] does not exist", p.group))
	case refusal != "":
		c.Fail(wire.NoPermission, refusal)
	case kind == taking && t.RefuseReadOnly("pop") != nil:
		c.Outcome(p.Ask, t.RefuseReadOnly("pop from topic"))
	case everywhere:
		return s.counted(p, s.reachable(t)...)
	default:
		return s.counted(p, part)
	}
	return nil
}

// Everywhere is a field of requests for messages of any broker, not only of the one that is named.
const Everywhere = "everywhere"

// partOf gives what a broker name holds of a topic: the one that a request says, else
// that of its port, else the only one.
func partOf(t *topology.Topic, broker, home string) *topology.Part {
	if broker != "" {
		return t.Part(broker)
	}
	if p := t.Part(home); p != nil || len(t.Parts) != 1 {
		return p
	}
	return t.Parts[0]
}

// reachable returns the parts of a topic that this node can read, or all if it can read none. Each try waits for
// all of its queues, so one unreachable master would delay the messages of the others.
func (s *Service) reachable(t *topology.Topic) []*topology.Part {
	unreachable := func(p *topology.Part) bool { return !s.o.Available.Readable(t, p.Group) }
	if !slices.ContainsFunc(t.Parts, unreachable) {
		return t.Parts
	}
	if parts := slices.DeleteFunc(slices.Clone(t.Parts), unreachable); len(parts) > 0 {
		return parts
	}
	return t.Parts
}

// counted finds the counters of the queues.
func (s *Service) counted(p *pop, parts ...*topology.Part) *pop {
	for _, part := range parts {
		qs := part.Queues
		if p.queue >= 0 {
			qs = qs[p.queue : p.queue+1]
		}
		readQueues := s.view.ReadQueues(p.known, part)
		for _, q := range qs {
			// To keep the order, operators add write queues first, and read queues once the older messages are consumed.
			withheld := p.order && q.ID >= readQueues && q.ID < part.Write
			if q.Stream.Load() != nil && part.Perm&wire.PermRead != 0 && !withheld {
				p.counters = append(p.counters, s.counter(p.group, q))
			}
		}
	}
	if len(p.counters) == 0 && p.c.AfterSync() {
		return nil
	}
	return p
}

// expect reads what a request says of the messages it wants; false: it was answered.
func (p *pop) expect(now core.Now) bool {
	cmd := &p.c.Cmd
	exp, kind := cmd.Str("exp"), cmd.Str("expType")
	var err error
	if exp != "" {
		if p.filter, err = filter.New(exp, kind); err != nil {
			p.c.Fail(wire.SubscriptionParse, "parse the consumer's subscription failed: "+err.Error())
			return false
		}
	}
	p.passer = kind + " " + exp
	wait := core.Time(cmd.Int("pollTime", 0)) * core.Millisecond
	p.until = now.Mono + min(max(wait, 0), waitMax)
	return true
}

// pop responds with visible messages, and makes them invisible to the group for a time. It can wait for messages.
func (s *Service) pop(c *remoting.Conn, home string, now core.Now) {
	p := s.request(c, home, taking)
	if p == nil || !p.expect(now) {
		return
	}
	p.invisible = core.Stamp(max(c.Cmd.Int("invisibleTime", invisibleMs), 0))
	p.fromStart = c.Cmd.Int("initMode", 0) == 0
	p.most = max(p.most, 1)
	s.begin(p, now)
}

// notify responds with whether a group has messages to pop.
func (s *Service) notify(c *remoting.Conn, home string, now core.Now) {
	if p := s.request(c, home, noticing); p != nil && p.expect(now) {
		p.most, p.fromStart = 1, true
		s.begin(p, now)
	}
}

// peek responds with visible messages, and leaves them visible.
func (s *Service) peek(c *remoting.Conn, home string, now core.Now) {
	if p := s.request(c, home, peeking); p != nil {
		p.most, p.fromStart, p.until = min(max(p.most, 1), peekMost), true, now.Mono
		s.begin(p, now)
	}
}

// polling responds with the number of waiting pop requests.
func (s *Service) polling(c *remoting.Conn, home string, _ core.Now) {
	p := s.request(c, home, noticing)
	if p == nil {
		return
	}
	n := 0
	s.mu.Lock()
	for _, d := range p.counters[:min(len(p.counters), 1)] {
		for _, o := range d.line {
			if o.queue == p.queue {
				n++
			}
		}
	}
	s.mu.Unlock()
	c.Answer(wire.Success, "").Int("pollingNum", int64(n))
	c.End()
}

// export only reports success. RocketMQ moves pop records from one of its two stores to the other, but Trine has only one.
func (s *Service) export(c *remoting.Conn, _ string, _ core.Now) { c.OK() }

// begin puts a request in the lines of its queues and lets it try.
func (s *Service) begin(p *pop, now core.Now) {
	if p.Oneway {
		return // nobody would have what it takes
	}
	p.began, p.waits = now.Mono, p.until > now.Mono
	if len(p.counters) == 0 && !p.waits { // neither a try nor a timer would answer it
		p.none(false)
		return
	}
	s.mu.Lock()
	full := s.waiting >= waitingMax
	for _, d := range p.counters {
		full = full || len(d.line) >= lineMax
	}
	if !full {
		s.waiting++
		for _, d := range p.counters {
			d.line = append(d.line, p)
		}
		if s.pops[p.c] == nil {
			s.pops[p.c] = &asker{pops: map[*pop]struct{}{}}
		}
		s.pops[p.c].pops[p] = struct{}{}
	}
	s.mu.Unlock()
	if full {
		p.none(true)
		return
	}
	p.Ask = p.c.Patient()
	if p.waits {
		s.lateAt(p.c, p.until)
	}
	s.start(p)
}

// asker is a connection that has asked for messages.
type asker struct {
	pops map[*pop]struct{} // not answered yet
	late core.Time         // when it is seen to that their time passes; 0: it is not
}

// lateAt has the requests of a connection end that wait until then. Its lock is held. There is one
// timer for all, which knows none of them: what was answered is not kept for it.
func (s *Service) lateAt(c *remoting.Conn, at core.Time) {
	s.mu.Lock()
	a := s.pops[c]
	sooner := a.late == 0 || at < a.late
	if sooner {
		a.late = at
	}
	s.mu.Unlock()
	if sooner {
		c.At(at, func(now core.Now) { s.late(c, now) })
	}
}

// late ends the requests whose time has passed, unless they are just finding something.
func (s *Service) late(c *remoting.Conn, now core.Now) {
	var late []*pop
	next := core.Time(0)
	s.mu.Lock()
	a := s.pops[c]
	if a.late > now.Mono || a.late == 0 { // another timer sees to it, or did
		s.mu.Unlock()
		return
	}
	a.late = 0
	for p := range a.pops {
		switch {
		case !p.waits:
		case p.until <= now.Mono:
			late = append(late, p)
		case next == 0 || p.until < next:
			next = p.until
		}
	}
	s.mu.Unlock()
	for _, p := range late { // in any order: each has its own answer
		if s.leave(p, true) {
			p.none(false)
		}
	}
	if next != 0 {
		s.lateAt(c, next)
	}
}

// leave takes a request out of the lines; false where it was told already, or is
// trying and should not be.
func (s *Service) leave(p *pop, idle bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.told || idle && p.working {
		return false
	}
	p.told = true
	s.waiting--
	if a := s.pops[p.c]; a != nil {
		delete(a.pops, p)
	}
	for _, d := range p.counters {
		if i := slices.Index(d.line, p); i >= 0 {
			d.line = slices.Delete(d.line, i, i+1)
		}
	}
	return true
}

// header opens an answer with what clients want in each. Lock held.
func (p *pop) header(code int, remark string, rest int64) *wire.Writer {
	w := p.c.AnswerTo(p.Ask, code, remark)
	revive := int64(0)
	if p.order {
		revive = wire.PopOrderQueue
	}
	w.Int("popTime", int64(p.at))
	w.Int("invisibleTime", int64(p.invisible))
	w.Int("reviveQid", revive)
	w.Int("restNum", rest)
	return w
}

// none answers that there is nothing. Lock held.
func (p *pop) none(full bool) {
	if p.Oneway {
		return
	}
	switch {
	case p.purpose == noticing:
		w := p.c.AnswerTo(p.Ask, wire.Success, "")
		w.Bool("hasMsg", false)
		w.Bool("pollingFull", full)
	case p.purpose == peeking:
		p.header(wire.PullNotFound, "NO_MESSAGE_IN_QUEUE", 0)
	case full:
		p.header(wire.PollingFull, "NO_MESSAGE_IN_QUEUE", 0)
	default:
		p.header(wire.PollingTimeout, "NO_MESSAGE_IN_QUEUE", 0)
	}
	p.c.End()
}
