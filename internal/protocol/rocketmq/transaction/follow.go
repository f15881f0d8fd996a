package transaction

import (
	"maps"
	"math"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

const (
	readBytes  = 256 << 10
	retryDelay = 200 * core.Millisecond
)

// checker has the open transactions of one broker. Tick replaces it if the half topic gets a new leader, or the op topic is
// truncated.
type checker struct {
	broker             string
	halfQueue, opQueue *topology.Queue // opQueue is nil until the op topic exists
	epoch              core.Epoch      // of the half queue
	halfHistory        core.Truncation
	opHistory          core.Truncation

	nextHalf, nextOp core.Offset                      // the next messages to read; nextHalf is -1 until the checkpoint is loaded
	open             map[core.Offset]*openTransaction // by the offset of the half message
	earlyOps         map[core.Offset]interop.Op       // the ops that were read before their half messages, by the same offset
	firstEarlyOp     core.Offset                      // no op in earlyOps precedes it

	restored   snapshot    // from the checkpoint; zero if that had none
	restoredOp core.Offset // the checkpoint's position in the op topic, which covers the transactions in restored
	unsaved    int         // messages that were read since the last checkpoint
	nextSave   core.Time   // the earliest time for the next one
	nextTrim   core.Time

	round     *checkRound // that waits for op messages, or nil
	nextRound core.Time   // the earliest time for another one
}

// openTransaction is a half message without an op message.
type openTransaction struct {
	producerGroup string
	topic         string // the real one
	queueID       int
	messageID     string // for operators; "" if it has none, or that is too long

	stored   core.Stamp  // the timestamp of the half message
	began    core.Stamp  // the same, unless that is in the future
	immunity core.Stamp  // the message's own time until the first check, or 0
	firstOp  core.Offset // no earlier op refers to this half message or a later one

	lastCheck core.Stamp // when the last check began, or 0
	checks    int64      // that have reached a producer
	busy      bool       // a check or the abandonment is in progress
}

// checkerFor returns the checker for a half queue, which it creates or replaces if necessary. If this node should not run one,
// it removes the checker and returns nil.
func (s *Service) checkerFor(q *topology.Queue, routedHere bool) (_ *checker, created bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	stream, c := q.Stream.Load(), s.checkers[q.Group]
	if stream == nil || !routedHere {
		delete(s.checkers, q.Group)
		return nil, false
	}
	if c != nil && c.epoch == stream.Epoch && c.halfQueue == q && (c.opQueue == nil || c.opQueue.Stream.Load().History() == c.opHistory) {
		return c, false
	}
	if s.checkers == nil {
		s.checkers = map[string]*checker{}
	}
	s.checkers[q.Group] = &checker{broker: q.Group, halfQueue: q, epoch: stream.Epoch, halfHistory: stream.History(), nextHalf: -1,
		open: map[core.Offset]*openTransaction{}, earlyOps: map[core.Offset]interop.Op{}}
	return s.checkers[q.Group], true
}

// followNewOpTopic starts to follow an op topic that was created after the checker had started.
func (s *Service) followNewOpTopic(c *checker) {
	var created *topology.Queue
	s.mu.Lock()
	if c.opQueue == nil && c.nextHalf >= 0 {
		if created = s.Store.Queue(topology.OpTopic, c.broker, 0); created != nil {
			c.opQueue, c.opHistory = created, created.Stream.Load().History()
		}
	}
	s.mu.Unlock()
	if created != nil {
		s.follow(c, created, &c.nextOp, c.applyOp)
	}
}

// follow reads a queue from *next on until the checker is removed. It calls apply for each message, with s.mu held.
func (s *Service) follow(c *checker, q *topology.Queue, next *core.Offset, apply func(core.Offset, *core.Record)) {
	stream, size := q.Stream.Load(), readBytes
	s.mu.Lock()
	if q == c.halfQueue && c.nextHalf < c.restored.nextHalf {
		c.nextHalf, size = c.restored.skipEnded(c.nextHalf), snapshotReadBytes
	}
	active, from := s.checkers[c.broker] == c, *next
	s.mu.Unlock()
	if stream == nil || !active {
		return
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: stream.ID, From: from, BytesMax: size}}, BytesMin: 1, BytesMax: size, Wait: 20 * core.Second}
	s.Node.Core.Log().Read(r, func(results []core.ReadAnswer) {
		a := &results[0]
		expired := from < a.Start // retention has deleted unread messages
		if a.Err != nil && !(core.KindOf(a.Err) == core.OutOfRange && expired) {
			s.Node.After(retryDelay, func(core.Now) { s.follow(c, q, next, apply) })
			return
		}
		s.mu.Lock()
		*next = max(from, a.Start)
		if q == c.halfQueue && expired {
			maps.DeleteFunc(c.earlyOps, func(half core.Offset, _ interop.Op) bool { return half < a.Start })
		}
		for _, b := range a.Batches {
			err := record.Each(b, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
				if at >= *next {
					apply(at, r)
					*next = at + 1
					c.unsaved++
				}
				return true
			})
			if err != nil {
				s.Node.Log.Error("failed to read transactions", "stream", q.Name, "err", err)
			}
		}
		s.mu.Unlock()
		s.follow(c, q, next, apply)
	})
}

// applyHalf opens the transaction of a half message, unless it is known to have ended.
func (c *checker) applyHalf(at core.Offset, r *core.Record) {
	op, hasOp := c.earlyOps[at]
	delete(c.earlyOps, at)
	if hasOp && op.Ends(r.Stamp) || c.restored.ended(at) {
		return
	}
	var m message.Message
	m.Decode(nil, r, nil)
	t := &openTransaction{producerGroup: string(m.Prop(wire.PropProducerGroup)), stored: r.Stamp, began: r.Stamp, firstOp: c.firstUnmatchedOp()}
	t.topic, t.queueID = m.Destination()
	if seconds, ok := wire.ParseInt(m.Prop(wire.PropCheckImmunity)); ok && seconds > 0 {
		t.immunity = core.Stamp(min(seconds, math.MaxInt32) * 1000)
	}
	if id := m.Prop(wire.PropUniqueKey); len(id) <= messageIDMax {
		t.messageID = string(id)
	}
	if at < c.restored.nextHalf {
		t.firstOp = c.restoredOp
	}
	c.open[at] = t
}

// applyOp ends the transaction of an op message. If the half message has not been read yet, it keeps the op until then.
func (c *checker) applyOp(at core.Offset, r *core.Record) {
	switch op, valid := interop.ParseOp(r); {
	case !valid, c.restored.ended(op.Half):
	case op.Half >= c.nextHalf:
		if len(c.earlyOps) == 0 {
			c.firstEarlyOp = at
		}
		c.earlyOps[op.Half] = op
	case c.open[op.Half] != nil && op.Ends(c.open[op.Half].stored):
		delete(c.open, op.Half)
	}
}

// firstUnmatchedOp returns the first op that can refer to a half message which has not been read yet.
func (c *checker) firstUnmatchedOp() core.Offset {
	if len(c.earlyOps) > 0 {
		return c.firstEarlyOp
	}
	return c.nextOp
}
