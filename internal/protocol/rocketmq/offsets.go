package rocketmq

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/position"

	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
)

// offsets is this node's copy of what consumer groups have consumed: the stream
// rocket/offsets, followed. Key "group \x00 topic \x00 broker \x00 queue", value
// the next offset to consume as int64, or nothing where it was taken away. A header names
// the offset's history (history.go), and another one its queue (queueHeader).
//
//	update ──▶ append ──▶ (every node) read ──▶ at
//	query  ──▶ where is the end? ──▶ wait until at has that ──▶ answer
//
// So a query on any node sees what any node has acknowledged.
type offsets struct {
	f *Front

	stream  atomic.Pointer[front.LazyStream] // see reset
	loaded  atomic.Bool                      // see load
	pending pendingCommits

	mu    sync.Mutex
	next  core.Offset                 // of the stream: at has all below
	at    map[string]map[string]int64 // by group, then by the rest of the key
	waits []offsetsWait

	histories map[string]core.Revision // by key, except for offsets in the original history
	numbers   map[string]uint32        // by key: the value of queueHeader
	orders    map[string]commitOrder   // by key: see resets.go
	ignored   map[string]bool          // the keys whose last record was outdated
	snapshots map[string][]byte        // each half topic's encoded openSnapshot, by the rest of the key
	noticed   map[core.StreamID]core.Truncation
	rewindDue bool
}

type offsetsWait struct {
	end core.Offset
	do  func(err error)
}

func (o *offsets) init(f *Front) {
	o.f, o.noticed = f, map[core.StreamID]core.Truncation{}
	o.reset()
}

// reset starts without a stream. A link replaces the stream with a copy of the other cluster's.
func (o *offsets) reset() {
	var stream *front.LazyStream
	stream = front.NewLazyStream(o.f.core, offsetsDefinition(), o.f.after, func() { o.follow(stream) })
	o.mu.Lock()
	waits := o.waits
	o.next, o.at, o.waits = 0, map[string]map[string]int64{}, nil
	o.histories, o.numbers, o.snapshots = map[string]core.Revision{}, map[string]uint32{}, map[string][]byte{}
	o.orders, o.ignored = map[string]commitOrder{}, map[string]bool{}
	o.stream.Store(stream)
	o.loaded.Store(false)
	o.mu.Unlock()
	o.load()
	for _, w := range waits {
		o.current(w.do)
	}
}

// streamChanged is called for each change of a stream with the name offsetsName.
func (o *offsets) streamChanged(s *core.Stream, gone bool) {
	if id := o.stream.Load().ID(); gone && id == s.ID || !gone && id != 0 && id != s.ID {
		o.reset()
	}
	if !gone {
		o.stream.Load().Found(s.ID)
	}
}

const offsetSeparator = 0

func offsetKey(b []byte, group []byte, q *topology.Queue) []byte {
	return appendPlace(append(append(b, group...), offsetSeparator), q)
}

// offsetRecord returns the record that commits a group's offset in the current history of a queue.
func offsetRecord(group []byte, q *topology.Queue, at core.Offset) core.Record {
	return offsetRecordIn(q.Stream.Load().History(), group, q, at)
}

// offsetRecordIn is like offsetRecord, for an offset in the given history.
func offsetRecordIn(history core.Truncation, group []byte, q *topology.Queue, at core.Offset) core.Record {
	return core.Record{Stamp: -1, Key: offsetKey(nil, group, q), Value: binary.BigEndian.AppendUint64(nil, uint64(at)),
		Headers: offsetHeaders(history.Revision, q.Number)}
}

// queueHeader has the number of the queue in which an offset was committed. A commit can outlive the deletion of its
// topic, and must not apply to a later topic with the same name.
const queueHeader = "trine.queue"

func offsetHeaders(history core.Revision, queue uint32) []core.Header {
	headers := slices.Grow(position.Headers(history), 2) // most records also get an orderHeader
	return append(headers, core.Header{Key: queueHeader, Value: binary.BigEndian.AppendUint32(nil, queue)})
}

// queueNumberOf returns the value of a record's queueHeader.
func queueNumberOf(r *core.Record) (number uint32, found bool) {
	for _, h := range r.Headers {
		if h.Key == queueHeader && len(h.Value) == 4 {
			return binary.BigEndian.Uint32(h.Value), true
		}
	}
	return 0, false
}

// lookup returns a group's offset in a queue, and its history. The caller holds o.mu.
func (o *offsets) lookup(group string, q *topology.Queue) (at int64, history core.Revision, known bool) {
	key := offsetKey(nil, []byte(group), q)
	if number, recorded := o.numbers[string(key)]; recorded && number != q.Number {
		return 0, 0, false
	}
	at, known = o.at[group][string(key[len(group)+1:])]
	return at, o.histories[string(key)], known
}

