package pop

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/front/position"
	"trine/internal/protocol/rocketmq/pop/ledger"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

// part is what one try looks for, and finds, at one counter.
type part struct {
	d       *counter
	stream  *core.Stream  // when the try began; nil: it was deleted
	slave   bool          // the master is unavailable, so a slave is read
	next    core.Offset   // of the ledger, as it is seen
	epoch   core.Epoch    // in which next is valid
	from    core.Offset   // where it reads
	again   []ledger.Hold // what is due: read instead of what is new
	same    bool          // it is the same attempt
	take    *ledger.Take
	counts  []int64 // how often each was delivered before
	out     []byte  // the messages
	dead    []wire.Message
	gone    []ledger.Held // due, and not there any more, or settled by now
	rest    int64         // messages behind
	end     core.Offset   // where it stopped reading
	lost    *ledger.Seek  // the stream does not go on where the ledger has it
	blocked bool          // nothing may be taken before something is settled or due
	refused bool
	stalled bool // its messages have yet to arrive from tiered storage or from another node
	expired bool // again has used up its retries, and goes to the dead-letter topic

	answered  bool // its read has returned in time
	dropped   bool // its batches were discarded, because the other parts have enough
	truncated bool // next belongs to an earlier history of the log, so nothing is read
	outdated  bool // the answer came from a leader that this node does not know yet
}

// start finds out where a new group begins, and tries.
func (s *Service) start(p *pop) {
	var unknown []*counter
	whole := s.clerk.With(func(l *ledger.Ledger) {
		for _, d := range p.counters {
			if l.Next(d.Key) < 0 {
				unknown = append(unknown, d)
			}
		}
	})
	if !whole {
		s.o.Node.After(retryEvery, func(core.Now) { s.start(p) })
		return
	}
	s.mu.Lock()
	rest := unknown[:0]
	for _, d := range unknown {
		if d.follow(d.q.Load().Stream.Load()); d.begin < 0 {
			rest = append(rest, d)
		}
	}
	s.mu.Unlock()
	if len(rest) == 0 {
		s.try(p)
		return
	}
	s.o.Offsets.Sync(func(error) { s.place(p, rest) })
}

// follow forgets the offsets in memory if they belong to an earlier history of the log. The caller holds Service.mu.
func (d *counter) follow(s *core.Stream) {
	if s.TruncatedSince(d.epoch) {
		d.epoch, d.begin, d.passed, d.seen = s.History().Epoch, -1, 0, 0
	}
}

// place finds where a group begins at the first of some queues, and goes on.
func (s *Service) place(p *pop, ds []*counter) {
	if len(ds) == 0 {
		s.try(p)
		return
	}
	d := ds[0]
	q := d.q.Load()
	history := q.Stream.Load().History()
	begin := func(at core.Offset, err error) { // after an error, the queue stays out of this try
		s.mu.Lock()
		if err == nil && d.epoch <= history.Epoch {
			d.begin = at
		}
		s.mu.Unlock()
		s.place(p, ds[1:])
	}
	s.o.Offsets.Resolve(d.Group, q, func(at core.Offset, known bool, err error) {
		if known {
			begin(at, err)
			return
		}
		s.o.Store.Boundary(q, core.FindStart, func(start core.Offset, err error) {
			if err != nil || p.fromStart || start == 0 {
				begin(start, err)
				return
			}
			s.o.Store.Boundary(q, core.FindEnd, func(end core.Offset, err error) {
				begin(max(end-1, start), err) // the last one, as RocketMQ
			})
		})
	})
}

// try looks at the counters that are free. What it finds none of, it stays in line for.
func (s *Service) try(p *pop) {
	s.mu.Lock()
	reserved := p.reserve()
	s.mu.Unlock()
	if reserved { // otherwise, the request that uses a counter wakes its line
		s.search(p)
	}
}

// reserve marks the request and its free counters as busy. If it returns true, the caller must call search.
// The caller holds Service.mu.
func (p *pop) reserve() bool {
	if p.told || p.working {
		p.again = true
		return false
	}
	p.parts, p.again = nil, false
	for _, d := range p.counters {
		if !d.busy {
			d.busy, d.more = true, false
			p.parts = append(p.parts, &part{d: d})
		}
	}
	p.working = len(p.parts) > 0
	p.skipped = !p.working && !p.waits
	return p.working
}

// search looks for messages at the counters that a request has reserved.
func (s *Service) search(p *pop) {
	if reason := s.o.Groups.ReadRefusal(p.group, p.topic); reason != "" {
		s.o.Node.After(0, func(core.Now) { s.refuse(p, reason) }) // a connection may be locked
		return
	}
	p.at = p.c.W.Now().Wall
	if !s.clerk.With(func(l *ledger.Ledger) { p.look(l) }) {
		s.o.Node.After(retryEvery, func(core.Now) { s.finish(p) })
		return
	}
	p.read()
}

