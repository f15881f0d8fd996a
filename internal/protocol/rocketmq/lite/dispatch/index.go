package dispatch

import (
	"encoding/binary"
	"iter"
	"slices"

	"trine/internal/core"
)

// topic is one lite topic. Its messages have the positions from first up to end.
type topic struct {
	name       string
	first, end int64
	pages      []page // from first on; all but the last are full
	last       entry
	newest     core.Stamp // queues are scanned side by side, so the last message need not be the newest
	cursors    []*cursor
}

// entry says where a message is.
type entry struct {
	queue  int64 // its number
	offset core.Offset
	stamp  core.Stamp
}

// lost is the offset of a message that its queue lost in a crash.
const lost core.Offset = -1

// page is up to pageSize entries, each as three varints: the differences to the entry before it.
type page []byte

const pageSize = 64

func (p page) with(before, e entry) page {
	p = binary.AppendVarint(p, e.queue-before.queue)
	p = binary.AppendVarint(p, int64(e.offset-before.offset))
	return binary.AppendVarint(p, int64(e.stamp-before.stamp))
}

func (p page) entries(yield func(entry) bool) {
	next := func() int64 {
		v, n := binary.Varint(p)
		if n <= 0 {
			n = len(p)
		}
		p = p[n:]
		return v
	}
	for e := (entry{}); len(p) > 0; {
		e = entry{e.queue + next(), e.offset + core.Offset(next()), e.stamp + core.Stamp(next())}
		if !yield(e) {
			return
		}
	}
}

// stored reports whether the parent topic still has a message.
func (m *Machine) stored(e entry) bool { return e.offset >= m.queues[e.queue].start }

// from iterates over the stored messages of a lite topic, from a position on.
func (m *Machine) from(t *topic, position int64) iter.Seq2[int64, entry] {
	return func(yield func(int64, entry) bool) {
		skipped := (min(max(position, t.first), t.end) - t.first) / pageSize
		at := t.first + skipped*pageSize
		for _, p := range t.pages[skipped:] {
			for e := range p.entries {
				if at >= position && m.stored(e) && !yield(at, e) {
					return
				}
				at++
			}
		}
	}
}

// next returns the first stored message from a position on, or the lite topic's end.
func (m *Machine) next(t *topic, position int64) (int64, entry) {
	for at, e := range m.from(t, position) {
		return at, e
	}
	return t.end, entry{}
}

// topic returns a lite topic, which is created if need be.
func (m *Machine) topic(name string) *topic {
	t := m.topics[name]
	if t == nil {
		t = &topic{name: name}
		m.topics[name] = t
		m.sweep = append(m.sweep, t)
	}
	return t
}

// add appends a message to a lite topic.
func (m *Machine) add(t *topic, e entry) {
	if t.end%pageSize == 0 {
		t.pages, t.last = append(t.pages, nil), entry{}
	}
	i := len(t.pages) - 1
	t.pages[i], t.last = t.pages[i].with(t.last, e), e
	t.end, t.newest = t.end+1, max(t.newest, e.stamp)
	m.entries++
	m.savePage(t, i)
}

// void marks the messages of a queue as lost from an offset on, and reports whether it got to all of them.
func (m *Machine) void(q *queue, from core.Offset) bool {
	hit := func(e entry) bool { return e.queue == q.number && e.offset >= from }
	var entries []entry
	for _, t := range m.sweep {
		for i, p := range t.pages {
			if entries = slices.AppendSeq(entries[:0], p.entries); !slices.ContainsFunc(entries, hit) {
				continue
			}
			if m.full() {
				return false
			}
			var before entry
			t.pages[i] = nil
			for _, e := range entries {
				if hit(e) {
					e.offset = lost
				}
				t.pages[i], before = t.pages[i].with(before, e), e
			}
			if i == len(t.pages)-1 {
				t.last = before
			}
			m.savePage(t, i)
		}
	}
	return true
}

// sweepMax is how many lite topics are checked for expiry in one tick.
const sweepMax = 10_000

// expire drops the pages whose messages the parent topic has deleted, and lite topics without any or beyond their
// time to live.
func (m *Machine) expire(ttl core.Stamp) {
	if slices.ContainsFunc(m.queues, func(q *queue) bool { return !q.current }) {
		ttl = 0 // newer messages may be there
	}
	for range min(len(m.sweep), sweepMax) {
		t := m.sweep[0]
		m.sweep[0], m.sweep = nil, m.sweep[1:]
		keep, _ := m.next(t, t.first)
		if ttl > 0 && m.now.Remaining(t.newest+1, int64(ttl)) == 0 {
			keep = t.end
		}
		for len(t.pages) > 0 && min(t.first+pageSize, t.end) <= keep && !m.full() {
			m.dirty[t.pageKey(0)] = nil
			m.entries -= min(pageSize, t.end-t.first)
			t.pages[0], t.pages, t.first = nil, t.pages[1:], t.first+pageSize
		}
		if len(t.pages) > 0 {
			m.sweep = append(m.sweep, t)
			continue
		}
		for len(t.cursors) > 0 {
			m.dropCursor(t.cursors[0])
		}
		delete(m.topics, t.name)
	}
}
