package rocketmq

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/front/position"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/filter"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/tier"
	"trine/internal/util/memory"
)

// pull is a pull on its way. It holds no goroutine: it waits as a core.Read, or
// for its connection's Tick.
type pull struct {
	remoting.Ask
	c      *Conn
	group  string
	queue  *topology.Queue
	stream core.StreamID // of the last read
	from   core.Offset
	max    int // messages
	bytes  int // of messages
	filter *filter.Filter
	until  core.Time // the client waits for messages till then
	hold   core.Time // and for a leader till then
	scans  int       // reads that gave only what the filter passes over
	answer core.ReadAnswer
	rest   [][]byte // of the answer's batches: from the first on that holds what was not told
	slave  bool     // the queue's master is away: a copy that does not lead answers
	told   bool     // it was answered
	began  core.Now
	stored core.Stamp // of the first message that is told

	reserved memory.Reservation // for answer and the response

	reading *reading
	epoch   core.Epoch // the first of the history in which from was verified
	assumed bool       // nothing is known about the history of from
}

// Bounds of one pull.
const (
	pullsMax        = 1 << 16 // that wait on one connection
	pullMessagesMax = 1024
	pullScansMax    = 64
	pullWaitMax     = 60 * core.Second
	pullRetry       = 50 * core.Millisecond
)

// pull takes codes 11 and 361.
func (c *Conn) pull(now core.Now) {
	cmd := &c.Cmd
	sys := cmd.Int("sysFlag", 0)
	groupName, id := cmd.Get("consumerGroup"), int(cmd.Int("queueId", -1))
	t := c.f.view.Topic(cmd.Get("topic"))
	if t == nil {
		c.FailAfterSync(wire.TopicNotExist, "topic "+cmd.Str("topic")+" does not exist")
		return
	}
	p := c.partOf(t, cmd.Get("bname"), id)
	if p == nil || id < 0 || id >= len(p.Queues) {
		c.FailAfterSync(wire.SystemError, fmt.Sprintf("invalid queueId %d: topic %s has no such queue on broker %s", id, t.Name,
			c.brokerName(cmd.Get("bname"))))
		return
	}
	if p.Perm&wire.PermRead == 0 {
		c.Fail(wire.NoPermission, "topic "+t.Name+" is not readable")
		return
	}
	if !topology.NamesGroup(groupName) {
		c.Fail(wire.GroupNotExist, fmt.Sprintf("subscription group [%.255s] does not exist", groupName))
		return
	}
	group := string(groupName)
	if reason := c.f.groups.ReadRefusal(group, t.Name); reason != "" {
		c.Fail(wire.NoPermission, reason)
		return
	}
	from, ok := wire.ParseInt(cmd.Get("queueOffset"))
	if !ok {
		c.Fail(wire.SystemError, "invalid queueOffset: "+cmd.Str("queueOffset"))
		return
	}
	resetTo, passes := c.passesReset(groupName, p.Queues[id], core.Offset(from))
	if at := cmd.Int("commitOffset", -1); sys&wire.PullCommit != 0 && at >= 0 {
		c.carried(now, groupName, p.Queues[id], at)
	}
	if cmd.IsOneway() {
		return
	}
	pl := &pull{c: c, group: group, queue: p.Queues[id], from: core.Offset(from),
		max: int(min(max(cmd.Int("maxMsgNums", 32), 1), pullMessagesMax)), bytes: c.f.o.PullBytes}
	if n := cmd.Int("maxMsgBytes", 0); n > 0 {
		pl.bytes = int(min(n, wire.FrameBytesMax/2))
	}
	if !c.filtered(pl, t.Name, sys&wire.PullSubscription != 0) {
		return
	}
	if sys&wire.PullSuspend != 0 {
		wait := core.Time(cmd.Int("suspendTimeoutMillis", 0)) * core.Millisecond
		pl.until = now.Mono + min(max(wait, 0), pullWaitMax)
	}
	if len(c.pulls) >= pullsMax {
		c.Fail(wire.SystemBusy, fmt.Sprintf("too many pending pull requests on this connection (limit %d)", pullsMax))
		return
	}
	pl.Ask = c.Patient()
	pl.hold = max(pl.until, now.Mono+c.f.o.HoldMax)
	c.pulls = append(c.pulls, pl)
	pl.reading = c.reading(readKey{pl.queue, pl.group}, now.Mono)
	if !passes {
		pl.announceReset(resetTo)
		return
	}
	pl.read(now)
}