// appendPlace appends what a queue is known by. One of a shared topic has its number for its id: the
// topic may be followed by another of its name at any time, and nobody here is asked.
func appendPlace(b []byte, q *topology.Queue) []byte {
	id := q.ID
	if q.Shared {
		id = int(q.Number)
	}
	return appendQueueKey(b, q.Topic, q.Group, id)
}

func appendQueueKey(b []byte, topic, group string, id int) []byte {
	b = append(append(b, topic...), offsetSeparator)
	b = append(append(b, group...), offsetSeparator)
	return append(b, itoa(id)...)
}

const offsetsRetry = 100 * core.Millisecond

// follow applies the records of stream until reset replaces it.
func (o *offsets) follow(stream *front.LazyStream) {
	stream.Follow(func() (core.Offset, bool) {
		o.mu.Lock()
		defer o.mu.Unlock()
		return o.next, o.stream.Load() == stream
	}, func(a *core.ReadAnswer, trimmed bool) { o.take(stream, a, trimmed) })
}

// take applies the answer to a read, and runs the queries that waited for it.
func (o *offsets) take(stream *front.LazyStream, a *core.ReadAnswer, trimmed bool) {
	o.mu.Lock()
	if o.stream.Load() != stream {
		o.mu.Unlock()
		return
	}
	if trimmed {
		o.next = a.Start
		o.mu.Unlock()
		return
	}
	var coder record.Coder
	defer coder.Close()
	for _, b := range a.Batches {
		h, err := record.Parse(b)
		if err != nil {
			break
		}
		err = coder.Each(b, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
			if at >= o.next {
				o.apply(at, r)
			}
			return true
		})
		if err != nil {
			o.f.o.Log.Error("failed to read consumer offsets", "base", h.Base, "err", err)
		}
		o.next = max(o.next, h.Next())
	}
	if len(a.Batches) == 0 {
		o.next = max(o.next, a.Committed) // what compaction left empty
	}
	var due []func(error)
	kept := o.waits[:0]
	for _, w := range o.waits {
		if w.end <= o.next {
			due = append(due, w.do)
		} else {
			kept = append(kept, w)
		}
	}
	o.waits = kept
	o.mu.Unlock()
	for _, do := range due {
		do(nil)
	}
}

func (o *offsets) set(r *core.Record) {
	group, rest, ok := bytes.Cut(r.Key, []byte{offsetSeparator})
	if !ok || len(group) == 0 {
		return // no group's
	}
	if history := position.HistoryOf(r); history != 0 {
		o.histories[string(r.Key)] = history
	} else {
		delete(o.histories, string(r.Key))
	}
	delete(o.numbers, string(r.Key))
	if number, found := queueNumberOf(r); found {
		o.numbers[string(r.Key)] = number
	}
	if string(group) == halfGroup {
		o.setSnapshot(string(rest), r)
	}
	m := o.at[string(group)]
	if len(r.Value) != 8 {
		delete(m, string(rest))
		if len(m) == 0 {
			delete(o.at, string(group))
		}
		return
	}
	if m == nil {
		m = map[string]int64{}
		o.at[string(group)] = m
	}
	m[string(rest)] = int64(binary.BigEndian.Uint64(r.Value))
}

// current calls do on the node's loop once at has all that was acknowledged before
// the call, and the offsets of every restore that was committed by then.
func (o *offsets) current(do func(err error)) {
	o.f.core.Cluster().Sync(func(err error) {
		if err == nil && front.OffsetsPending(o.f.core.Cluster(), string(interop.Name), "") {
			o.f.after(offsetsRetry, func(core.Now) { o.current(do) })
			return
		}
		s := o.f.core.Streams().Lookup(offsetsName)
		if err != nil || s == nil {
			do(err)
			return
		}
		o.f.core.Log().Find(core.Find{Stream: s.ID, Kind: core.FindEnd}, func(found core.Found,
			err error) {
			if err != nil {
				do(err)
				return
			}
			o.mu.Lock()
			if found.Offset > o.next {
				o.waits = append(o.waits, offsetsWait{found.Offset, do})
				o.mu.Unlock()
				return
			}
			o.mu.Unlock()
			do(nil)
		})
	})
}

// get gives what at has of a queue. Call it from current.
func (o *offsets) get(group string, q *topology.Queue) (int64, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	v, _, ok := o.lookup(group, q)
	return v, ok
}

// groups gives those that have consumed.
func (o *offsets) groups() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Sorted(maps.Keys(o.at))
}

