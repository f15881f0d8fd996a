package ledger

import (
	"encoding/binary"

	"trine/internal/core"
)

// load is what a copy keeps that begins where the stream was trimmed: the entries so
// far, and the parts of a sum as they come. Sums of two nodes may come in turns.
type load struct {
	start core.Offset
	early []kept
	sums  []*partial
}

type kept struct {
	at    core.Offset
	entry []byte
}

type partial struct {
	id    uint64
	below core.Offset
	parts uint64
	queue map[Key]*queue
	order []Key
}

func (d *load) keep(at core.Offset, entry []byte) {
	d.early = append(d.early, kept{at, append([]byte(nil), entry...)})
}

// sumBytes is about how large a part of a sum gets.
const sumBytes = 64 << 10

// Sum writes down what all entries so far come to, as entries of their own. Below At,
// as it is now, the stream may be trimmed once they hold. id is the caller's own.
func (l *Ledger) Sum(id uint64) (entries [][]byte) {
	var part uint64
	head := func() []byte {
		b := binary.AppendUvarint(begin(kindSum), id)
		b = binary.AppendUvarint(b, uint64(l.at))
		return binary.AppendUvarint(b, part)
	}
	b, open := head(), 0
	flush := func(last bool) {
		entries = append(entries, appendBool(append(b, 0), last)) // the list's end
		part++
		b, open = head(), 0
	}
	for _, k := range l.keys {
		q := l.queues[k]
		left := q.held[q.first:]
		for first := true; first || len(left) > 0; first = false {
			if open++; open > 1 && len(b) > sumBytes {
				flush(false)
			}
			var hs []Hold
			for len(left) > 0 && len(hs) < sumBytes/16 {
				if left[0].Until != gone {
					hs = append(hs, left[0])
				}
				left = left[1:]
			}
			b = appendQueue(append(b, 1), k, q, hs)
		}
	}
	flush(true)
	return entries
}

func appendQueue(b []byte, k Key, q *queue, hs []Hold) []byte {
	b = binary.AppendVarint(k.append(b), int64(q.next))
	b = appendText(binary.AppendVarint(b, int64(q.epoch)), q.attempt)
	b = binary.AppendUvarint(b, uint64(len(hs)))
	last := Hold{}
	for _, h := range hs {
		b = binary.AppendVarint(b, int64(h.Offset-last.Offset))
		b = binary.AppendVarint(b, int64(h.At-last.At))
		b = binary.AppendVarint(b, int64(h.Until-h.At))
		b = binary.AppendUvarint(b, uint64(uint32(h.Count)))
		last = h
	}
	return b
}

// sum takes a part of a sum. Who knows all already only notes that it is there.
func (l *Ledger) sum(in *input) bool {
	id, below, part := in.Uint(), core.Offset(in.Uint()), in.Uint()
	if in.Failed() {
		return false
	}
	p := &partial{}
	if l.load != nil {
		if p = l.load.partial(id, below, part); p == nil {
			return true // its beginning was trimmed, or it is older than that
		}
	}
	for in.Byte() == 1 && !in.Failed() {
		p.read(in, l.load != nil)
	}
	last := in.Byte() == 1
	if in.Failed() {
		return false
	}
	p.parts++
	if !last {
		return true
	}
	l.summed = max(l.summed, below)
	if l.load != nil {
		l.begin(p)
	}
	return true
}

func (d *load) partial(id uint64, below core.Offset, part uint64) *partial {
	if below < d.start {
		return nil
	}
	for _, p := range d.sums {
		if p.id == id && p.below == below && p.parts == part {
			return p
		}
	}
	if part != 0 {
		return nil
	}
	p := &partial{id: id, below: below, queue: map[Key]*queue{}}
	d.sums = append(d.sums, p)
	return p
}

// read takes one queue, or some more of what is held of it.
func (p *partial) read(in *input, keep bool) {
	k, next := in.key(), core.Offset(in.Int())
	epoch, attempt := core.Epoch(in.Int()), in.Text()
	hs := make([]Hold, in.Count(4))
	last := Hold{}
	for i := range hs {
		last.Offset += core.Offset(in.Int())
		last.At += core.Stamp(in.Int())
		last.Until = last.At + core.Stamp(in.Int())
		last.Count = int32(uint32(in.Uint()))
		hs[i] = last
	}
	if in.Failed() || !keep {
		return
	}
	q := p.queue[k]
	if q == nil {
		q = &queue{next: next, epoch: epoch, attempt: attempt, soonest: never}
		p.queue[k] = q
		p.order = append(p.order, k)
	}
	q.held = append(q.held, hs...)
	q.live += len(hs)
	for i := range hs {
		q.soonest = min(q.soonest, hs[i].Until)
	}
}

// begin goes on from a whole sum with the entries that it does not cover.
func (l *Ledger) begin(p *partial) {
	early := l.load.early
	l.load = nil
	l.queues, l.keys = p.queue, p.order
	for _, e := range early {
		if e.at >= p.below {
			l.apply(e.entry[1], newInput(e.entry[2:]))
		}
	}
}

// Summed gives below which a sum stands for all, as far as this copy has seen.
func (l *Ledger) Summed() core.Offset { return l.summed }
