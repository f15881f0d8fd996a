package stream

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

// OpenMax bounds the transactions that are open in one stream, whose producers cannot be forgotten, and
// AbortedMax those that were rolled back: they are known until their messages have expired.
const (
	OpenMax    = ProducersMax / 2
	AbortedMax = 1 << 20
)

// untold is what is known of a batch's transaction where its sender says nothing.
var untold = core.TxnAppend{Marker: -1}

// opened is a transaction that began here. It may have ended: then its producer's open is another.
type opened struct {
	producer int64
	first    core.Offset
}

// aborted is a transaction that was rolled back.
type aborted struct {
	producer    int64
	first, last core.Offset // last: of the marker
	beyond      core.Offset // whatever was aborted later begins here or above
}

// begin takes in the first batch of a transaction.
func (m *Memory) begin(id int64, p *producer, at core.Offset) {
	p.open = at
	m.open++
	if len(m.opened) > 2*m.open+16 {
		m.opened = slices.DeleteFunc(m.opened, m.over)
	}
	m.opened = append(m.opened, opened{id, at})
}

// over reports whether a transaction has ended.
func (m *Memory) over(o opened) bool {
	p := m.producers.get(o.producer)
	return p == nil || p.open != o.first
}

// end takes in a marker.
func (m *Memory) end(id int64, p *producer, e *core.Entry) {
	k, coordinator := record.Ending(e.Data)
	if k == record.NoMarker {
		return
	}
	p.marker, p.coordinator = e.Base, max(p.coordinator, coordinator)
	if p.open == closed {
		return
	}
	a := aborted{producer: id, first: p.open, last: e.Base}
	p.open = closed
	m.open--
	if k == record.Abort && m.forked {
		m.unlisted++
	} else if k == record.Abort {
		a.beyond = m.Stable(e.Next())
		m.aborted = append(m.aborted, a)
	}
}

// Stable gives the offset below which every transaction has ended: the first one of those that are open,
// or next, which follows the last entry that was taken in.
func (m *Memory) Stable(next core.Offset) core.Offset {
	n := 0
	for n < len(m.opened) && m.over(m.opened[n]) {
		n++
	}
	if m.opened = m.opened[n:]; len(m.opened) > 0 {
		return min(next, m.opened[0].first)
	}
	return next
}

// Aborted gives the aborted transactions that have records among the offsets from up to to, to excluded,
// in order of their markers.
func (m *Memory) Aborted(from, to core.Offset) (out []core.Span) {
	i, _ := slices.BinarySearchFunc(m.aborted, from, func(a aborted, x core.Offset) int {
		return cmp.Compare(a.last, x)
	})
	for _, a := range m.aborted[i:] {
		if a.first < to {
			out = append(out, core.Span{Producer: a.producer, First: a.first})
		}
		if a.beyond >= to {
			break
		}
	}
	return out
}

// ForgetOpenBelow ends the open transactions that have no records at or above start. A following log needs this,
// because its source may have deleted their markers before they were copied.
func (m *Memory) ForgetOpenBelow(start core.Offset) {
	for _, o := range m.opened {
		if p := m.producers.get(o.producer); !m.over(o) && p.batches > 0 {
			if last := p.newest; last.base+core.Offset((last.last-last.first)&math.MaxInt32) < start {
				m.producers.edit(p.id).open, m.idle.pending = closed, true
				m.open--
			}
		}
	}
}

// cleaned takes in that nothing is left of the transactions that were rolled back before an offset.
func (m *Memory) cleaned(data []byte) {
	if len(data) == 8 {
		m.forget(core.Offset(binary.BigEndian.Uint64(data)))
	}
}

// forget gives up the aborted transactions that ended below an offset.
func (m *Memory) forget(below core.Offset) {
	n := m.AbortedBelow(below)
	if n == 0 {
		return
	}
	m.aborted = slices.Delete(m.aborted, 0, n)
	if len(m.aborted) <= cap(m.aborted)/4 {
		m.aborted = append([]aborted(nil), m.aborted...)
	}
	m.revision++
}

// AbortedBelow counts the aborted transactions that ended below an offset.
func (m *Memory) AbortedBelow(o core.Offset) int {
	i, _ := slices.BinarySearchFunc(m.aborted, o, func(a aborted, x core.Offset) int { return cmp.Compare(a.last, x) })
	return i
}

