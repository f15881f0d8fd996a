package dispatch

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// The stream is compacted. A key is its kind, then its parts with a zero byte between them; numbers in keys have 8 bytes,
// big-endian. Values have the fields of core/wire. In the order of the keys, a record comes after those that it refers to.
const (
	kindQueue        = "1" // number: name, next offset, epoch, stream
	kindPage         = "2" // lite topic, first position: the page
	kindCursor       = "3" // lite topic, group: next position, deliveries, round, attempt
	kindSubscription = "4" // lite topic, group, client: whether it is active
	separator        = "\x00"
)

func number(n int64) string { return string(binary.BigEndian.AppendUint64(nil, uint64(n))) }

func (q *queue) key() string  { return kindQueue + number(q.number) }
func (c *cursor) key() string { return kindCursor + c.topic.name + separator + c.group }

func (t *topic) pageKey(i int) string {
	return kindPage + t.name + separator + number(t.first+int64(i)*pageSize)
}

func (s *subscriber) key(name string) string {
	return kindSubscription + name + separator + s.Group + separator + s.ID
}

func (q *queue) fields(c *wire.Coder) {
	c.Text(1, &q.name)
	wire.Int(c, 2, &q.next)
	wire.Int(c, 3, &q.origin.Epoch)
	wire.Uint(c, 4, &q.origin.Stream)
}

func (p *page) fields(c *wire.Coder) { c.Bytes(1, (*[]byte)(p)) }

func (c *cursor) fields(w *wire.Coder) {
	wire.Int(w, 1, &c.next)
	wire.List(w, 2, &c.unacked, (*delivery).fields)
	wire.Int(w, 3, &c.round)
	w.Text(4, &c.attempt)
}

func (d *delivery) fields(c *wire.Coder) {
	wire.Int(c, 1, &d.position)
	wire.Int(c, 2, &d.until)
	wire.Int(c, 3, &d.count)
	c.Flag(4, &d.uncounted)
}

type subscription struct{ active bool }

func (s *subscription) fields(c *wire.Coder) { c.Flag(1, &s.active) }

// save never writes a nil value, which would delete the record.
func (m *Machine) save(key string, fields func(*wire.Coder)) {
	m.dirty[key] = wire.Append([]byte{}, fields)
}

func (m *Machine) saveQueue(q *queue)       { m.save(q.key(), q.fields) }
func (m *Machine) savePage(t *topic, i int) { m.save(t.pageKey(i), t.pages[i].fields) }
func (m *Machine) saveCursor(c *cursor)     { m.save(c.key(), c.fields) }

func (m *Machine) saveSubscription(s *subscriber, name string) {
	m.save(s.key(name), (&subscription{s.names[name]}).fields)
}

// loadedRecord is the value of a record, and when it was written.
type loadedRecord struct {
	value []byte
	stamp core.Stamp
}

// restore builds the state from the loaded records.
func (m *Machine) restore() {
	for _, key := range slices.Sorted(maps.Keys(m.loaded)) {
		if err := m.restoreRecord(key, m.loaded[key].value, m.loaded[key].stamp); err != nil {
			m.out.Note("skipping invalid lite topic record", "key", key, "err", err)
		}
	}
	m.loaded = nil
}

var errOrphan = errors.New("record is inconsistent with earlier records")

func (m *Machine) restoreRecord(key string, value []byte, written core.Stamp) error {
	if key == "" {
		return errOrphan
	}
	name, rest, _ := strings.Cut(key[1:], separator)
	switch key[:1] {
	case kindQueue:
		q := &queue{number: int64(len(m.queues))}
		if key != q.key() {
			return errOrphan
		}
		m.queues = append(m.queues, q)
		return wire.Decode(value, q.fields)
	case kindPage:
		return m.restorePage(name, rest, value)
	case kindCursor:
		if m.topics[name] == nil {
			return errOrphan
		}
		c := m.cursor(m.topics[name], rest)
		err := wire.Decode(value, c.fields)
		m.moveBack(c, written-m.now.Clamp(written))
		m.round = max(m.round, c.round)
		if len(c.unacked) > 0 {
			m.setAttempt(c, c.attempt)
			m.watch(c)
		}
		return err
	case kindSubscription:
		var s subscription
		group, id, _ := strings.Cut(rest, separator)
		err := wire.Decode(value, s.fields)
		m.enter(m.heardFrom(Client{group, id}), name, s.active)
		return err
	}
	return nil
}

func (m *Machine) restorePage(name, position string, value []byte) error {
	var p page
	if err := wire.Decode(value, p.fields); err != nil {
		return err
	}
	var last entry
	var count int64
	var newest core.Stamp
	for e := range p.entries {
		if e.queue < 0 || e.queue >= int64(len(m.queues)) {
			return errOrphan
		}
		last, count, newest = e, count+1, max(newest, e.stamp)
	}
	if len(position) != 8 || count == 0 {
		return errOrphan
	}
	t, first := m.topic(name), int64(binary.BigEndian.Uint64([]byte(position)))
	if first != t.end { // the pages before it have expired
		m.entries -= t.end - t.first
		t.first, t.pages = first, nil
	}
	m.entries += count
	t.pages, t.end, t.last, t.newest = append(t.pages, slices.Clip(p)), first+count, last, max(t.newest, newest)
	return nil
}
