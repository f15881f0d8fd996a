package model

import (
	"encoding/binary"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/memory"
)

// StartKind specifies where a consumer starts to read a stream.
type StartKind uint8

// The kinds of start positions.
const (
	StartNext         StartKind = iota // after the last message
	StartFirst                         // at the oldest message
	StartLast                          // at the last batch
	StartOffset                        // at Offset, even if that is beyond the end
	StartOffsetOrNext                  // at Offset, or after the last message if that comes first
	StartTime                          // at the first message that is not older than Time
)

// Start is a position in a stream.
type Start struct {
	Kind   StartKind
	Offset core.Offset
	Time   core.Stamp
}

// StartOf returns the position in a consumer's x-stream-offset argument, which has been validated.
func StartOf(args wire.Table, now core.Stamp) Start {
	v, ok := args.Get("x-stream-offset")
	text, _ := v.Text()
	offset, isOffset := v.Int()
	switch {
	case !ok || string(text) == "next":
		return Start{Kind: StartNext}
	case string(text) == "first":
		return Start{Kind: StartFirst}
	case string(text) == "last":
		return Start{Kind: StartLast}
	case isOffset:
		return Start{Kind: StartOffset, Offset: core.Offset(offset)}
	case v.Type == wire.TypeTimestamp:
		return Start{Kind: StartTime, Time: core.Stamp(binary.BigEndian.Uint64(v.Raw)) * 1000}
	}
	ms, _ := topology.MaxAge(string(text))
	return Start{Kind: StartTime, Time: now - core.Stamp(ms)}
}

// Entry is one record of a stream.
type Entry struct {
	Offset core.Offset
	Batch  *record.Header
	Record core.Record
}

// Batch is a stored batch of committed records.
type Batch struct {
	Header *record.Header
	Data   []byte      // for record.Each
	From   core.Offset // skip the records before this offset
	End    core.Offset // the offset after the last message that could be read
}

// ReadOptions specifies what a consumer reads from a stream. Its functions run without the lock, possibly on another
// goroutine, between Read and OnReadable.
type ReadOptions struct {
	Start Start
	// Filter selects entries. It must not keep the entry, and is optional.
	Filter func(*Entry) bool
	// OnBatch, if set, receives whole batches, which it must not keep, and Entries stays empty. It returns the offset
	// at which to continue and how much memory its result uses, or an error if the batch is corrupt. An offset within
	// the batch ends the read, and so does a result of a few megabytes.
	OnBatch func(Batch) (next core.Offset, size int, err error)
}

// rereadDelay is the time before a failed read is repeated.
const rereadDelay = 200 * core.Millisecond

// Subscribe adds a consumer of a stream, which reads nothing until Seek. Get the stream from FindQueue with acl.Read.
func (ch *Channel) Subscribe(q *Queue, o ConsumerOptions) *Consumer {
	c, cs := ch.client, ch.newConsumer(q, o)
	cs.attached, cs.subscribed = true, true
	cs.publishConsumer("consumer.created")
	c.readers.all = append(c.readers.all, cs)
	return cs
}

// Seek positions the consumer of a stream, and discards what it has read. After done, call Read, or Detach on an
// error. A read in progress may still call the functions of the previous options.
func (cs *Consumer) Seek(o ReadOptions, done func(error)) {
	b, resume := cs.channel.client.broker, cs.channel.Await()
	cur := &cursor{ReadOptions: o, stream: cs.Queue.Stream.ID, busy: true}
	cur.epoch = b.core.Streams().Lookup(cs.Queue.Stream.Name).History().Epoch
	cs.cursor = cur
	cs.setKeptBytes(0)
	cur.seek(b.core.Log(), func(err error) {
		resume(func() {
			if cur.busy = err != nil; err != nil {
				err = b.QueueError(cs.Queue, err)
			}
			done(err)
		})
	})
}

// Entries returns the entries that were read but not delivered.
func (cs *Consumer) Entries() []Entry {
	if cs.cursor == nil {
		return nil
	}
	return cs.cursor.entries
}

// Advance removes the first n Entries, and counts and traces them as delivered.
func (cs *Consumer) Advance(n int) {
	if n == 0 || cs.cursor == nil {
		return
	}
	cur, traced, size := cs.cursor, cs.channel.client.traced(), 0
	for i := range n {
		e := &cur.entries[i]
		if size += len(e.Record.Value); traced {
			cs.channel.traceDelivery(message.In(e.Batch, &e.Record, cs.Queue.Name), cs.Queue.Name, false)
		}
	}
	cs.CountDelivered(n, size)
	clear(cur.entries[:n])
	if cur.entries = cur.entries[n:]; len(cur.entries) == 0 {
		cur.entries = nil
		cs.setKeptBytes(0)
	}
}

