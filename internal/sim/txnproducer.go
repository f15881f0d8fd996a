package sim

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/core/record"
)

// transactor is a producer with one transaction after the other.
type transactor struct {
	c      *coordinator
	id     int64
	epoch  int16
	strict bool // each transaction has its own epoch
	seq    map[*subject]int32
	count  int
	now    *txn // nil: between two
	last   *txn
	since  core.Time // its present batch is on the way
}

func (c *coordinator) produce(id int64, strict bool) {
	p := &transactor{c: c, id: id, strict: strict, seq: map[*subject]int32{}}
	c.all = append(c.all, p)
	c.w.After(c.w.between(0, 100*core.Millisecond), p.begin)
}

// patience is how long a producer tries to write a batch before it gives its transaction up.
const patience = 3 * core.Second

func (p *transactor) begin() {
	if p.c.stop {
		return
	}
	p.now = &txn{epoch: p.epoch, marker: p.epoch}
	if p.strict {
		p.now.marker++
	}
	p.write(p.now, 1+p.c.w.rng.IntN(6))
}

func valueOf(producer int64, i int) string { return fmt.Sprintf("t%d.%08d", producer, i) }

// write appends so many more batches, and ends the transaction.
func (p *transactor) write(t *txn, left int) {
	w := p.c.w
	if left == 0 {
		p.end(t, w.chance(75), false)
		return
	}
	s := p.c.streams[w.rng.IntN(len(p.c.streams))]
	var m record.Builder
	m.Reset(0, 0, core.Stamp(1_700_000_000_000+int64(w.now/core.Millisecond)))
	for range 1 + w.rng.IntN(3) {
		p.count++
		v := valueOf(p.id, p.count)
		t.values = append(t.values, txnValue{s, v})
		p.c.txns[v], s.sent[v] = t, true
		m.Add(&core.Record{Stamp: -1, Value: []byte(v)})
	}
	count := int32(m.Len())
	data := m.Finish()
	record.SetProducer(data, p.id, p.epoch, p.seq[s], true)
	p.since = w.now
	p.send(t, s, data, core.TxnAppend{Marker: -1, Strict: p.strict}, func() {
		p.seq[s] += count
		w.After(w.between(0, 30*core.Millisecond), func() { p.write(t, left-1) })
	})
}

// send tries until a batch is written, or nobody waits for it any more.
func (p *transactor) send(t *txn, s *subject, data []byte, as core.TxnAppend, done func()) {
	c, w := p.c, p.c.w
	if t.ended {
		return
	}
	if w.now-p.since > patience {
		p.end(t, false, true)
		return
	}
	if !p.strict { // else its batch could join the last transaction, of the same epoch
		if _, ok := c.join(p, t, s, unasked); !ok {
			w.After(20*core.Millisecond, func() { p.send(t, s, data, as, done) })
			return
		}
	}
	c.append(s, data, &as, func(a core.Appended, err error) {
		switch k := core.KindOf(err); {
		case t.ended:
		case err == nil || k == core.Duplicate:
			done()
		case k == core.NotBegun:
			p.ask(t, s, data, a.Base, done)
		case k == core.Fenced || k == core.Invalid:
			c.found(Refused, "%s: a batch of %d, epoch %d: %v", s.name, p.id, t.epoch, err)
			p.end(t, false, true)
		default:
			w.After(20*core.Millisecond, func() { p.send(t, s, data, as, done) })
		}
	})
}

// ask is what a front end does where a transaction would begin. Some answers come late: it writes all the same.
func (p *transactor) ask(t *txn, s *subject, data []byte, after core.Offset, done func()) {
	w := p.c.w
	d := w.between(0, 5*core.Millisecond)
	if w.chance(10) {
		d = w.between(0, lateMax)
	}
	after, ok := p.c.join(p, t, s, after)
	if !ok {
		w.After(20*core.Millisecond, func() { p.send(t, s, data, core.TxnAppend{Marker: -1, Strict: p.strict}, done) })
		return
	}
	as := core.TxnAppend{Begin: true, Marker: after, Strict: p.strict}
	w.After(d, func() {
		if t.ended {
			p.c.append(s, data, &as, func(core.Appended, error) {})
			return
		}
		p.send(t, s, data, as, done)
	})
}

// end ends a transaction. Who does not know what became of a batch goes on in another epoch.
func (p *transactor) end(t *txn, commit, anew bool) {
	if t.ended {
		return
	}
	if p.seeking() {
		p.c.w.After(20*core.Millisecond, func() { p.end(t, commit, anew) })
		return
	}
	if anew {
		t.marker = t.epoch + 1
	}
	if t.marker != p.epoch {
		p.epoch, p.seq = t.marker, map[*subject]int32{}
	}
	p.now = nil
	p.c.w.trace("producer %d, epoch %d: commit %v, %d values", p.id, t.epoch, commit, len(t.values))
	p.c.end(p, t, commit)
	p.c.w.After(p.c.w.between(0, 50*core.Millisecond), p.begin)
}
