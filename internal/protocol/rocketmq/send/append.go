package send

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

const (
	appendsKeepMax = 16 // the capacity of Session.appends that an idle connection keeps
	retryInterval  = 20 * core.Millisecond
)

// pendingSend is a send that waits for its append to be committed.
type pendingSend struct {
	remoting.Ask
	queue   *topology.Queue // that stores the messages
	broker  *topology.Group
	queueID int // in the response: the requested queue, even if the message was diverted
	count   int // of messages
	bytes   int
	origin  core.Origin // 0 for a producer; OriginMoved if a consumer sends the message back, and then commits its offset
	began   core.Time

	recallHandle  string
	transactionID []byte
	delayed       delayedSend

	records    []core.Record // set if the send can be retried
	retryUntil core.Time
	onResult   func(error)   // if set, it replaces the response
	parked     *stalledQueue // if set, the send counts against that queue instead of the connection
}

// oneWayBytes returns the bytes that this package must charge to the connection. Package remoting charges only requests
// that get a response.
func (p *pendingSend) oneWayBytes() int {
	if p.Oneway && p.parked == nil {
		return p.bytes
	}
	return 0
}

// Receive must be called before the connection handles n bytes of requests.
func (s *Session) Receive(n int) { s.arena.Reset(n, len(s.pending) > len(s.free)) }

// Flush passes the batched appends to the core.
func (s *Session) Flush() {
	if len(s.appends) == 0 {
		return
	}
	s.service.Node.Core.Log().Append(s.appends)
	clear(s.appends)
	s.appends = s.appends[:0]
	if cap(s.appends) > appendsKeepMax {
		s.appends = nil
	}
}

// Unflushed reports whether appends wait for Flush.
func (s *Session) Unflushed() bool { return len(s.appends) > 0 }

// append adds the records of a send to the next Flush, or fails the send if its queue is unavailable.
func (s *Session) append(p pendingSend, records []core.Record) {
	stream := p.queue.Stream.Load()
	if stream == nil {
		s.fail(p, &core.Error{Op: "send", Name: p.queue.Name, Kind: core.Unavailable,
			Detail: "this node has not yet received the queue's metadata; retry the request"})
		return
	}
	err := s.service.Available.CheckWritable(p.queue, stream)
	if err == nil {
		err = s.parkIfStalled(&p, stream)
	}
	if err != nil {
		s.fail(p, err)
		return
	}
	if p.queue.Shared {
		for i := range records {
			records[i] = convert.Keyed(records[i])
		}
	}
	if p.began == 0 {
		p.began = s.conn.W.Now().Mono
	}
	if p.broker.Elects() && p.retryUntil == 0 {
		p.records, p.retryUntil = records, p.began+s.service.Timeout
	}
	s.conn.W.Owe(p.oneWayBytes())
	s.appends = append(s.appends, core.Append{Stream: stream.ID, Ack: core.AckCommit, Records: records, WaitMax: s.service.Timeout,
		Origin: cmp.Or(p.origin, core.OriginClient), To: s, Token: s.track(p)})
}

// track stores a send, and returns the token that Appended will get for it.
func (s *Session) track(p pendingSend) uint64 {
	if n := len(s.free); n > 0 {
		i := s.free[n-1]
		s.free, s.pending[i] = s.free[:n-1], p
		return uint64(i)
	}
	s.pending = append(s.pending, p)
	return uint64(len(s.pending) - 1)
}

// fail ends a send with an error of this node, as opposed to the result of an append.
func (s *Session) fail(p pendingSend, err error) {
	p.unpark(err)
	if p.onResult != nil {
		p.onResult(err)
		return
	}
	s.replyError(&p, err, false)
}

