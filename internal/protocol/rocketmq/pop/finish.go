package pop

import (
	"strconv"

	"trine/internal/core"
	"trine/internal/front/position"
	"trine/internal/protocol/rocketmq/pop/ledger"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/tier"
	"trine/internal/util/memory"
)

// amend writes down what was found to be otherwise than the ledger has it, and notes
// how far the filter passed.
func (s *Service) amend(ts []*part) {
	var entries [][]byte
	for _, t := range ts {
		if len(t.gone) > 0 {
			entries = append(entries, ledger.Settle(t.d.Key, t.gone))
		}
		if t.lost != nil && t.next >= 0 {
			entries = append(entries, t.lost.Encode())
		}
	}
	if len(entries) > 0 {
		s.clerk.Write(entries, nil)
	}
}

// finish leaves the counters and answers, or stays in line. No connection is locked.
func (s *Service) finish(p *pop) {
	found, reserved := p.has(), p.reserved
	p.reserved = memory.Reservation{}
	defer reserved.Release()
	now := p.c.W.Now()
	var wake []*counter
	s.mu.Lock()
	again, pause, unplaced := p.again, false, false
	for _, t := range p.parts {
		d := t.d
		d.busy = t.stalled || t.truncated
		current := t.stream.History().Epoch >= d.epoch
		if t.lost != nil && current {
			d.begin, d.passed = t.lost.Next, 0
		}
		if current && t.take != nil && len(t.take.New) == 0 && len(t.again) == 0 && t.end > t.from {
			d.passed, d.passedAt, d.passer = t.end, t.next, p.passer
		}
		d.seen = max(t.end, t.next, 0)
		again = again || t.refused || d.more || len(t.dead) > 0 || t.end > t.from && t.rest > 0
		pause = pause || t.lost != nil || len(t.gone) > 0 || t.outdated
		unplaced = unplaced || t.next < 0 && t.from < 0
		if found && (p.purpose != taking || d.more || t.rest > 0 || len(t.again) > 0 || t.refused) {
			wake = append(wake, d)
		}
	}
	parts, incomplete := p.parts, p.repeatsForDropped()
	expired := now.Mono >= p.until || p.canceled
	p.working = found // another try would change the time that the answer reports
	s.mu.Unlock()
	defer s.trySkipped(parts)
	s.deadLetter(p.group, parts)
	for _, t := range parts {
		if t.stalled {
			s.awaitDownload(t.d, t.from)
		} else if t.truncated {
			s.rewind(t)
		}
	}
	switch {
	case found:
		s.answer(p, parts)
	case incomplete:
		s.try(p)
		return
	case expired:
		if s.leave(p, true) { // if another goroutine has begun a new try, that one responds
			p.c.Locked(func(core.Now) { p.none(false) })
		}
	case pause: // until the ledger has what was found
		s.o.Node.After(retryEvery, func(core.Now) { s.try(p) })
		return
	case unplaced:
		s.o.Node.After(retryEvery, func(core.Now) { s.start(p) })
		return
	case again:
		s.try(p)
		return
	}
	for _, d := range wake {
		s.wake(d)
	}
	for _, t := range parts {
		if !t.blocked && !t.stalled && !t.truncated {
			s.watch(t.d)
		}
	}
}

// trySkipped repeats the tries that found these counters busy and belong to requests without a polling time. Such a
// request has no timer, and its line is not woken while the queue is empty.
func (s *Service) trySkipped(parts []*part) {
	var skipped []*pop
	s.mu.Lock()
	for _, t := range parts {
		for _, p := range t.d.line {
			if p.skipped {
				p.skipped, skipped = false, append(skipped, p)
			}
		}
	}
	s.mu.Unlock()
	for _, p := range skipped {
		s.try(p)
	}
}

func (p *pop) has() bool {
	for _, t := range p.parts {
		if !t.refused && len(t.out) > 0 {
			return true
		}
	}
	return false
}

// bucketRetry is how long a queue is left out of all requests after a download has failed.
const bucketRetry = 3 * core.Second

