package offsets

import (
	"encoding/binary"
	"strings"

	"trine/internal/core"
	"trine/internal/front/position"
	"trine/internal/protocol/rocketmq/topology"
)

// Two rules protect an offset reset from older commits.
//
// Each reset begins a new generation of its offset. A commit carries the generation that its node knew on receiving it,
// and every node ignores the records of earlier generations. Compaction would keep such a record because it is the last
// of its key, so the stream's leader then restates the valid offset.
//
// A commit can also be older than its node can tell. As in RocketMQ 5, a reset therefore stays pending until a consumer
// pulls, and nodes discard the commits that they receive meanwhile.

// orderHeader has the encoded commitOrder of a record. A record without it always applies.
const orderHeader = "trine.order"

// The flags of a commitOrder.
const (
	orderPending = 1 << iota // a reset that no consumer has pulled since
	orderPopped              // the position of pop consumers, which must not lower an earlier one
)

// restateDelay is the time between attempts to restate the offsets whose last record was ignored.
const restateDelay = core.Second / 4

// commitOrder determines whether a record replaces the stored offset of its key.
type commitOrder struct {
	flags      byte
	generation uint64
	// asOf is 0 in a new commit. In a record that restates an offset, it is how far the writer had read the stream.
	// In Store.orders, it is the position in the stream at which the offset is known to have been valid.
	asOf core.Offset
}

func (o commitOrder) resetPending() bool { return o.flags&orderPending != 0 }

func parseOrder(r *core.Record) (order commitOrder, found bool) {
	for _, h := range r.Headers {
		if h.Key != orderHeader || len(h.Value) < 3 {
			continue
		}
		generation, n := binary.Uvarint(h.Value[1:])
		asOf, _ := binary.Uvarint(h.Value[1+max(n, 0):])
		return commitOrder{h.Value[0], generation, core.Offset(asOf)}, n > 0
	}
	return order, false
}

// withOrder returns r with an orderHeader.
func (s *Store) withOrder(r core.Record, order commitOrder) core.Record {
	value := binary.AppendUvarint(append(make([]byte, 0, 8), order.flags), order.generation)
	r.Headers = append(r.Headers, core.Header{Key: orderHeader, Value: binary.AppendUvarint(value, uint64(order.asOf))})
	return r
}

// orderOf returns the order of a group's stored offset in a queue.
func (s *Store) orderOf(group []byte, q *topology.Queue) commitOrder {
	var buffer [128]byte
	key := appendKey(buffer[:0], group, q)
	s.mu.Lock()
	defer s.mu.Unlock()
	order := s.orders[string(key)]
	if order.flags != 0 && s.numbers[string(key)] != q.Number { // the topic was recreated
		order.flags = 0
	}
	return order
}

// Generation returns the current generation of a group's offset in a queue.
func (s *Store) Generation(group string, q *topology.Queue) uint64 {
	return s.orderOf([]byte(group), q).generation
}

// CommitPopped commits the position of a group's pop consumers, unless the offset was reset after the given generation, or
// another node has stored a higher position.
func (s *Store) CommitPopped(group string, q *topology.Queue, offset core.Offset, generation uint64) {
	s.commit([]core.Record{s.withOrder(Record([]byte(group), q, offset), commitOrder{flags: orderPopped, generation: generation})})
}

// Place is an offset in a queue.
type Place struct {
	Queue *topology.Queue
	At    core.Offset
}

// Reset begins a new generation of a group's offsets. If pending is set, the group's commits are ignored until it pulls.
// After done is called, this node's next pull sees the new offsets.
func (s *Store) Reset(group string, to []Place, pending bool, done func(error)) {
	s.Sync(func(err error) {
		var b batch
		for _, p := range to {
			order := commitOrder{generation: s.Generation(group, p.Queue) + 1}
			if pending {
				order.flags = orderPending
			}
			if p.Queue.Stream.Load() != nil { // its topic may have been deleted meanwhile
				b.add(s.withOrder(Record([]byte(group), p.Queue, p.At), order))
			}
		}
		if err != nil || len(b.records) == 0 {
			done(err)
			return
		}
		s.commit(b.records, func(err error) {
			if err != nil {
				done(err)
				return
			}
			s.Sync(done)
		})
	})
}