// Appended implements core.Appender. It responds to a send, or retries it.
func (s *Session) Appended(token uint64, result core.Appended, err error) {
	c, node := s.conn, s.service.Node
	c.W.Lock()
	defer c.W.Unlock()
	p := s.pending[token]
	if p.delayed.queue != nil && (err == nil || core.KindOf(err) == core.Unknown) { // after a timeout, it may be stored
		s.countDelayed(&p)
	}
	if c.Gone {
		return
	}
	s.pending[token] = pendingSend{}
	s.free = append(s.free, uint32(token))
	c.W.Owe(-p.oneWayBytes())
	stream := p.queue.Stream.Load()
	if err == nil {
		if stream != nil {
			node.Traffic.In(stream.ID, p.count, p.bytes)
		}
		node.Traffic.Committed(c.W.Now().Mono - p.began)
	} else if s.retry(p, err) {
		return
	}
	p.unpark(err)
	switch {
	case p.onResult != nil:
		p.onResult(err)
		c.Flush(core.Now{})
	case err != nil:
		s.replyError(&p, err, stream != nil && stream.Leader == node.ID())
	default:
		s.replyStored(&p, &result)
	}
	c.W.Wake()
}

// retry schedules another attempt if an append was refused during an election, and reports whether it did. Clients do not
// retry a send on the same queue.
func (s *Session) retry(p pendingSend, err error) bool {
	switch core.KindOf(err) {
	case core.NotLeader, core.NoLeader, core.Fenced, core.Refused, core.Unavailable: // nothing was appended
	default:
		return false
	}
	at := s.conn.W.Now().Mono + retryInterval
	if p.records == nil || at > p.retryUntil {
		return false
	}
	s.arena.Retain()
	s.conn.W.Owe(p.oneWayBytes())
	s.conn.At(at, func(core.Now) {
		s.conn.W.Owe(-p.oneWayBytes())
		s.append(p, p.records)
	})
	return true
}

// replyError responds with the code that RocketMQ uses for an error in the broker's mode.
func (s *Session) replyError(p *pendingSend, err error, isMaster bool) {
	s.service.Node.Figures.Broker(p.broker.Name).Failed()
	s.conn.FailTo(p.Ask, p.broker.Refused(err, isMaster), err.Error())
}

// replyStored responds to a send whose append is committed.
func (s *Session) replyStored(p *pendingSend, result *core.Appended) {
	c := s.conn
	s.service.Node.Figures.Sent(p.queue, p.count, p.bytes, c.W.Now().Mono-p.began)
	if p.Oneway {
		return
	}
	code, remark := p.broker.Stored(result, p.queue.Stream.Load()), ""
	if code != wire.Success {
		remark = "the message was stored only on the master"
	}
	w := c.AnswerTo(p.Ask, code, remark)
	ids := s.arena.Take(33 * p.count)
	for i := range p.count {
		if i > 0 {
			ids = append(ids, ',')
		}
		ids = wire.AppendMessageID(ids, &c.Local, wire.PhysicalOf(p.queue.Number, int64(result.Base)+int64(i)))
	}
	w.Bytes("msgId", ids)
	w.Int("queueId", int64(p.queueID))
	w.Int("queueOffset", int64(result.Base))
	if p.transactionID != nil {
		w.Bytes("transactionId", p.transactionID)
	}
	if p.recallHandle != "" {
		w.Str("recallHandle", p.recallHandle)
	}
	w.Str("MSG_REGION", s.service.Node.Region)
	w.Str("TRACE_ON", "true")
	c.End()
}

// stranded reports whether a producer waits for a result that this node cannot learn. A master that no other node can
// replace does know it: the message is stored, and the send ends with FLUSH_SLAVE_TIMEOUT.
func (p *pendingSend) stranded(r *front.Reach) bool {
	if p.queue == nil || p.onResult != nil {
		return false
	}
	stream := p.queue.Stream.Load()
	return stream != nil && stream.Policy.Election != core.ElectNone && !r.Serves(stream)
}

// Stranded reports whether a send waits for a queue that this node cannot reach.
func (s *Session) Stranded(r *front.Reach) bool {
	return slices.ContainsFunc(s.pending, func(p pendingSend) bool { return p.stranded(r) })
}

// FailStranded fails those sends, so that the producer repeats them at the address in its current route.
func (s *Session) FailStranded(r *front.Reach) {
	for i := range s.pending {
		if p := &s.pending[i]; p.stranded(r) {
			s.fail(*p, &core.Error{Op: "send", Name: p.queue.Name, Kind: core.Unknown, Detail: r.Reason()})
			p.records, p.onResult = nil, func(error) {} // the append's result must not cause a second response
		}
	}
}

