package pop

import (
	"bytes"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/front/position"
	"trine/internal/protocol/rocketmq/pop/ledger"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/tier"
)

// collect takes from what was read what fits; false: there is nothing to be written.
func (p *pop) collect(ts []*part, as []core.ReadAnswer) bool {
	var coder record.Coder
	defer coder.Close()
	left, bytes := p.most, p.s.o.Bytes
	var takes []*ledger.Take
	found := false
	for i, t := range ts {
		a := &as[i]
		t.end = t.from
		if !t.answered {
			t.stalled = true
			continue
		}
		t.stalled = tier.IsUnavailable(a.Err) || a.Err == nil && a.Diverging == nil && len(a.Batches) == 0 && t.from < a.Stable && !t.dropped
		if t.judge(a) && left > 0 && bytes > 0 {
			t.take = &ledger.Take{Key: t.d.Key, From: t.next, Next: max(t.next, t.from), Epoch: t.epoch,
				At: p.at, Until: p.at + p.invisible, Same: t.same, Attempt: p.attempt}
			if t.expired { // without an attempt, so that no repeated request takes them again
				t.take.Until, t.take.Attempt = p.at+DeadLetterMs, ""
			}
			if len(t.again) > 0 {
				p.collectAgain(&coder, t, a, left)
			} else {
				p.collectNew(&coder, t, a, left)
			}
			left -= len(t.take.New) + len(t.take.Again)
			if p.ranked && len(t.take.New) > 0 && t.end < a.Stable {
				left = 0 // the read has ended early, for example with an object, and the rest precedes all lower priorities
			}
			bytes -= len(t.out)
			t.rest = max(int64(a.Committed-t.take.Next), 0)
		}
		if t.take != nil && len(t.take.New)+len(t.take.Again) > 0 {
			found = true
			takes = append(takes, t.take)
		}
	}
	p.s.amend(ts)
	if p.purpose == taking {
		p.s.recordStarts(ts)
	}
	if !found || p.purpose != taking {
		return false
	}
	p.s.clerk.Take(takes, func(taken []bool, err error) {
		i := 0
		for _, t := range ts {
			if t.take != nil && len(t.take.New)+len(t.take.Again) > 0 {
				t.refused = !taken[i] || err != nil
				i++
			}
		}
		p.s.finish(p)
	})
	return true
}

// judge says whether an answer can be used; if not, what follows for the next try.
func (t *part) judge(a *core.ReadAnswer) bool {
	switch {
	case t.stream != nil && position.Outdated(t.stream, a):
		t.outdated = true
		return false
	case t.slave && t.from > a.Committed: // the master may have more
	case a.Diverging != nil:
		t.lost = &ledger.Seek{Key: t.d.Key, From: t.next, Next: min(a.Diverging.Base, t.next),
			Epoch: a.Diverging.Epoch}
		if a.Diverging.Epoch < 0 { // this leader knows nothing of the epoch
			t.lost.Next, t.lost.Epoch = min(a.Committed, t.next), 0
		}
	case core.KindOf(a.Err) == core.OutOfRange && t.from > a.Committed:
		t.lost = &ledger.Seek{Key: t.d.Key, From: t.next, Next: a.Committed}
	case core.KindOf(a.Err) == core.OutOfRange && t.from < a.Start:
		for _, h := range t.again {
			if h.Offset < a.Start {
				t.gone = append(t.gone, h.Held)
			}
		}
		if len(t.again) == 0 {
			t.lost = &ledger.Seek{Key: t.d.Key, From: t.next, Next: a.Start}
		}
	}
	if t.lost != nil {
		t.lost.Epoch = max(t.lost.Epoch, t.stream.History().Epoch)
	}
	return a.Err == nil && a.Diverging == nil
}