// readKey identifies a queue that a group pulls from.
type readKey struct {
	queue *topology.Queue
	group string
}

// reading is what a connection remembers of its pulls for one readKey.
type reading struct {
	at       core.Time
	verified bool       // the offset of an earlier pull was valid in the history that began with epoch
	epoch    core.Epoch // see history.go

	toldReset uint64 // the generation of the last reset that was announced to a pull
}

// readsFor is how long a queue counts as read after a pull: the next one waits for messages at most so long.
const readsFor = pullWaitMax + 10*core.Second

// reading notes who reads a queue.
func (c *Conn) reading(key readKey, now core.Time) *reading {
	r := c.reads[key]
	if r == nil {
		r = &reading{}
		c.f.admin.RecordGroup(key.group)
		if c.reads == nil {
			c.reads = map[readKey]*reading{}
		}
		if len(c.reads) < socket.ReadsMax {
			c.reads[key] = r
		}
	}
	r.at = now
	return r
}

// filtered gives a pull its subscription: its own, or its group's. false: it was answered.
func (c *Conn) filtered(p *pull, topic string, own bool) bool {
	if own {
		f, err := filter.New(c.Cmd.Str("subscription"), c.Cmd.Str("expressionType"))
		if p.filter = f; err != nil {
			c.Fail(wire.SubscriptionParse, err.Error())
		}
		return err == nil
	}
	if c.f.forbiddenBroadcast(p.group) {
		c.Fail(wire.NoPermission, "the consumer group["+p.group+"] can not consume by broadcast way")
		return false
	}
	f, known, err := c.f.subscription(p.group, topic)
	if g := c.interruptedGroup(p.group); !known && g != nil && g.filters[topic] != nil {
		f, known, err = g.filters[topic].filter, true, g.filters[topic].err
	}
	p.filter = f
	switch {
	case err != nil:
		c.Fail(wire.FilterNotExist, "invalid filter expression: "+err.Error())
	case !known && !c.AfterSync():
		c.Fail(wire.SubscriptionNotExist, fmt.Sprintf("group %s has no subscription to %s", p.group, topic))
	}
	return err == nil && known
}

// read asks the core once more.
func (p *pull) read(now core.Now) {
	if p.told {
		return
	}
	if p.began.Mono == 0 {
		p.began = now
	}
	s := p.queue.Stream.Load()
	if s == nil {
		p.unavailable(now, "this node has not yet received the queue's metadata; retry the request")
		return
	}
	if !p.verified(s) {
		return
	}
	p.stream, p.slave = s.ID, p.c.f.orphaned(s)
	if socket.Backlogged(p.c.W) {
		p.c.At(now.Mono+pullRetry, p.read)
		return
	}
	p.bytes = min(p.bytes, socket.ResponseAllowance(p.c.W))
	a, ok := p.c.ahead.Take(now.Mono, s.ID, p.from)
	if ok = ok && !p.mayReachEnd(&a); ok {
		p.reserved, ok = p.c.f.o.Account.TryReserve(memory.Responses, convert.Cost(p.bytes, a))
	}
	if ok {
		p.answer = a
		p.answered(now)
		return
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: s.ID, From: p.from, BytesMax: p.bytes}},
		BytesMax: p.bytes, Stable: true, Copy: p.slave}
	if now.Mono < p.until {
		r.BytesMin, r.Wait = 1, p.until-now.Mono
	}
	p.c.f.core.Log().Read(r, p.done)
}

// mayReachEnd reports whether the pull could get as far as the end of the queue that an earlier read has seen. Its
// response would then hide the messages that were stored since, and a client that pulls until the end would stop early.
func (p *pull) mayReachEnd(earlier *core.ReadAnswer) bool {
	end := min(earlier.Committed, earlier.Stable)
	if p.filter == nil {
		return end-p.from <= core.Offset(p.max)
	}
	last, err := record.Parse(earlier.Batches[len(earlier.Batches)-1])
	return err != nil || last.Next() >= end
}