// apply stores the record at a position of the stream, unless it is outdated. The caller holds s.mu.
func (s *Store) apply(at core.Offset, r *core.Record) {
	key := string(r.Key)
	order, conditional := parseOrder(r)
	stored, known := s.orders[key]
	if conditional && known && s.outdated(r, order, stored) {
		if len(s.ignored) == 0 {
			s.node.After(restateDelay, s.restate)
		}
		s.ignored[key] = true
		return
	}
	if order.asOf == 0 {
		order.asOf = at + 1
	} else if known && order.generation == stored.generation && !stored.resetPending() {
		order.flags &^= orderPending // a consumer has pulled since the offset was restated
	}
	s.orders[key] = order
	if len(r.Value) == 0 {
		delete(s.orders, key)
	}
	delete(s.ignored, key)
	s.set(key, r)
}

// outdated reports whether r is older than the stored offset of its key. The caller holds s.mu.
func (s *Store) outdated(r *core.Record, order, stored commitOrder) bool {
	switch {
	case order.generation != stored.generation:
		return order.generation < stored.generation
	case order.asOf != 0:
		return order.asOf < stored.asOf
	case order.flags&stored.flags&orderPopped == 0 || len(r.Value) != 8:
		return false
	}
	key := string(r.Key)
	group, queue, _ := strings.Cut(key, Separator)
	number, _ := queueNumberOf(r)
	sameLog := number == s.numbers[key] && position.HistoryOf(r) == s.histories[key]
	return sameLog && int64(binary.BigEndian.Uint64(r.Value)) < s.byGroup[group][queue]
}

// restated returns the record that repeats a stored offset, and its order. The caller holds s.mu.
func (s *Store) restated(key string) (core.Record, commitOrder) {
	group, queue, _ := strings.Cut(key, Separator)
	r := Entry(group, queue, s.byGroup[group][queue])
	r.Key, r.Headers = []byte(key), position.Headers(s.histories[key])
	if number, recorded := s.numbers[key]; recorded {
		r.Headers = headers(s.histories[key], number)
	}
	order := s.orders[key]
	order.asOf = s.next
	return r, order
}

// restate repeats the offsets whose last record was ignored, until there are none. Only the leader's append succeeds.
func (s *Store) restate(core.Now) {
	const recordsMax = 1000
	var records []core.Record
	var orders []commitOrder
	s.mu.Lock()
	for key := range s.ignored {
		if len(records) == recordsMax {
			break
		}
		r, order := s.restated(key)
		records, orders = append(records, r), append(orders, order)
	}
	s.mu.Unlock()
	if len(records) == 0 {
		return
	}
	for i := range records {
		records[i] = s.withOrder(records[i], orders[i])
	}
	s.submit(core.Append{Records: records, Here: true})
	s.node.After(restateDelay, s.restate)
}

// load sets s.loaded once this node has read the generations that the stream has now.
func (s *Store) load() {
	stream := s.stream.Load()
	s.Sync(func(err error) {
		if err != nil {
			s.node.After(syncRetry, func(core.Now) { s.load() })
		} else if s.stream.Load() == stream {
			s.loaded.Store(true)
		}
	})
}

// knowsGenerations reports whether this node can accept a commit without calling Sync first.
func (s *Store) knowsGenerations() bool { return s.loaded.Load() || s.stream.Load().ID() == 0 }

// CheckReset reports whether a pull may proceed, and then ends its group's pending reset. Otherwise, it returns the offset
// to which the consumer must move. A pull from another offset may be older than the reset, so it proceeds only if the
// connection has already been told to move.
func (c *Session) CheckReset(group []byte, q *topology.Queue, from core.Offset) (to core.Offset, proceed bool) {
	s := c.store
	if !s.orderOf(group, q).resetPending() {
		return 0, true
	}
	reader, key := c.readers[Position{string(group), q}], string(appendKey(nil, group, q))
	s.mu.Lock()
	to, _, known := s.lookup(string(group), q)
	r, order := s.restated(key)
	proceed = !known || to == from || reader != nil && reader.announcedReset == order.generation
	endsReset := proceed && known && order.resetPending()
	if endsReset {
		order.flags &^= orderPending
		s.orders[key] = commitOrder{order.flags, order.generation, s.orders[key].asOf} // the next commit may precede the record
	}
	s.mu.Unlock()
	if endsReset {
		c.add(s.withOrder(r, order))
	}
	return to, proceed
}

// AnnounceReset records that a consumer has been sent the offset that CheckReset returned.
func (c *Session) AnnounceReset(r *Reader, group string, q *topology.Queue) {
	r.announcedReset = c.store.Generation(group, q)
}