// Rewind makes the next Read start at an offset that was read before. No read may be in progress.
func (cs *Consumer) Rewind(offset core.Offset) {
	cs.cursor.position, cs.cursor.entries = position{next: offset}, nil
	cs.setKeptBytes(0)
}

// SetReadBytes sets the size of the following reads, until the next Seek. The default is 256 KiB. No read may be
// in progress.
func (cs *Consumer) SetReadBytes(n int) { cs.cursor.bytes = n }

// Reading reports whether a Seek or a Read is in progress.
func (cs *Consumer) Reading() bool { return cs.cursor != nil && cs.cursor.busy }

// Behind reports whether the next Read is expected to return messages at once.
func (cs *Consumer) Behind() bool { return cs.cursor.behind() }

// Position returns the offset from which the consumer of a stream continues. It is negative while that is unknown.
func (cs *Consumer) Position() core.Offset {
	switch cur := cs.cursor; {
	case cur == nil:
		return -1
	case len(cur.entries) > 0:
		return cur.entries[0].Offset
	default:
		return cur.position.next
	}
}

// FindEnd returns the offset after the last message that the consumer of a stream can read now.
func (cs *Consumer) FindEnd(done func(core.Offset, error)) {
	b, resume := cs.channel.client.broker, cs.channel.Await()
	b.core.Log().Find(core.Find{Stream: cs.Queue.Stream.ID, Kind: core.FindStable}, func(end core.Found, err error) {
		if err != nil {
			err = b.QueueError(cs.Queue, err)
		}
		resume(func() { done(end.Offset, err) })
	})
}

// OutputFull reports whether stream consumers should stop delivering. OnReadable is called once the output has drained.
func (c *Client) OutputFull() bool {
	return c.wire.Out().Len() >= WindowBytes || socket.AllowanceUsed(c.wire)
}

// Read waits for more of the stream, and then calls OnReadable. It does nothing while Entries is not empty, a read is
// in progress or the output is full.
func (cs *Consumer) Read() {
	c, cur := cs.channel.client, cs.cursor
	if cur == nil || cur.busy || len(cur.entries) > 0 || c.OutputFull() {
		return
	}
	b := c.broker
	if cur.position.byTime {
		cur.findTime(b.core.Log(), func(r readResult) {
			defer socket.CloseOnPanic(c.wire)
			cs.finishRead(cur, r, 0, nil)
		})
		return
	}
	s := b.core.Streams().Lookup(cs.Queue.Stream.Name)
	if s.TruncatedSince(cur.epoch) && s.ID == cur.stream {
		cs.rewindToTruncation(s)
		return
	}
	local, size := b.hasReplica(s), cur.usualBytes()
	if !local { // each read takes a round trip
		size = max(size, cur.backlogBytes)
	}
	cur.read(b.core.Log(), local, min(size, socket.Allowance(c.wire)), func(a core.ReadAnswer) {
		defer socket.CloseOnPanic(cs.channel.client.wire)
		if s != nil && a.Epoch > s.Epoch && b.mayBeTruncated(s.Name, cur.epoch, &a) {
			a.Lent.Free()
			a = core.ReadAnswer{Err: &core.Error{Op: "read", Name: s.Name, Kind: core.Unavailable}}
		}
		cs.decodeAnswer(cur, a)
	})
}

// decodeAnswer decodes the result of a read, and calls finishRead. Only a small result is decoded on the event loop.
func (cs *Consumer) decodeAnswer(cur *cursor, a core.ReadAnswer) {
	if weight := convert.Weight(a.Batches); weight <= convert.InlineMax {
		cs.finishRead(cur, cur.decode(a), weight, nil)
		return
	}
	c, size := cs.channel.client, convert.Size(a)
	account := c.broker.Budget().Account()
	if convert.Compressed(a.Batches) { // the node has reserved only the compressed size
		convert.Reserve(account, memory.Responses, decodeBytesMax, []core.ReadAnswer{a}, func(reserved memory.Reservation) {
			go c.broker.withDecodeSlot(func() {
				defer reserved.Release()
				defer socket.CloseOnPanic(c.wire)
				cs.finishRead(cur, cur.decode(a), size, &reserved)
			})
		})
		return
	}
	account.Add(memory.Responses, size) // the node's reservation ends with the read's callback
	finish := func() {
		defer account.Add(memory.Responses, -size)
		defer socket.CloseOnPanic(c.wire)
		cs.finishRead(cur, cur.decode(a), size, nil)
	}
	// A borrowed buffer was just filled from the disk, usually by this goroutine.
	scheduled := a.Lent != nil && c.broker.decodeLater(c.wire, finish)
	if !scheduled {
		go c.broker.withDecodeSlot(finish)
	}
}

