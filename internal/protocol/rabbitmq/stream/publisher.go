package stream

import (
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/dedup"
	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/service/auth"
)

// A batch is submitted at the end of a read, or when it reaches one of these limits.
const (
	batchBytesMax   = 256 << 10
	batchRecordsMax = 1024
)

// publisher is a declared publisher.
type publisher struct {
	conn      *conn
	id        uint8
	reference string
	queue     *model.Queue
	target    *model.Publisher
	named     *dedup.Publisher // nil without a reference
	queriedAt core.Time        // since when named has been querying, or 0
	closed    bool

	batch       *batch // not submitted yet; nil: none
	unconfirmed int    // bytes that were submitted, including overhead
}

// batch collects entries for one append.
type batch struct {
	ids     []uint64
	ends    []int // for each entry, the index after its last record
	records []core.Record
	size    int    // of the messages and their filter values
	memory  []byte // holds the most recent messages
}

var batches = sync.Pool{New: func() any { return new(batch) }}

// recycle returns the batch to the pool. Its memory must no longer be in use.
func (b *batch) recycle() {
	if cap(b.records) > 2*batchRecordsMax || cap(b.memory) > batchBytesMax {
		return
	}
	clear(b.records)
	*b = batch{ids: b.ids[:0], ends: b.ends[:0], records: b.records[:0], memory: b.memory[:0]}
	batches.Put(b)
}

// copyOf copies data into the batch's memory. following estimates how much will be copied next.
func (b *batch) copyOf(data []byte, following int) []byte {
	if len(data) > cap(b.memory)-len(b.memory) {
		b.memory = make([]byte, 0, max(len(data), min(max(len(data)+following, 2*cap(b.memory)), batchBytesMax)))
	}
	start := len(b.memory)
	b.memory = append(b.memory, data...)
	return b.memory[start:len(b.memory):len(b.memory)]
}

func (r *request) declarePublisher() {
	c := r.conn
	if err := checkReference(r.Reference); err != nil {
		r.reply(err)
		return
	}
	r.withStream(acl.Write, func(q *model.Queue) {
		for _, p := range c.publishers {
			if p.id == r.ID || p.reference != "" && p.reference == r.Reference && p.queue.Name == q.Name {
				r.reply(wire.Errorf(wire.PreconditionFailed, "publisher %d of this connection has the same ID or reference", p.id))
				return
			}
		}
		p := &publisher{conn: c, id: r.ID, reference: r.Reference, queue: q}
		p.target = c.channel.NewPublisher(model.PublisherOptions{Queue: q, OnCancel: func(error) { c.endStream(q.Name) },
			Authorize: func() error { return c.channel.Client().Rights().May(acl.Write, auth.Queue, q.Name) },
			Describe:  func(info *model.PublisherInfo) { info.PublisherID, info.Reference = int(p.id), p.reference }})
		if p.reference != "" {
			p.named = dedup.NewPublisher(dedup.Config{Core: c.server.broker.Core(), Stream: q.Stream.ID,
				Reference: p.reference, Locked: c.locked, Append: p.appendNamed, Done: p.finishNamed})
		}
		c.publishers[p.id] = p
		r.reply(nil)
	})
}

// deletePublisher responds after the publisher's messages, which a named publisher may not even have appended yet.
func (r *request) deletePublisher() {
	p := r.conn.publishers[r.ID]
	if p == nil {
		r.refuse(wire.PublisherDoesNotExist)
		return
	}
	r.conn.afterConfirms(&p.unconfirmed, func() {
		p.close()
		r.reply(nil)
	})
}

func (r *request) querySequence() {
	r.withStream(acl.Read, func(q *model.Queue) {
		respond := func(id uint64) { r.conn.send(r.response(wire.OK).Uint64(id)) }
		if r.Reference == "" || checkReference(r.Reference) != nil {
			respond(0)
			return
		}
		resume := r.await()
		dedup.Query(r.conn.server.broker.Core(), q.Stream.ID, r.Reference, func(highest core.HighestID, err error) {
			resume(err, func() { respond(highest.ID) })
		})
	})
}

// close removes the publisher. The client learns nothing more about its unconfirmed messages.
func (p *publisher) close() {
	if p.closed {
		return
	}
	p.closed, p.batch = true, nil
	delete(p.conn.publishers, p.id)
	p.target.Close()
	if p.named != nil {
		p.conn.w.Owe(-p.named.Close())
	}
	p.addUnconfirmed(-p.unconfirmed)
}

func (p *publisher) addUnconfirmed(n int) {
	p.unconfirmed += n
	p.conn.addUnconfirmed(n)
}

// openBatch returns the batch for the next entry.
func (p *publisher) openBatch() *batch {
	if p.batch != nil {
		return p.batch
	}
	// Only one publisher of a stream has an open batch, so the stream stores entries in the order of the connection.
	dirty := &p.conn.ingest.dirty
	if i := slices.IndexFunc(*dirty, func(o *publisher) bool { return o.queue.Stream.ID == p.queue.Stream.ID }); i >= 0 {
		(*dirty)[i].submit()
		(*dirty)[i] = p
	} else {
		*dirty = append(*dirty, p)
	}
	p.batch = batches.Get().(*batch)
	return p.batch
}

