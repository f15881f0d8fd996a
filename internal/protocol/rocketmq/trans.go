package rocketmq

import (
	"math"
	"strconv"
	"sync"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// A transaction's message first stands in its group's half topic, where no consumer
// sees it. The producer's word (code 37) copies it to where it belongs, and in both
// cases appends its half offset to the op topic. The node to which the group's clients
// are sent follows both, whoever leads them: it has the producers' connections. For what
// has no op in time it asks one of them (code 39); see check.go.
//
//	half ──▶ open ──op──▶ done
//	          │ ▲
//	          └─┘ every transactionCheckInterval: CheckTransaction to a producer

// halfGroup is the group under which the positions are stored, among consumers' offsets.
const halfGroup = "\x01half"

type transactions struct {
	f  *Front
	mu sync.Mutex
	at map[string]*halves // by broker group
}

// halves is what is known of one group's half topic.
type halves struct {
	half, op         *topology.Queue
	epoch            core.Epoch
	history          core.Truncation // of half, in epoch
	opHistory        core.Truncation // of op, when following it began
	nextHalf, nextOp core.Offset
	open             map[core.Offset]*openHalf
	done             map[core.Offset]interop.Op // ops seen before their halves
	doneFrom         core.Offset                // no op in done precedes it

	resumed openSnapshot // from which following began; zero if there was none
	firstOp core.Offset  // the stored position in op, which covers the transactions in resumed
	unsaved int          // records that were read since the last save
	saveAt  core.Time    // the earliest time for the next one

	checkAt core.Time   // the earliest time for another round of checks
	round   *checkRound // that waits for ops; nil if there is none
}

type openHalf struct {
	opsFrom   core.Offset // no earlier op refers to this half message or a later one
	stored    core.Stamp  // the timestamp of its record
	stamp     core.Stamp  // the same, unless that is in the future
	immunity  core.Stamp  // the message's own time until the first check; 0: the broker's
	producers string      // producer group and topic, which determine who can be asked
	id        string      // the message ID, for operators; "": it has none, or it is too long
	queue     int         // that the message is for
	checked   core.Stamp  // when the last check began; 0: none has
	checks    int64       // that reached a producer
	busy      bool        // a check or the abandonment is in progress
}

func (t *transactions) init(f *Front) { t.f, t.at = f, map[string]*halves{} }

// endTransaction takes code 37.
func (c *Conn) endTransaction(core.Now) {
	a := c.Ask()
	number, offset := wire.PhysicalParts(c.Cmd.Int("commitLogOffset", -1))
	q := c.f.view.Queue(number)
	verdict := c.Cmd.Int("commitOrRollback", 0)
	if verdict != wire.SysCommit && verdict != wire.SysRollback {
		c.FailTo(a, wire.Success, "") // not known yet: it is asked again
		return
	}
	if q == nil || q.Topic != topology.HalfTopic || q.Stream.Load() == nil {
		c.FailAfterSync(wire.SystemError, "find prepared transaction message failed")
		return
	}
	group, transactionID, messageID := c.Cmd.Str("producerGroup"), c.Cmd.Str("transactionId"), c.Cmd.Str("msgId")
	state, judge, peer := c.Cmd.Int("tranStateTableOffset", offset), c.f.acl.Later(&c.guard), c.Peer
	fail := func(remark string) { c.Locked(func(core.Now) { c.FailTo(a, wire.SystemError, remark) }) }
	// Producers do not wait for the response and may disconnect immediately, so only the response needs the connection.
	c.f.fetch(q.Stream.Load(), core.Offset(offset), func(m *content, stored core.Stamp, err error) {
		if err != nil {
			fail("find prepared transaction message failed: " + err.Error())
			return
		}
		key := string(m.prop(wire.PropUniqueKey))
		switch denial := judge(string(m.prop(wire.PropRealTopic)), auth.Write); {
		case denial != nil:
			c.Locked(func(core.Now) { acl.Deny(&c.Conn, a, denial) })
		case string(m.prop(wire.PropProducerGroup)) != group:
			fail("the producer group wrong")
		case state != offset:
			fail("the transaction state table offset wrong")
		case key != "" && transactionID != "" && key != transactionID && key != messageID: // a lost message's offset is reused
			fail("find prepared transaction message failed: the offset belongs to another transaction")
		default:
			now := c.W.Now()
			end := func(err error) {
				answer := func(err error) { c.Finish(a, err) }
				if err != nil {
					answer(err)
					return
				}
				c.f.deliver(topology.OpTopic, q.Group, 0, opFor(offset, stored, now.Wall, peer), answer)
			}
			if verdict == wire.SysCommit {
				c.f.commitHalf(q, offset, m, now, end)
			} else {
				end(nil)
			}
		}
	})
}

// opFor returns the message that marks the transaction at an offset of the half topic as ended.
func opFor(offset int64, stored, now core.Stamp, born wire.Host) *content {
	props := wire.AppendProp([]byte("TAGS\x01d\x02"), interop.PropHalfStored, strconv.FormatInt(int64(stored), 10))
	return &content{body: strconv.AppendInt(nil, offset, 10), props: props, bornMs: int64(now), born: born}
}

// commitHalf stores a half message in its topic, or in the timer queue if it has a delay, which begins now.
func (f *Front) commitHalf(half *topology.Queue, offset int64, m *content, now core.Now, done func(error)) {
	topic := string(m.prop(wire.PropRealTopic))
	id, _ := wire.ParseInt(m.prop(wire.PropRealQueue))
	m.props = wire.WithoutProps(nil, m.props, wire.PropRealTopic, wire.PropRealQueue, wire.PropCheckTimes)
	m.sysFlag = m.sysFlag&^wire.SysRollback | wire.SysCommit
	m.prepared = wire.PhysicalOf(half.Number, offset)
	if at, ok := deliverAt(m, now.Wall, math.MaxInt32*1000); ok && at > 0 {
		m.waitUntil(at, topic, int(id))
		f.deliver(topology.TimerTopic, half.Group, 0, m, done)
		return
	}
	group := half.Group
	if t := f.view.Topic([]byte(topic)); t != nil {
		if p := t.Part(group); p != nil {
			id = int64(p.DeliveryQueue(int(id)).ID)
		} else if q := f.reachable(t, group, int(id)); q != nil {
			group, id = q.Group, int64(q.ID)
		}
	}
	f.deliver(topic, group, int(id), m, done)
}

// tick follows the half topics of groups whose clients come here, and asks about what is due.
func (t *transactions) tick(now core.Now) {
	topic := t.f.view.Topic([]byte(topology.HalfTopic))
	if topic == nil {
		return
	}
	var check, begin, ops []*halves
	ours := make([]bool, len(topic.Parts))
	for i, p := range topic.Parts {
		ours[i] = !t.f.view.Inactive() && t.f.own.Speaks(t.f.view.Group(p.Group))
	}
	t.mu.Lock()
	for i, p := range topic.Parts {
		q := p.Queues[0]
		st := q.Stream.Load()
		if st == nil || !ours[i] {
			delete(t.at, p.Group)
			continue
		}
		h := t.at[p.Group]
		if h == nil || h.epoch != st.Epoch || h.half != q || h.op != nil && h.op.Stream.Load().History() != h.opHistory {
			h = &halves{half: q, epoch: st.Epoch, history: st.History(), nextHalf: -1, open: map[core.Offset]*openHalf{},
				done: map[core.Offset]interop.Op{}}
			t.at[p.Group] = h
			begin = append(begin, h)
			continue
		}
		if h.op == nil && h.nextHalf >= 0 {
			if h.op = t.f.queueAt(topology.OpTopic, p.Group, 0); h.op != nil {
				h.opHistory = h.op.Stream.Load().History()
				ops = append(ops, h)
			}
		}
		check = append(check, h)
	}
	t.mu.Unlock()
	for _, h := range begin {
		t.begin(h)
	}
	for _, h := range ops {
		t.followOps(h)
	}
	for _, h := range check {
		t.save(h, now)
		t.checkIfDue(h, now)
	}
}

// begin loads the positions and follows both topics.
func (t *transactions) begin(h *halves) {
	load := func(q *topology.Queue, then func(core.Offset)) {
		t.f.offsets.resolve(halfGroup, q, func(at core.Offset, _ bool, err error) {
			if err != nil {
				t.beginLater(h)
				return
			}
			then(at)
		})
	}
	t.f.offsets.current(func(err error) {
		if err != nil {
			t.beginLater(h)
			return
		}
		op := t.f.queueAt(topology.OpTopic, h.half.Group, 0)
		if op == nil {
			load(h.half, func(at core.Offset) { t.start(h, at, nil, 0, openSnapshot{}) })
			return
		}
		loadHalf := func(opAt core.Offset) {
			load(h.half, func(at core.Offset) {
				t.carryOver(t.loadSnapshot(h), h.half.Stream.Load(), op.Stream.Load(), func(s openSnapshot) { t.start(h, at, op, opAt, s) })
			})
		}
		t.mu.Lock()
		h.opHistory = op.Stream.Load().History()
		t.mu.Unlock()
		load(op, loadHalf) // in this order, a concurrent save cannot make it skip ops
	})
}

// beginLater repeats begin, unless h has been replaced by then.
func (t *transactions) beginLater(h *halves) {
	t.f.after(200*core.Millisecond, func(core.Now) {
		t.mu.Lock()
		current := t.at[h.half.Group] == h
		t.mu.Unlock()
		if current {
			t.begin(h)
		}
	})
}

// start follows the half topic, and the op topic if there is one, from the given offsets.
func (t *transactions) start(h *halves, at core.Offset, op *topology.Queue, opAt core.Offset, snapshot openSnapshot) {
	t.mu.Lock()
	h.nextHalf, h.nextOp, h.firstOp, h.op = at, opAt, opAt, op
	if len(snapshot.open) > 0 && snapshot.logs == h.logs() {
		h.resumed, h.nextOp = snapshot, snapshot.nextOp
	}
	t.mu.Unlock()
	t.follow(h, h.half, &h.nextHalf, h.takeHalf)
	if op != nil {
		t.followOps(h)
	}
}

func (t *transactions) followOps(h *halves) { t.follow(h, h.op, &h.nextOp, h.takeOp) }

// follow reads a topic for as long as h counts; take is called under t.mu.
func (t *transactions) follow(h *halves, q *topology.Queue, next *core.Offset,
	take func(at core.Offset, r *core.Record)) {
	st := q.Stream.Load()
	t.mu.Lock()
	size := scheduleBytes
	if q == h.half && h.nextHalf < h.resumed.nextHalf {
		h.nextHalf, size = h.resumed.skipEnded(h.nextHalf), snapshotReadBytes
	}
	current, from := t.at[h.half.Group] == h, *next
	t.mu.Unlock()
	if st == nil || !current {
		return
	}
	again := func() { t.follow(h, q, next, take) }
	r := core.Read{Parts: []core.ReadPart{{Stream: st.ID, From: from, BytesMax: size}},
		BytesMin: 1, BytesMax: size, Wait: 20 * core.Second}
	t.f.core.Log().Read(r, func(as []core.ReadAnswer) {
		a := &as[0]
		if a.Err != nil && !(core.KindOf(a.Err) == core.OutOfRange && from < a.Start) {
			t.f.after(200*core.Millisecond, func(core.Now) { again() })
			return
		}
		t.mu.Lock()
		*next = max(from, a.Start)
		if q == h.half && from < a.Start {
			h.dropOpsBelow(a.Start)
		}
		for _, b := range a.Batches {
			if err := record.Each(b, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
				if at >= *next {
					take(at, r)
					*next = at + 1
					h.unsaved++
				}
				return true
			}); err != nil {
				t.f.o.Log.Error("failed to read transactions", "stream", q.Name, "err", err)
			}
		}
		t.mu.Unlock()
		again()
	})
}