// done is called on the node's loop.
func (p *pull) done(as []core.ReadAnswer) {
	account, size, cost := p.c.f.o.Account, convert.Size(as...), convert.Cost(p.bytes, as...)
	reserved, ok := account.TryReserve(memory.Responses, cost)
	switch {
	case ok:
		p.received(&as[0], reserved)
	case size > rereadBytesMax:
		convert.Reserve(account, memory.Responses, p.bytes, as, func(reserved memory.Reservation) { p.received(&as[0], reserved) })
	default:
		account.Wait(memory.Responses, cost, cost, func(reserved memory.Reservation) { p.reread(size, reserved) })
	}
}

// rereadBytesMax is the size up to which the core never delays a read. Any number of pulls can have such a result, so
// they wait for memory without it. A larger read could wait for the pull's own reservation.
const rereadBytesMax = 320 << 10

// reread repeats a read whose result was discarded.
func (p *pull) reread(size int, reserved memory.Reservation) {
	r := core.Read{Parts: []core.ReadPart{{Stream: p.stream, From: p.from, BytesMax: size}}, BytesMax: size, Stable: true, Copy: p.slave}
	p.c.f.core.Log().Read(r, func(as []core.ReadAnswer) { p.received(&as[0], reserved) })
}

// received responds, or schedules the response if it is expensive to encode.
func (p *pull) received(a *core.ReadAnswer, reserved memory.Reservation) {
	c := p.c
	c.W.Lock()
	defer c.W.Unlock()
	if c.Gone || p.told {
		reserved.Release()
		return
	}
	p.answer, p.reserved = *a, reserved
	now := c.W.Now()
	switch weight := convert.Weight(p.answer.Batches); {
	case weight <= convert.InlineMax:
		p.answered(now)
		c.W.Wake()
	case weight > restBytesMax || convert.Compressed(p.answer.Batches) || !p.answerLater():
		c.ready = append(c.ready, p)
		c.W.TickAt(now.Mono)
	}
}

// answerLater has the goroutine that runs the event loop answer the pull after it has released the loop, and reports
// whether it will. That goroutine has usually just read the batches, so they are in its CPU's cache. It has other
// duties too, so a node has only one such answer pending.
func (p *pull) answerLater() bool {
	c, pending := p.c, &p.c.f.answerPending
	if !pending.CompareAndSwap(false, true) {
		return false
	}
	scheduled := socket.Later(c.W, func() {
		defer socket.CloseOnPanic(c.W)
		defer pending.Store(false)
		c.W.Lock()
		defer c.W.Unlock()
		if !c.Gone {
			p.answered(c.W.Now())
			c.W.Wake()
		}
	})
	if !scheduled {
		pending.Store(false)
	}
	return scheduled
}

// answered answers the client from p.answer, or asks further. Lock held.
func (p *pull) answered(now core.Now) {
	if p.told {
		return
	}
	if reason := p.c.f.groups.ReadRefusal(p.group, p.queue.Topic); reason != "" { // it can change while the pull waits
		p.fail(wire.NoPermission, reason)
		return
	}
	a, s := &p.answer, p.queue.Stream.Load()
	if s != nil && (s.TruncatedSince(p.epoch) || position.Outdated(s, a)) {
		p.unavailable(now, "the queue has a new leader; retry the request")
		return
	}
	if p.lostLock(now.Wall) {
		p.unavailable(now, "another consumer of the group holds its lock")
		return
	}
	switch kind := core.KindOf(a.Err); kind {
	case core.OK:
	case core.OutOfRange:
		if p.from > a.Committed && p.assumed && s.TruncatedSince(0) {
			p.rewind(s, s.History().Epoch-1, func(core.Now) { p.moved() })
			return
		}
		if p.from > a.Committed && p.queue.ReadOnly() { // moving the consumer back would repeat messages
			p.unavailable(now, "the link has not copied this offset yet; retry the request")
			return
		}
		p.moved()
		return
	case core.NotExist:
		p.fail(wire.TopicNotExist, a.Err.Error())
		return
	default:
		p.unavailable(now, a.Err.Error())
		return
	}
	end := min(a.Committed, a.Stable) // a new leader's may be below p.from for a moment
	if p.from < a.Start {
		p.moved()
		return
	}
	next := p.from
	var found, size int
	c := p.c
	withBodies(func(b *bodies) {
		next, found = p.collect(b)
		if found > 0 {
			size = len(b.out)
			p.found(next, b)
		}
	})
	if found > 0 {
		c.f.countOut(p.group, p.queue, found, size)
		if p.stored < p.began.Wall { // else the client waited for a message to come
			c.f.figures.Broker(p.queue.Group).Read(now.Mono - p.began.Mono)
		}
		c.f.figures.Reached(p.group, p.queue, next)
		p.keep(now, next)
		p.discard()
		return
	}
	p.skipTo(now, next, end)
}

