package dedup

import (
	"trine/internal/core"
	"trine/internal/front"
)

const (
	// A batch is closed when it reaches one of these limits. A single entry may exceed them.
	batchBytesMax   = 256 << 10
	batchRecordsMax = 1024

	// inFlightMax limits the batches that wait for their outcome. Later entries are combined into larger batches.
	inFlightMax = 16

	// queryAttempts makes a publisher wait for a leader about as long as an append does.
	queryAttempts = 6
)

// Config describes a Publisher.
type Config struct {
	Core      front.Core
	Stream    core.StreamID
	Reference string // 1 to core.TrackedNameMax bytes

	// Locked calls do with the lock that guards the Publisher, which is usually the connection's, and then sends
	// what Done has written. It is called on the node's event loop, never from within a method of the Publisher.
	Locked func(do func())

	// Append passes a batch to the stream. It calls done with the lock held, but not before it has returned.
	Append func(a core.Append, done func(error))

	// Done reports the outcome of entries, in the order in which they were added, with the lock held. size is the sum
	// of their sizes, and ids is valid only during the call.
	//
	// If err is nil, the entries are committed or are duplicates of committed entries. Otherwise they may or may not
	// be stored, and the Publisher has failed permanently: it reports the same error for all later entries. End the
	// client's publisher then, so that it declares a new one and resends its unconfirmed messages in order.
	Done func(ids []uint64, size int, err error)
}

// Publisher appends the entries of one named publisher, and stores no publishing ID twice. The caller holds the lock
// of Config.Locked around all methods.
type Publisher struct {
	cfg Config

	// The entries without an outcome, oldest first. The first sent of them belong to batches.
	ids     []uint64
	entries []entry
	records []core.Record // of all entries; never changed, because the core may still read them
	sent    int
	next    int // the position in records of the first unsent entry
	batches []*batch

	highest  core.HighestID // of the stream, once all batches are committed; valid if synced
	synced   bool
	querying bool
	err      error
}

type entry struct{ records, size int }

// batch is an append that has no outcome yet.
type batch struct {
	entries int // including duplicates, which have no records in it
}

// NewPublisher returns a Publisher. It sends nothing before the first Flush.
func NewPublisher(cfg Config) *Publisher { return &Publisher{cfg: cfg} }

// Add queues an entry: one record, or all records of a sub-entry batch, which are stored together or not at all. size
// is what the entry counts for in the caller's memory budget.
//
// Add copies the slice, but not what the records point to. That memory must never be changed or reused.
func (p *Publisher) Add(id uint64, records []core.Record, size int) {
	p.ids = append(p.ids, id)
	p.entries = append(p.entries, entry{len(records), size})
	p.records = append(p.records, records...)
}

// Flush sends the queued entries. Call it once after all entries of a socket read. It may call Config.Done.
func (p *Publisher) Flush() {
	switch {
	case p.sent == len(p.entries):
	case p.err != nil:
		p.finish(len(p.entries), p.err)
	case !p.synced:
		p.sync()
	default:
		p.send()
	}
}

// Pending returns the number of entries that have no outcome yet.
func (p *Publisher) Pending() int { return len(p.entries) }

// Querying reports whether the entries wait for the stream's highest ID.
func (p *Publisher) Querying() bool { return p.querying && p.err == nil }

// Close drops the entries that have no outcome, and returns the sum of their sizes. Those that were sent may still be
// stored. Config.Done is not called for them.
func (p *Publisher) Close() (size int) {
	for i := range p.entries {
		size += p.entries[i].size
	}
	*p = Publisher{cfg: p.cfg, err: core.Fail("publish", core.Shut, "the publisher is closed")}
	return size
}

// sync queries the highest ID, unless a query is in progress.
func (p *Publisher) sync() {
	if !p.querying {
		p.querying = true
		p.query(1)
	}
}

func (p *Publisher) query(attempt int) {
	locked := p.cfg.Locked // the callback starts without the lock, while Close may be overwriting p
	Query(p.cfg.Core, p.cfg.Stream, p.cfg.Reference, func(highest core.HighestID, err error) {
		locked(func() {
			switch {
			case p.err != nil:
			case err == nil:
				p.highest, p.synced, p.querying = highest, true, false
				p.Flush()
			case attempt < queryAttempts && core.LeaderUnavailable(err):
				p.query(attempt + 1)
			default:
				p.Fail(err)
			}
		})
	})
}

// send appends the unsent entries, as far as inFlightMax allows.
func (p *Publisher) send() {
	duplicates := 0 // that follow no batch
	for p.sent < len(p.entries) && len(p.batches) < inFlightMax {
		first, after := p.sent, p.highest
		records := p.nextBatch()
		switch n := p.sent - first; {
		case len(records) > 0:
			b := &batch{entries: n}
			p.batches = append(p.batches, b)
			named := &core.NamedBatch{Producer: p.cfg.Reference, After: after, Last: p.highest.ID}
			p.cfg.Append(core.Append{Stream: p.cfg.Stream, Ack: core.AckCommit, Records: records, Named: named},
				func(err error) { p.appended(b, err) })
		case len(p.batches) > 0:
			p.batches[len(p.batches)-1].entries += n // the originals may not be committed yet
		default:
			duplicates = n
		}
	}
	p.finish(duplicates, nil)
}

// nextBatch advances sent and highest by one batch, and returns the records of the entries that are not duplicates.
func (p *Publisher) nextBatch() (records []core.Record) {
	first := p.next
	for size := 0; p.sent < len(p.entries) && size < batchBytesMax && len(records) < batchRecordsMax; p.sent++ {
		id, e, at := p.ids[p.sent], p.entries[p.sent], p.next
		p.next += e.records
		if p.highest.Covers(id) || e.records == 0 {
			continue
		}
		p.highest, size = core.HighestID{ID: id, Set: true}, size+e.size
		if first+len(records) == at { // no duplicate so far, so nothing has to be copied
			records = p.records[first:p.next:p.next]
		} else {
			records = append(records, p.records[at:p.next]...)
		}
	}
	return records
}

// appended receives the outcome of a batch.
func (p *Publisher) appended(b *batch, err error) {
	at, entries := 0, 0
	for ; at < len(p.batches) && p.batches[at] != b; at++ {
		entries += p.batches[at].entries
	}
	switch {
	case at == len(p.batches): // abandoned after a conflict, a failure or Close
	case err == nil:
		p.batches = p.batches[at+1:]
		p.finish(entries+b.entries, nil) // its ID covers the earlier batches
		p.Flush()
	case core.KindOf(err) == core.Conflict:
		p.batches, p.sent, p.next, p.synced = nil, 0, 0, false
		p.sync()
	default:
		p.Fail(err)
	}
}

// Fail reports an error to Config.Done for all pending and later entries.
func (p *Publisher) Fail(err error) {
	p.batches, p.err = nil, err
	p.finish(len(p.entries), err)
}

// finish reports the outcome of the n oldest entries.
func (p *Publisher) finish(n int, err error) {
	if n == 0 {
		return
	}
	ids, records, size := p.ids[:n], 0, 0
	for _, e := range p.entries[:n] {
		records, size = records+e.records, size+e.size
	}
	p.ids, p.entries, p.records = p.ids[n:], p.entries[n:], p.records[records:]
	p.sent, p.next = max(p.sent-n, 0), max(p.next-records, 0)
	if len(p.entries) == 0 {
		p.records = nil // an idle publisher keeps no messages in memory
	}
	p.cfg.Done(ids, size, err)
}