func (h *halves) takeHalf(at core.Offset, r *core.Record) {
	op, found := h.done[at]
	delete(h.done, at)
	if found && op.Ends(r.Stamp) || h.resumed.skipEnded(at) != at {
		return
	}
	m := content{}
	m.read(nil, r, nil)
	o := &openHalf{stored: r.Stamp, stamp: r.Stamp,
		producers: string(m.prop(wire.PropProducerGroup)) + "\x00" + string(m.prop(wire.PropRealTopic))}
	if s, ok := wire.ParseInt(m.prop(wire.PropCheckImmunity)); ok && s > 0 {
		o.immunity = core.Stamp(min(s, math.MaxInt32) * 1000)
	}
	if id := m.prop(wire.PropUniqueKey); len(id) <= halfIDMax {
		o.id = string(id)
	}
	queue, _ := wire.ParseInt(m.prop(wire.PropRealQueue))
	o.queue = int(queue)
	o.opsFrom = h.unmatchedOp()
	if at < h.resumed.nextHalf {
		o.opsFrom = h.firstOp
	}
	h.open[at] = o
}

func (h *halves) takeOp(opAt core.Offset, r *core.Record) {
	op, ok := interop.ParseOp(r)
	at := op.Half
	switch {
	case !ok, h.resumed.skipEnded(at) != at:
	case at >= h.nextHalf:
		if len(h.done) == 0 {
			h.doneFrom = opAt
		}
		h.done[at] = op
	case h.open[at] != nil && op.Ends(h.open[at].stored):
		delete(h.open, at)
	}
}

// resumeCheck takes code 323: producers are asked again about a transaction that was given up.
func (c *Conn) resumeCheck(core.Now) {
	a, id := c.Ask(), c.Cmd.Str("msgId")
	_, physical, err := wire.ParseMessageID([]byte(id))
	number, offset := wire.PhysicalParts(physical)
	q := c.f.view.Queue(number)
	if err != nil || q == nil || q.Topic != topology.CheckMaxTopic || q.Stream.Load() == nil {
		if err != nil || !c.AfterSync() {
			c.Fail(wire.SystemError, "no half message that exceeded the transaction check limit has the ID "+id)
		}
		return
	}
	c.f.fetch(q.Stream.Load(), core.Offset(offset), func(m *content, _ core.Stamp, err error) {
		answer := func(err error) { c.Finish(a, err) }
		if err != nil {
			answer(err)
			return
		}
		c.f.deliver(topology.HalfTopic, q.Group, 0, m, answer)
	})
}