func (b *Broker) withDecodeSlot(decode func()) {
	b.decodeSlots <- struct{}{}
	defer func() { <-b.decodeSlots }()
	decode()
}

// hasReplica reports whether this node has a replica of a stream, so that reads need not go to its leader.
func (b *Broker) hasReplica(s *core.Stream) bool {
	return s != nil && slices.ContainsFunc(s.Members, func(m core.Member) bool { return m.Node == b.view.Here })
}

// finishRead passes on the result of a read. weight is the approximate size of its batches. If the consumer
// delivers anything, the output takes over reserved, which may be nil.
func (cs *Consumer) finishRead(cur *cursor, result readResult, weight int, reserved *memory.Reservation) {
	c := cs.channel.client
	c.wire.Lock()
	defer c.wire.Unlock()
	c.eventTime = c.wire.Now().Mono
	cur.apply(result)
	if cs.cursor != cur || !cs.channel.Active() {
		return
	}
	switch core.KindOf(result.err) {
	case core.OK:
		out := c.wire.Out()
		before := out.Len()
		cs.opts.OnReadable()
		if reserved != nil && out.Len() > before {
			out.Attach(reserved)
		}
	case core.NotExist:
		cs.cancel(c.broker.QueueError(cs.Queue, result.err))
	default:
		if result.corrupt {
			c.broker.core.Streams().ReportUndecodable(cur.stream, result.next-1, result.err)
		}
		c.readers.rereadAt = c.eventTime + rereadDelay
		c.wire.TickAt(c.readers.rereadAt)
	}
	// After a corrupt batch, another read would fail before the entries are delivered.
	if cs.cursor == cur && len(cur.entries) > 0 && result.err == nil {
		cs.keepEntries(max(result.size, weight)) // a few entries keep their whole batches in memory
	}
	c.Flush()
	c.wire.Wake()
}

// keptBytesMax limits the entries that the stream consumers of one connection have read but cannot deliver yet.
const keptBytesMax = 64 << 20

// keepEntries counts the undelivered entries of a read, or drops them to be read again.
func (cs *Consumer) keepEntries(size int) {
	if !cs.channel.client.CanKeep(size) {
		cs.Rewind(cs.Position())
		return
	}
	cs.setKeptBytes(size)
}

// CanKeep reports whether there is memory for more of a stream than the client can receive now. A client can withhold
// credit indefinitely, so half of the memory for reads stays free.
func (c *Client) CanKeep(size int) bool {
	account := c.broker.Budget().Account()
	return c.readers.keptBytes+size <= keptBytesMax && size <= account.Available(memory.Reads)-account.Limit(memory.Reads)/2
}

func (cs *Consumer) setKeptBytes(n int) {
	c, change := cs.channel.client, n-cs.keptBytes
	cs.keptBytes = n
	c.readers.keptBytes += change
	c.broker.Budget().Account().Add(memory.Reads, change)
}

// streamReaders contains a connection's consumers of streams.
type streamReaders struct {
	all       []*Consumer
	rereadAt  core.Time // when failed reads are repeated, or 0
	keptBytes int       // of the entries that they have not delivered
}

// notify lets the consumers continue.
func (r *streamReaders) notify() {
	for _, cs := range r.all {
		if cs.cursor != nil && !cs.cursor.busy && cs.channel.Active() {
			cs.opts.OnReadable()
		}
	}
}

// retryReads repeats the failed reads if that is due.
func (r *streamReaders) retryReads(now core.Time) {
	if r.rereadAt != 0 && now >= r.rereadAt {
		r.rereadAt = 0
		r.notify()
	}
}

// decodeLater passes decode to socket.Later, and reports whether it will be called. The goroutine that calls it has
// other duties, such as reading from another node, so a node has only one such call pending.
func (b *Broker) decodeLater(w socket.Wire, decode func()) bool {
	pending := &b.decodePending
	if !pending.CompareAndSwap(false, true) {
		return false
	}
	scheduled := socket.Later(w, func() {
		defer pending.Store(false)
		decode()
	})
	if !scheduled {
		pending.Store(false)
	}
	return scheduled
}