// add appends a message to the batch. It keeps the message's bytes.
func (p *publisher) add(b *batch, message, filter []byte) {
	b.records = append(b.records, p.conn.Slab.OpaqueRecord(message, filter))
	b.size += len(message) + len(filter)
}

// endEntry assigns a publishing ID to the messages that were added since the last call.
func (p *publisher) endEntry(b *batch, id uint64) {
	b.ids, b.ends = append(b.ids, id), append(b.ends, len(b.records))
	if b.size >= batchBytesMax || len(b.records) >= batchRecordsMax {
		p.submit()
	}
}

// submit starts to store the batch.
func (p *publisher) submit() {
	b := p.batch
	if b == nil {
		return
	}
	p.batch = nil
	size := b.size + len(b.records)*core.EntryOverhead
	p.addUnconfirmed(size)
	if p.named != nil {
		p.submitNamed(b, size)
		return
	}
	p.target.Append(core.Append{Records: b.records}, len(b.records), b.size, func(_ core.Appended, err error) {
		p.finish(b.ids, size, err)
		if err == nil {
			b.recycle()
		}
	})
}

// submitNamed passes a batch to the deduplicating publisher, which may hold it back.
func (p *publisher) submitNamed(b *batch, size int) {
	p.conn.w.Owe(size)
	start, share := 0, size/len(b.ids)
	for i, end := range b.ends {
		if i == len(b.ids)-1 {
			share = size - i*share
		}
		p.named.Add(b.ids[i], b.records[start:end], share)
		start = end
	}
	b.memory = nil // it is still in use
	b.recycle()
	p.named.Flush()
	if c := p.conn; p.named.Querying() && p.queriedAt == 0 {
		p.queriedAt, c.ingest.querying = c.w.Now().Mono, true
		c.w.TickAt(p.queriedAt + queryCheckInterval)
	}
}

const queryCheckInterval = 100 * core.Millisecond

// checkQueries fails the named publishers that block the connection while they query a stream that is down. The model
// does the same for appends. It returns when to call it again, or 0.
func (c *conn) checkQueries(now core.Time) (next core.Time) {
	if !c.ingest.querying {
		return 0
	}
	for _, p := range c.publishers {
		if p.queriedAt == 0 || !p.named.Querying() {
			p.queriedAt = 0
			continue
		}
		next = now + queryCheckInterval
		err := p.target.CheckDown(p.queriedAt, now)
		if err != nil && (c.Flow.Throttled() || c.ingest.unconfirmed >= unconfirmedBytesMax) {
			p.named.Fail(err)
		}
	}
	c.ingest.querying = next != 0
	return next
}

// appendNamed implements dedup.Config.Append.
func (p *publisher) appendNamed(a core.Append, done func(error)) {
	size, returned := 0, false
	for i := range a.Records {
		size += len(a.Records[i].Value)
	}
	p.target.Append(a, len(a.Records), size, func(_ core.Appended, err error) {
		if returned {
			done(err)
		} else {
			p.conn.later(func() { done(err) })
		}
	})
	returned = true
}

// finishNamed implements dedup.Config.Done. After an error, the client must declare the publisher again.
func (p *publisher) finishNamed(ids []uint64, size int, err error) {
	p.conn.w.Owe(-size)
	if p.finish(ids, size, err); err != nil {
		p.endLater()
	}
}

// finish reports the outcome of entries to the client.
func (p *publisher) finish(ids []uint64, size int, err error) {
	c := p.conn
	if err == nil {
		c.sendConfirms(p.id, ids)
	} else {
		code := codeOf(err)
		c.RecordRefusal("Publish", err)
		if c.sendErrors(p.id, ids, code); code == wire.AccessRefused || code == wire.StreamDoesNotExist {
			p.endLater()
		}
	}
	p.addUnconfirmed(-size)
}

func (p *publisher) endLater() {
	p.conn.later(func() {
		if !p.closed {
			p.conn.endStream(p.queue.Name)
		}
	})
}

// idsPerFrame returns how many confirmations or errors fit into a frame.
func (c *conn) idsPerFrame() int { return (c.frameMax - 16) / 10 }

func (c *conn) sendConfirms(publisher uint8, ids []uint64) {
	for part := range slices.Chunk(ids, c.idsPerFrame()) {
		c.send(c.begin(wire.PublishConfirm).Uint8(publisher).Count(len(part)).Uint64s(part))
	}
}

func (c *conn) sendErrors(publisher uint8, ids []uint64, code wire.Code) {
	c.server.count(code, len(ids))
	for part := range slices.Chunk(ids, c.idsPerFrame()) {
		w := c.begin(wire.PublishError).Uint8(publisher).Count(len(part))
		for _, id := range part {
			w = w.Uint64(id).Code(code)
		}
		c.send(w)
	}
}