// restoreOpen finds what follows from the producers and the aborted transactions of a checkpoint.
func (m *Memory) restoreOpen() {
	for p := range m.producers.all() {
		if p.open != closed {
			m.opened = append(m.opened, opened{p.id, p.open})
		}
	}
	slices.SortFunc(m.opened, func(a, b opened) int { return cmp.Compare(a.first, b.first) })
	m.open = len(m.opened)
	beyond := m.Stable(math.MaxInt64)
	for i := len(m.aborted) - 1; i >= 0; i-- {
		a := &m.aborted[i]
		a.beyond, beyond = min(beyond, a.last+1), min(beyond, a.first)
	}
}

// Ends is how the transactions of a stream stand at a checkpoint, for who compacts what is below it.
type Ends struct {
	Stable  core.Offset // the first open one begins here, or nothing is known from here on
	aborted map[int64][]aborted
}

// EndsOf reads them.
func EndsOf(cp *core.Checkpoint) (*Ends, error) {
	m := NewMemory()
	if len(cp.Memory) > 0 {
		var err error
		if m, err = DecodeMemory(cp.Memory); err != nil {
			return nil, err
		}
	}
	e := &Ends{Stable: m.Stable(cp.Next), aborted: map[int64][]aborted{}}
	for _, a := range m.aborted {
		e.aborted[a.producer] = append(e.aborted[a.producer], a)
	}
	return e, nil
}

// Aborted reports whether what a producer's transaction has at an offset was rolled back, its marker included.
func (e *Ends) Aborted(producer int64, at core.Offset) bool {
	all := e.aborted[producer]
	i, _ := slices.BinarySearchFunc(all, at, func(a aborted, x core.Offset) int { return cmp.Compare(a.last, x) })
	return i < len(all) && all[i].first <= at
}

// checkTransaction judges a batch that follows its producer's last one: does it belong to the open
// transaction, or may it begin one?
func (m *Memory) checkTransaction(p *producer, h *record.Header, t *core.TxnAppend) (Verdict, core.Offset) {
	open, marker := false, core.Offset(-1)
	if p != nil {
		open, marker = p.open != closed, p.marker
	}
	switch {
	case !h.Transactional() && open:
		return InTransaction, -1
	case !h.Transactional() || open && h.ProducerEpoch == p.epoch:
		return New, -1
	case !t.Begin || t.Marker != marker:
		return NotBegun, marker
	case open: // of an earlier epoch: both would end as one
		return InTransaction, -1
	case m.open >= OpenMax || len(m.aborted)+int(m.unlisted) >= AbortedMax:
		return Crowded, -1
	}
	return New, -1
}

// checkMarker judges a marker of a producer. Also where nothing is open it is appended: the coordinator's
// earlier answers are worth nothing behind it.
func (p *producer) checkMarker(epoch int16, coordinator int32, t *core.TxnAppend) (Verdict, core.Offset) {
	switch {
	case p == nil:
		return New, -1
	case coordinator < p.coordinator:
		return Deposed, -1
	case t.Begin && p.marker != t.Marker:
		return NotBegun, p.marker
	case epoch < p.epoch, t.Strict && epoch == p.epoch && p.open != closed:
		return Fenced, -1
	}
	return New, -1
}

// ending is a producer's last marker, as checkpoints have it.
type ending struct {
	producer    int64
	at          core.Offset
	coordinator int32
}

func (e *ending) fields(c *wire.Coder) {
	wire.Int(c, 1, &e.producer)
	wire.Int(c, 2, &e.at)
	wire.Int(c, 3, &e.coordinator)
}

// added is what checkpoints have since there are transactions.
func (m *Memory) added(endings *[]ending, idle *[]byte) func(*wire.Coder) {
	return func(c *wire.Coder) {
		wire.List(c, 1, endings, (*ending).fields)
		wire.Value(c, 2, &m.roles, (*Roles).fields)
		m.named.code(c, 3)
		m.offsets.code(c, 4)
		wire.Value(c, 5, &m.manifest, (*core.Manifest).Fields)
		c.Bytes(6, idle)
	}
}

// restoreEndings gives the producers their last markers; false where that cannot be.
func (m *Memory) restoreEndings(all []ending) bool {
	for _, e := range all {
		p := m.producers.edit(e.producer)
		if p == nil || e.at < 0 || p.marker >= 0 {
			return false
		}
		p.marker, p.coordinator = e.at, e.coordinator
	}
	return true
}