// topicsOf gives the topics of which a group has consumed.
func (o *offsets) topicsOf(group string) []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	seen := map[string]bool{}
	for k := range o.at[group] {
		topic, _, _ := strings.Cut(k, string(rune(offsetSeparator)))
		seen[topic] = true
	}
	return slices.Sorted(maps.Keys(seen))
}

// forget takes all offsets of a group away: of all groups with "", but only those of places that
// begin so.
func (o *offsets) forget(group, place string, done func(error)) {
	var rs []core.Record
	o.mu.Lock()
	groups := o.at
	if group != "" {
		groups = map[string]map[string]int64{group: o.at[group]}
	}
	for g, at := range groups {
		for k := range at {
			if strings.HasPrefix(k, place) {
				key := append(append([]byte(g), offsetSeparator), k...)
				rs = append(rs, core.Record{Stamp: -1, Key: key})
			}
		}
	}
	o.mu.Unlock()
	slices.SortFunc(rs, func(a, b core.Record) int { return bytes.Compare(a.Key, b.Key) })
	if len(rs) == 0 {
		done(nil)
		return
	}
	o.append(core.Append{Records: rs, To: told{done}})
}

// append puts records into the stream, which is made by the first.
func (o *offsets) append(a core.Append) {
	a.Ack, a.Origin = core.AckCommit, core.OriginClient
	if stream := o.stream.Load(); stream.ID() != 0 || !o.f.readOnly() {
		stream.Append(a)
	} else if a.To != nil { // not at once, because the caller may hold a lock
		err := core.Fail("commit offsets", core.NotWritable, "this cluster is not the primary; see trine link status")
		o.f.after(0, func(core.Now) { a.To.Appended(a.Token, core.Appended{}, err) })
	}
}

// offsetsDefinition is the stream of consumers' offsets.
func offsetsDefinition() core.Definition {
	return core.Definition{Name: offsetsName, Policy: core.Majority(3),
		Keep: core.Keep{Compact: true, TombstoneMs: 24 * 3600 * 1000, SegmentBytes: 16 << 20}}
}

// updates gathers what one turn of a connection says about offsets, and what its pulls say beside
// their question for a little longer: clients say all that matters once more by itself.
type updates struct {
	records []core.Record
	wait    []func(err error)
	prompt  bool // not only pulls said something
}

// carriedMax is how long what pulls said is gathered. A consumer that is behind pulls thousands of times a second.
const carriedMax = 100 * core.Millisecond

// carried notes what a pull says beside its question.
func (c *Conn) carried(now core.Now, group []byte, q *topology.Queue, offset int64) {
	o := &c.f.offsets
	order := o.orderOf(group, q)
	if order.flags&orderPending != 0 || !o.knowsGenerations() || !c.inCurrentHistory(group, q) {
		return
	}
	prompt := c.updates.prompt
	c.updates.add(o.ordered(offsetRecord(group, q, core.Offset(offset)), commitOrder{generation: order.generation}), nil)
	c.updates.prompt = prompt
	if !c.carries {
		c.carries = true
		c.At(now.Mono+carriedMax, func(core.Now) {
			c.carries = false
			c.commit()
		})
	}
}

// add gathers the record of an offset; done may be nil.
func (u *updates) add(r core.Record, done func(err error)) {
	u.prompt = true
	if i := slices.IndexFunc(u.records, func(old core.Record) bool { return bytes.Equal(old.Key, r.Key) }); i >= 0 {
		u.records[i] = r
	} else {
		u.records = append(u.records, r)
	}
	if done != nil {
		u.wait = append(u.wait, done)
	}
}

// flush appends what was gathered.
func (u *updates) flush(f *Front) {
	if len(u.records) == 0 {
		return
	}
	a := core.Append{Records: u.records, To: told(append(u.wait, f.offsets.pending.begin()))}
	*u = updates{}
	f.offsets.append(a)
}

// commit appends what was said about offsets. The connection owes it until it holds,
// for most clients do not wait for that.
func (c *Conn) commit() {
	u, size := &c.updates, 0
	for i := range u.records {
		size += len(u.records[i].Key) + len(u.records[i].Value) + core.EntryOverhead
	}
	if size > 0 {
		c.W.Owe(size)
		u.wait = append(u.wait, func(error) { c.Locked(func(core.Now) { c.W.Owe(-size) }) })
	}
	u.flush(c.f)
}

// told is an Appender that tells several.
type told []func(err error)

// Appended tells them.
func (t told) Appended(_ uint64, _ core.Appended, err error) {
	for _, do := range t {
		do(err)
	}
}