// A connection is not read while too many of its bytes are pending. So that one queue cannot stop the others, the
// sends to a stalled queue are parked: they count against a limit of their own instead.
const (
	stallTime          = 500 * core.Millisecond // a queue is stalled once a send has waited this long
	stallCheckInterval = stallTime / 2
	// StalledBytesMax limits the parked sends of each connection and queue. One more send may exceed it.
	StalledBytesMax = 4 << 20
)

// stalledQueue is a queue that does not respond to a connection's sends.
type stalledQueue struct {
	reserved memory.Reservation // for the sends that wait for it
	failing  bool               // its last send has failed
}

// markStalled returns the state of a queue, which is stalled from now on.
func (s *Session) markStalled(q *topology.Queue) *stalledQueue {
	if s.stalled == nil {
		s.stalled = map[*topology.Queue]*stalledQueue{}
	}
	if s.stalled[q] == nil {
		s.stalled[q] = &stalledQueue{}
		s.stalled[q].reserved, _ = s.service.Node.Account.TryReserve(memory.Retries, 0)
	}
	return s.stalled[q]
}

// parkIfStalled parks a send if its queue is stalled. Beyond the limit, it returns an error if the queue is down. A queue
// that is only slow or electing a leader blocks the connection instead, because one-way messages would otherwise be lost.
func (s *Session) parkIfStalled(p *pendingSend, stream *core.Stream) error {
	q, isRetry := s.stalled[p.queue], p.records != nil
	if isRetry && s.conn.W.Now().Mono-p.began >= stallTime {
		q = s.markStalled(p.queue)
	}
	if !s.checksForStall {
		s.checksForStall = true
		s.conn.At(s.conn.W.Now().Mono+stallCheckInterval, s.checkStalls)
	}
	if q == nil || p.onResult != nil || s.park(p, q) {
		return nil
	}
	awaitsElection := p.Oneway && stream.Policy.Election != core.ElectNone
	if !q.failing && (awaitsElection || stream.Leader != 0 && s.service.Available.Alive(stream.Leader)) {
		return nil
	}
	return &core.Error{Op: "send", Name: p.queue.Name, Kind: core.NoLeader,
		Detail: "the queue is unavailable, and too many messages are waiting for it"}
}

// park charges a send to its queue instead of the connection, and reports whether it fits.
func (s *Session) park(p *pendingSend, q *stalledQueue) bool {
	if p.parked == nil && q.reserved.Bytes() < StalledBytesMax && q.reserved.TryGrow(p.bytes) {
		p.parked = q
		s.conn.Park(&p.Ask)
	}
	return p.parked != nil
}

// unpark records the final result of a send in its stalled queue, if it has one.
func (p *pendingSend) unpark(err error) {
	if q := p.parked; q != nil {
		q.failing = err != nil
		q.reserved.Resize(q.reserved.Bytes() - p.bytes)
	}
}

// checkStalls finds the queues that have stalled or recovered. It repeats while sends are pending.
func (s *Session) checkStalls(now core.Now) {
	for queue, q := range s.stalled {
		if q.reserved.Bytes() == 0 {
			q.reserved.Release()
			delete(s.stalled, queue)
		}
	}
	for i := range s.pending {
		if p := &s.pending[i]; p.queue != nil && now.Mono-p.began >= stallTime {
			s.markStalled(p.queue)
		}
	}
	for i := range s.pending {
		p := &s.pending[i]
		if q, charged := s.stalled[p.queue], p.oneWayBytes(); q != nil && p.onResult == nil {
			s.park(p, q)
			s.conn.W.Owe(p.oneWayBytes() - charged)
		}
	}
	s.checksForStall = len(s.pending) > len(s.free) || len(s.stalled) > 0
	if s.checksForStall {
		s.conn.At(now.Mono+stallCheckInterval, s.checkStalls)
	}
}

// Close releases the memory of a connection that has ended.
func (s *Session) Close() {
	for _, q := range s.stalled {
		q.reserved.Release()
	}
}
