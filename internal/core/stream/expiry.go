package stream

import (
	"cmp"
	"encoding/binary"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// The timestamps of batches are chosen by clients, so they cannot tell how long a producer has been idle. Instead, the
// leader regularly appends a core.EntryExpiry with the cluster time and a cutoff. That entry removes the producers that
// have been idle since the cutoff, and starts the idle time of those that have written since the previous such entry.
// All replicas therefore remove the same producers at the same index, and never too early.

// expiry is the content of a core.EntryExpiry.
type expiry struct {
	now, cutoff core.Stamp
	byTimestamp bool // see CopiedExpiryEntries
}

func (x *expiry) fields(c *wire.Coder) {
	wire.Int(c, 1, &x.now)
	wire.Int(c, 2, &x.cutoff)
	c.Flag(3, &x.byTimestamp)
}

// idleSummary lets a leader decide without a scan whether a core.EntryExpiry may change anything.
type idleSummary struct {
	pending        bool       // a producer's idle time has yet to start
	oldest, newest core.Stamp // bounds of producer.idleSince; 0 if no producer has one
	oldestStamp    core.Stamp // the lowest producer.stamp of those that have one
}

// mayExpire reports whether p is a client's producer without an open transaction.
func (p *producer) mayExpire() bool { return !isSession(p.id) && p.open == closed }

// ExpiryEntries returns the entry that expires producers after idleMs, or none if it would change nothing. Nothing
// expires while the cluster time is in doubt.
func (m *Memory) ExpiryEntries(now core.Now, idleMs int64) []core.Entry {
	return m.expiryEntries(now, expiry{now: now.Wall, cutoff: now.Cutoff(idleMs)})
}

// CopiedExpiryEntries is like ExpiryEntries, but also expires the idle producers whose batches have timestamps older
// than idleMs. Copying another cluster's log recreates all its producers, and only the timestamps indicate which of
// them have expired there. They can be wrong, so use it only if memory is short.
func (m *Memory) CopiedExpiryEntries(now core.Now, idleMs int64) []core.Entry {
	return m.expiryEntries(now, expiry{now: now.Wall, cutoff: now.Cutoff(idleMs), byTimestamp: true})
}

func (x *expiry) removes(idleSince, stamp core.Stamp) bool {
	return idleSince != 0 && (idleSince <= x.cutoff || x.byTimestamp && stamp <= x.cutoff)
}

func (m *Memory) expiryEntries(now core.Now, x expiry) []core.Entry {
	due := m.idle.pending || x.removes(m.idle.oldest, m.idle.oldestStamp) || m.idle.newest > x.now+core.ClockTolerance
	if !due || now.InDoubt() {
		return nil
	}
	return []core.Entry{{Kind: core.EntryExpiry, Data: wire.Append(nil, x.fields)}}
}

// expire applies a core.EntryExpiry.
func (m *Memory) expire(data []byte) {
	var x expiry
	if wire.Decode(data, x.fields) != nil {
		return // not written by this package; every replica ignores it
	}
	m.producers.deleteFunc(func(p *producer) bool { return x.removes(p.idleSince, p.stamp) })
	// An idle time begins in the future if the cluster time has stepped back.
	m.producers.editFunc(func(p *producer) bool { return p.mayExpire() && (p.idleSince == 0 || p.idleSince > x.now) },
		func(p *producer) { p.idleSince = x.now })
	m.summarizeIdle()
	m.revision++
}

func (m *Memory) summarizeIdle() {
	var s idleSummary
	for p := range m.producers.all() {
		if p.idleSince != 0 {
			if s.oldest == 0 || p.stamp < s.oldestStamp {
				s.oldestStamp = p.stamp
			}
			s.oldest, s.newest = min(cmp.Or(s.oldest, p.idleSince), p.idleSince), max(s.newest, p.idleSince)
		} else if p.mayExpire() {
			s.pending = true
		}
	}
	m.idle = s
}

// encodeIdle returns each producer's idleSince as the difference from the previous one, or nil if all are 0.
func (m *Memory) encodeIdle() (b []byte) {
	if m.idle.oldest == 0 {
		return nil
	}
	previous, needed := core.Stamp(0), false
	for p := range m.producers.all() {
		b = binary.AppendVarint(b, int64(p.idleSince-previous))
		previous, needed = p.idleSince, needed || p.idleSince != 0
	}
	if !needed {
		return nil
	}
	return b
}

// restoreIdle reads the result of encodeIdle, and reports whether it is valid.
func (m *Memory) restoreIdle(b []byte) bool {
	r, since := wire.NewReader(b), core.Stamp(0)
	m.producers.editFunc(func(*producer) bool { return len(b) > 0 }, func(p *producer) {
		since += core.Stamp(r.Int())
		p.idleSince = since
		if since != 0 && !p.mayExpire() {
			r.Fail("idle time of a producer that cannot expire")
		}
	})
	m.summarizeIdle()
	return !r.Failed() && r.Len() == 0
}

// evict removes the eighth of ProducersMax that has been idle longest.
func (m *Memory) evict() {
	indexes := make([]core.Index, 0, m.producers.count)
	for p := range m.producers.all() {
		if p.mayExpire() {
			indexes = append(indexes, p.index)
		}
	}
	slices.Sort(indexes)
	if n := min(len(indexes), ProducersMax/8); n > 0 {
		m.producers.deleteFunc(func(p *producer) bool { return p.mayExpire() && p.index <= indexes[n-1] })
	}
}

// EndSessions removes the sessions that have sent nothing since before, and whose processes no longer run.
func (m *Memory) EndSessions(before core.Stamp, runs func(core.Session) bool) {
	ended := func(p *producer) bool { return isSession(p.id) && p.stamp < before && !runs(core.Session(p.id)) }
	for p := range m.producers.all() {
		if !isSession(p.id) { // sessions have the lowest IDs
			return
		}
		if ended(p) {
			m.producers.deleteFunc(ended)
			return
		}
	}
}
