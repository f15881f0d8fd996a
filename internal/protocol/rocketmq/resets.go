package rocketmq

import (
	"encoding/binary"
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/front/position"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// Two rules make an offset reset hold against older commits.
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
	// In offsets.orders, it is the position in the stream at which the offset is known to have been valid.
	asOf core.Offset
}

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

// ordered returns r with an orderHeader, if all nodes obey it.
func (o *offsets) ordered(r core.Record, order commitOrder) core.Record {
	if o.f.core.Cluster().Version() >= core.OffsetResetsVersion {
		value := binary.AppendUvarint(append(make([]byte, 0, 8), order.flags), order.generation)
		r.Headers = append(r.Headers, core.Header{Key: orderHeader, Value: binary.AppendUvarint(value, uint64(order.asOf))})
	}
	return r
}

// orderOf returns the order of a group's stored offset in a queue.
func (o *offsets) orderOf(group []byte, q *topology.Queue) commitOrder {
	var buffer [128]byte
	key := offsetKey(buffer[:0], group, q)
	o.mu.Lock()
	defer o.mu.Unlock()
	order := o.orders[string(key)]
	if order.flags != 0 && o.numbers[string(key)] != q.Number { // the topic was recreated
		order.flags = 0
	}
	return order
}

// apply stores the record at a position of the stream, unless it is outdated. The caller holds o.mu.
func (o *offsets) apply(at core.Offset, r *core.Record) {
	key := string(r.Key)
	order, conditional := parseOrder(r)
	stored, known := o.orders[key]
	if conditional && known && o.outdated(r, order, stored) {
		if len(o.ignored) == 0 {
			o.f.after(restateDelay, o.restate)
		}
		o.ignored[key] = true
		return
	}
	if order.asOf == 0 {
		order.asOf = at + 1
	} else if known && order.generation == stored.generation && stored.flags&orderPending == 0 {
		order.flags &^= orderPending // a consumer has pulled since the offset was restated
	}
	o.orders[key] = order
	if len(r.Value) == 0 {
		delete(o.orders, key)
	}
	delete(o.ignored, key)
	o.set(r)
}

// outdated reports whether r is older than the stored offset of its key. The caller holds o.mu.
func (o *offsets) outdated(r *core.Record, order, stored commitOrder) bool {
	switch {
	case order.generation != stored.generation:
		return order.generation < stored.generation
	case order.asOf != 0:
		return order.asOf < stored.asOf
	case order.flags&stored.flags&orderPopped == 0 || len(r.Value) != 8:
		return false
	}
	key := string(r.Key)
	group, place, _ := strings.Cut(key, string(rune(offsetSeparator)))
	number, _ := queueNumberOf(r)
	sameLog := number == o.numbers[key] && position.HistoryOf(r) == o.histories[key]
	return sameLog && int64(binary.BigEndian.Uint64(r.Value)) < o.at[group][place]
}

// restated returns the record that repeats a stored offset, and its order. The caller holds o.mu.
func (o *offsets) restated(key string) (core.Record, commitOrder) {
	group, place, _ := strings.Cut(key, string(rune(offsetSeparator)))
	r := core.Record{Stamp: -1, Key: []byte(key), Value: binary.BigEndian.AppendUint64(nil, uint64(o.at[group][place])),
		Headers: position.Headers(o.histories[key])}
	if number, recorded := o.numbers[key]; recorded {
		r.Headers = offsetHeaders(o.histories[key], number)
	}
	order := o.orders[key]
	order.asOf = o.next
	return r, order
}

// restate repeats the offsets whose last record was ignored, until there are none. Only the leader's append succeeds.
func (o *offsets) restate(core.Now) {
	const recordsMax = 1000
	var records []core.Record
	var orders []commitOrder
	o.mu.Lock()
	for key := range o.ignored {
		if len(records) == recordsMax {
			break
		}
		r, order := o.restated(key)
		records, orders = append(records, r), append(orders, order)
	}
	o.mu.Unlock()
	if len(records) == 0 {
		return
	}
	for i := range records {
		records[i] = o.ordered(records[i], orders[i])
	}
	o.append(core.Append{Records: records, Here: true})
	o.f.after(restateDelay, o.restate)
}

// load sets o.loaded once this node has read the generations that stream has now.
func (o *offsets) load() {
	stream := o.stream.Load()
	o.current(func(err error) {
		if err != nil {
			o.f.after(offsetsRetry, func(core.Now) { o.load() })
		} else if o.stream.Load() == stream {
			o.loaded.Store(true)
		}
	})
}

// knowsGenerations reports whether this node can accept a commit without calling current first.
func (o *offsets) knowsGenerations() bool { return o.loaded.Load() || o.stream.Load().ID() == 0 }

// passesReset reports whether a pull may proceed, and then ends its group's pending reset. Otherwise, it returns the
// offset to which the consumer must move. A pull from another offset may be older than the reset, so it proceeds only
// if the connection has already been told to move.
func (c *Conn) passesReset(group []byte, q *topology.Queue, from core.Offset) (to core.Offset, passes bool) {
	o := &c.f.offsets
	if o.orderOf(group, q).flags&orderPending == 0 {
		return 0, true
	}
	r := c.reads[readKey{q, string(group)}]
	key := string(offsetKey(nil, group, q))
	o.mu.Lock()
	at, _, known := o.lookup(string(group), q)
	record, order := o.restated(key)
	passes = !known || core.Offset(at) == from || r != nil && r.toldReset == order.generation
	ends := passes && known && order.flags&orderPending != 0
	if ends {
		order.flags &^= orderPending
		o.orders[key] = commitOrder{order.flags, order.generation, o.orders[key].asOf} // the next commit may precede the record
	}
	o.mu.Unlock()
	if ends {
		c.updates.add(o.ordered(record, order), nil)
	}
	return core.Offset(at), passes
}

// announceReset responds to a pull with the offset to which its group was reset.
func (p *pull) announceReset(to core.Offset) {
	p.reading.toldReset = p.c.f.offsets.orderOf([]byte(p.group), p.queue).generation
	p.answer.Committed = max(to, p.from)
	p.empty(wire.PullOffsetMoved, to, fmt.Sprintf("the group's offset was reset to %d", to))
}