// awaitDownload frees a busy counter once its next messages have arrived from tiered storage. Until then, requests
// take messages from their other queues without waiting for this one.
func (s *Service) awaitDownload(d *counter, from core.Offset) {
	r := core.Read{Parts: []core.ReadPart{{Stream: d.Stream, From: from, BytesMax: 1}}, BytesMax: 1, Stable: true, FailFast: true,
		Copy: s.o.Available.SlaveServes(d.q.Load().Stream.Load())}
	s.core.Log().Read(r, func(as []core.ReadAnswer) {
		pause := retryEvery
		if tier.IsUnavailable(as[0].Err) {
			pause = bucketRetry
		}
		s.freeAfter(pause, d)
	})
}

// rewind moves a group's position into the current history of a log that was truncated, and then frees its busy counter.
// Deliveries of the lost messages end.
func (s *Service) rewind(t *part) {
	position.Resolve(s.core.Log(), t.stream, t.next, t.epoch, func(to core.Offset, err error) {
		if err != nil {
			s.freeAfter(retryEvery, t.d)
			return
		}
		seek := ledger.Seek{Key: t.d.Key, From: t.next, Next: to, Epoch: t.stream.History().Epoch}
		s.clerk.Write([][]byte{seek.Encode()}, func(error) { s.freeAfter(retryEvery, t.d) })
	})
}

// freeAfter frees a busy counter after a pause, and wakes its line.
func (s *Service) freeAfter(pause core.Time, d *counter) {
	s.o.Node.After(pause, func(core.Now) {
		s.mu.Lock()
		d.busy = false
		s.mu.Unlock()
		s.wake(d)
	})
}

// watch waits for the next message, while somebody stands in line for it.
func (s *Service) watch(d *counter) {
	s.mu.Lock()
	if d.watched || len(d.line) == 0 {
		s.mu.Unlock()
		return
	}
	d.watched = true
	from := max(d.seen, d.passed)
	s.mu.Unlock()
	r := core.Read{Parts: []core.ReadPart{{Stream: d.Stream, From: from, BytesMax: 1}}, BytesMin: 1,
		BytesMax: 1, Wait: 20 * core.Second, Stable: true, Copy: s.o.Available.SlaveServes(d.q.Load().Stream.Load())}
	s.core.Log().Read(r, func(as []core.ReadAnswer) {
		next := func(core.Now) {
			s.mu.Lock()
			d.watched = false
			s.mu.Unlock()
			if as[0].Err != nil || len(as[0].Batches) > 0 {
				s.wake(d) // who tries watches again
				return
			}
			s.watch(d)
		}
		if as[0].Err != nil {
			s.o.Node.After(retryEvery, next)
			return
		}
		next(core.Now{})
	})
}

// answer gives the messages out.
func (s *Service) answer(p *pop, parts []*part) {
	if !s.leave(p, false) {
		s.releaseUndelivered(p, parts)
		return
	}
	var starts, offsets, counts, out []byte
	rest := int64(0)
	for _, t := range parts {
		rest += t.rest
		if t.refused || len(t.out) == 0 {
			continue
		}
		id := strconv.Itoa(t.d.q.Load().ID)
		var os []int64
		least := t.counts[1]
		for i := 0; i < len(t.counts); i += 2 {
			at, n := t.counts[i], t.counts[i+1]
			os, least = append(os, at), min(least, n)
			if n > 0 {
				counts = wire.AppendPlace(counts, "qo"+id+"%"+strconv.FormatInt(at, 10), n)
			}
		}
		starts = wire.AppendPlace(starts, id, os[0])
		offsets = wire.AppendPlace(offsets, id, os...)
		counts = wire.AppendPlace(counts, id, least)
		if out == nil {
			out = t.out
		} else {
			out = append(out, t.out...)
		}
		if p.purpose != noticing {
			s.o.Node.CountDelivered(p.group, t.d.q.Load(), len(os), len(t.out))
		}
		t.out = nil // timers refer to the request until its polling time is over
	}
	connected := false
	p.c.Locked(func(core.Now) {
		connected = true
		if p.Oneway {
			return
		}
		if p.purpose == noticing {
			w := p.c.AnswerTo(p.Ask, wire.Success, "")
			w.Bool("hasMsg", true)
			w.Bool("pollingFull", false)
			p.c.End()
			return
		}
		w := p.header(wire.Success, "FOUND", rest)
		if p.purpose == taking {
			w.Bytes("startOffsetInfo", starts)
			w.Bytes("msgOffsetInfo", offsets)
			if p.order {
				w.Bytes("orderCountInfo", counts)
			}
		}
		p.c.EndBody(out)
	})
	if !connected {
		s.releaseUndelivered(p, parts)
	}
}