// refuse fails a request whose group has lost access while it waited, and frees the counters that it has reserved.
func (s *Service) refuse(p *pop, reason string) {
	unanswered := s.leave(p, false)
	for _, t := range p.parts {
		s.freeAfter(0, t.d)
	}
	if unanswered {
		p.c.Locked(func(core.Now) { p.c.FailTo(p.Ask, wire.NoPermission, reason) })
	}
}

// look decides what is to be read at each counter.
func (p *pop) look(l *ledger.Ledger) {
	first := int(p.at) % len(p.parts) // not always the same
	p.parts = append(p.parts[first:len(p.parts):len(p.parts)], p.parts[:first]...)
	if p.ranked {
		slices.SortStableFunc(p.parts, func(a, b *part) int { return b.d.q.Load().ID - a.d.q.Load().ID })
	}
	for _, t := range p.parts {
		d := t.d
		t.next, t.epoch, t.from = l.Next(d.Key), l.Epoch(d.Key), l.Next(d.Key)
		t.stream = d.q.Load().Stream.Load()
		if t.next < 0 {
			t.epoch = t.stream.History().Epoch
		}
		t.gone = l.Passed(d.Key)
		held, due := l.Held(d.Key, p.at, !p.order, p.most+len(t.gone))
		if p.order {
			held, due = p.inOrder(l, t)
		} else {
			held = held[min(len(t.gone), len(held)):]
		}
		if dead := p.exhausted(held, t.same); len(dead) > 0 {
			held, t.expired = dead, true
		}
		p.s.mu.Lock()
		if d.follow(t.stream); t.from < 0 {
			t.from = d.begin
		} else {
			d.forgetStart()
		}
		if d.passer == p.passer && d.passedAt == t.next && d.passed > t.from {
			t.from = d.passed
		}
		d.due = due
		p.s.mu.Unlock()
		switch t.again = held; {
		case len(held) > 0:
			t.from = held[0].Offset
		case p.order && l.Live(d.Key) > len(t.gone) || l.Live(d.Key) >= heldMax:
			t.blocked, t.from = true, -1
		}
	}
}

// inOrder gives what may be given again where nothing may be overtaken: all that is
// held, once nobody has any of it, or it is the same who asks.
func (p *pop) inOrder(l *ledger.Ledger, t *part) (held []ledger.Hold, due core.Stamp) {
	held, _ = l.Held(t.d.Key, p.at, false, heldMax)
	held = held[min(len(t.gone), len(held)):]
	t.same = p.attempt != "" && l.Attempt(t.d.Key) == p.attempt
	for _, h := range held {
		if h.Until > p.at && !t.same {
			due = max(due, h.Until)
		}
	}
	if due > 0 {
		return nil, due
	}
	return held[:min(len(held), p.most)], 0
}

// read reads at all counters at once: one by one, since what is asked together is
// answered only where it is led.
func (p *pop) read() {
	var ts []*part
	for _, t := range p.parts {
		if t.stream.TruncatedSince(t.epoch) {
			t.from, t.again, t.gone, t.truncated = -1, nil, nil, true
		} else if t.from >= 0 {
			ts = append(ts, t)
		}
	}
	if len(ts) == 0 { // not at once: a connection may be locked
		p.s.o.Node.After(0, func(core.Now) { p.s.finish(p) })
		return
	}
	pending := p.beginRead(ts)
	most := max(p.s.o.Bytes/len(ts), convert.InlineMax)
	for i, t := range ts {
		part := core.ReadPart{Stream: t.d.Stream, From: t.from, BytesMax: most}
		if t.slave = p.s.o.Available.SlaveServes(t.stream); t.from == t.next && !t.slave {
			part.LastEpoch = position.LastEpoch(t.stream, t.epoch)
		}
		r := core.Read{Parts: []core.ReadPart{part}, BytesMax: most, Stable: true, Copy: t.slave, FailFast: true, Polling: true}
		p.s.core.Log().Read(r, func(one []core.ReadAnswer) {
			last := pending.receive(i, &one[0])
			if last {
				pending.finish()
			}
		})
	}
}

// found goes on with what was read.
func (p *pop) found(ts []*part, as []core.ReadAnswer, reserved memory.Reservation) {
	p.reserved = reserved
	weight := 0
	for i := range as {
		weight += convert.Weight(as[i].Batches)
	}
	if weight > convert.InlineMax {
		p.aside(func() bool { return p.collect(ts, as) })
		return
	}
	if !p.collect(ts, as) {
		p.s.finish(p)
	}
}

// aside has the connection's own goroutine do what takes long. do is false where
// nothing was found.
func (p *pop) aside(do func() bool) {
	s := p.s
	here := false
	p.c.Locked(func(now core.Now) {
		here = true
		s.mu.Lock()
		p.away = true
		s.mu.Unlock()
		p.c.At(now.Mono, func(core.Now) {
			s.mu.Lock()
			p.away = false
			s.mu.Unlock()
			if !do() {
				s.o.Node.After(0, func(core.Now) { s.finish(p) }) // the connection is locked
			}
		})
	})
	if !here {
		s.finish(p)
	}
}