// collectAgain finds what is due, as far as it was read. In order, what is new comes behind it at once:
// nothing may be taken before that is settled.
func (p *pop) collectAgain(coder *record.Coder, t *part, a *core.ReadAnswer, most int) {
	left := t.again
	missing := func(below core.Offset) {
		for len(left) > 0 && left[0].Offset < below {
			t.gone = append(t.gone, left[0].Held)
			left = left[1:]
		}
	}
	var scratch []byte
	next, epoch, err := Visible(coder, a, t.from, func(b *record.Header, at core.Offset, r *core.Record) bool {
		if missing(at); len(left) == 0 {
			return p.order && !t.expired && (at < t.next || p.takeNew(t, b, at, r, most-len(t.take.Again), &scratch))
		}
		if left[0].Offset != at {
			return true
		}
		if len(t.take.Again) >= most { // other queues have filled the response
			return false
		}
		h := left[0]
		left = left[1:]
		if h.At >= p.at {
			return true // taken in this very moment
		}
		count := h.Count + 1
		if t.same {
			count = max(h.Count, 0)
		}
		var m wire.Message
		m, scratch = p.s.o.Store.Stored(b, r, scratch[:0], t.d.q.Load(), at, p.c.Local)
		m.Reconsumed += count
		t.take.Again = append(t.take.Again, h.Held)
		if t.expired {
			m.Body, m.Props = bytes.Clone(m.Body), bytes.Clone(m.Props)
			t.dead = append(t.dead, m)
			return true
		}
		t.add(&m, int64(count))
		return true
	})
	if err != nil { // they were read once, so they stay held
		p.s.core.Streams().ReportUndecodable(t.d.Stream, next-1, err)
	} else {
		missing(next)
	}
	if len(left) == 0 && next > t.next {
		t.take.Next, t.take.Epoch = next, max(epoch, t.stream.History().Epoch)
	}
}

// takeNew takes a message that nobody had yet, if the filter wants it; false where there is no room.
func (p *pop) takeNew(t *part, b *record.Header, at core.Offset, r *core.Record, most int,
	scratch *[]byte) bool {
	if len(t.take.New) >= most || len(t.out) > 0 && len(t.out)+len(r.Value) > p.s.o.Bytes {
		return false
	}
	var m wire.Message
	m, *scratch = p.s.o.Store.Stored(b, r, (*scratch)[:0], t.d.q.Load(), at, p.c.Local)
	if p.filter.Matches(m.Props) {
		t.take.New = append(t.take.New, at)
		t.add(&m, 0)
	}
	return true
}

func (t *part) add(m *wire.Message, count int64) {
	t.out = wire.AppendMessage(t.out, m)
	t.counts = append(t.counts, m.QueueOffset, count)
}

// collectNew finds what nobody had yet and the filter wants.
func (p *pop) collectNew(coder *record.Coder, t *part, a *core.ReadAnswer, most int) {
	var scratch []byte
	next, epoch, err := Visible(coder, a, t.from, func(b *record.Header, at core.Offset, r *core.Record) bool {
		return p.takeNew(t, b, at, r, most, &scratch)
	})
	if err != nil {
		p.s.core.Streams().ReportUndecodable(t.d.Stream, next-1, err)
	}
	if t.end = next; next > t.from {
		t.take.Next, t.take.Epoch = next, max(epoch, t.stream.History().Epoch)
	}
}

// Visible calls fn for the records of a read that consumers may see, from an offset on,
// until it gives false. next is behind the last that was looked at, epoch that one's.
func Visible(coder *record.Coder, a *core.ReadAnswer, from core.Offset,
	fn func(b *record.Header, at core.Offset, r *core.Record) bool) (next core.Offset, epoch core.Epoch, err error) {
	next = from
	aborted := convert.Aborted(a.Aborted)
	for _, batch := range a.Batches {
		h, err := record.Parse(batch)
		if err != nil {
			return next, epoch, err
		}
		full := false
		if !aborted.Pass(&h, batch) {
			err = coder.Each(batch, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
				if at < from {
					return true
				}
				if full = !fn(&h, at, r); !full {
					next = at + 1
				}
				return !full
			})
		}
		if next > h.Base || !full {
			epoch = h.Epoch
		}
		if full {
			return next, epoch, err
		}
		next = max(next, h.Next())
		if err != nil {
			return next, epoch, err
		}
	}
	return next, epoch, nil
}