func (p *pull) fail(code int, reason string) {
	p.discard()
	p.over()
	p.c.FailTo(p.Ask, code, reason)
}

// skipTo continues or ends a pull that has found no message before next.
func (p *pull) skipTo(now core.Now, next, end core.Offset) {
	passed := next > p.from
	p.from = next
	p.discard()
	switch p.scans++; {
	case passed && next < end && p.scans < pullScansMax, now.Mono < p.until && p.scans < pullScansMax:
		p.read(now)
	case passed && next < end:
		p.empty(wire.PullRetryNow, next, "no message matched the filter")
	default:
		p.empty(wire.PullNotFound, next, "no new message")
	}
}

// keep leaves what was read and not told to the next pull.
func (p *pull) keep(now core.Now, next core.Offset) {
	s, c := p.queue.Stream.Load(), p.c
	if s == nil {
		return
	}
	if due := c.ahead.Put(now.Mono, s.ID, next, p.answer, p.rest); due != 0 {
		c.At(due, c.expire)
	}
}

func (c *Conn) expire(now core.Now) {
	if due := c.ahead.Expire(now.Mono); due != 0 {
		c.At(due, c.expire)
	}
}

// discard frees what was read. Timers can refer to a pull long after its response.
func (p *pull) discard() {
	p.answer.Batches, p.rest = nil, nil
	p.reserved.Release()
}

// over takes the pull out of those that wait.
func (p *pull) over() {
	p.told = true
	p.reserved.Release()
	if i := slices.Index(p.c.pulls, p); i >= 0 {
		p.c.pulls = slices.Delete(p.c.pulls, i, i+1)
	}
}

func (p *pull) header(code int, next core.Offset, remark string) *wire.Writer {
	p.over()
	w := p.c.AnswerTo(p.Ask, code, remark)
	broker := int64(0)
	if p.slave {
		broker = 1
	}
	w.Int("suggestWhichBrokerId", broker)
	w.Int("nextBeginOffset", int64(next))
	w.Int("minOffset", int64(p.answer.Start))
	w.Int("maxOffset", int64(p.answer.Committed))
	w.Int("topicSysFlag", 0)
	w.Int("groupSysFlag", 0)
	return w
}

func (p *pull) found(next core.Offset, b *bodies) {
	reserved := p.reserved
	p.reserved = memory.Reservation{}
	p.header(wire.Success, next, "")
	if len(b.out) <= bodiesKeepMax {
		p.c.EndReserved(b.out, &reserved)
		return
	}
	p.c.EndShared(b.out, &reserved)
	b.out = nil
}

func (p *pull) empty(code int, next core.Offset, remark string) {
	p.c.f.figures.Broker(p.queue.Group).Missed()
	p.header(code, next, remark)
	p.c.End()
}

// moved answers a pull from an offset that is not there any more, or not yet.
func (p *pull) moved() {
	a := &p.answer
	end := a.Committed
	switch {
	case p.from < a.Start:
		p.empty(wire.PullOffsetMoved, a.Start, fmt.Sprintf("offset %d is below the minimum offset %d", p.from,
			a.Start))
	case p.from > end:
		p.empty(wire.PullOffsetMoved, max(end, a.Start), fmt.Sprintf("offset %d is above the maximum offset %d",
			p.from, end))
	default:
		p.empty(wire.PullNotFound, p.from, "no new message")
	}
}

// unavailable holds a pull while its queue has no leader: clients wait 3 s after an
// error, but ask again at once after PULL_NOT_FOUND.
func (p *pull) unavailable(now core.Now, why string) {
	p.discard()
	if now.Mono+pullRetry < p.hold {
		p.c.At(now.Mono+pullRetry, p.read)
		return
	}
	if a := &p.answer; tier.IsUnavailable(a.Err) { // the leader has answered, so the client can see its backlog
		p.answer = core.ReadAnswer{Start: a.Start, Committed: max(a.Committed, p.from)}
	} else {
		p.answer = core.ReadAnswer{Start: 0, Committed: p.from}
	}
	p.empty(wire.PullNotFound, p.from, fmt.Sprintf("queue %q is unavailable: %s", p.queue.Name, why))
}
