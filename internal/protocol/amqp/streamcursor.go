package amqp

import (
	"encoding/binary"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/amqp/message"
	"trine/internal/protocol/amqp/topology"
	"trine/internal/protocol/amqp/wire"
)

// A stream consumer has its own cursor. Messages are not locked: each consumer reads independently and may have
// as many unacknowledged messages as its prefetch allows.
//
//	seeking ──▶ idle ──▶ reading ──▶ delivering ─┐
//	             ▲   credit                      │ no credit, or the socket is full
//	             └───────────────────────────────┘
//
// Its owner guards a streamCursor, except while it is Busy: then it must not be changed, and Open may work
// off what was read without keeping others waiting.

// streamCursor is where a consumer is in its stream.
type streamCursor struct {
	Busy  bool          // being sought, or read
	Found []streamEntry // read and not delivered
	queue string

	at     core.Offset     // what is delivered next
	from   core.Offset     // what lies below is passed over: it was asked for more than is there
	whole  bool            // deliver from the beginning of the last batch with messages at or before at
	filter *message.Filter // nil: everything
}

// streamEntry is one message of a stream.
type streamEntry struct {
	Offset core.Offset
	message.Message
}

const (
	readBytes = 256 << 10
	readWait  = 10 * core.Second
	openBytes = 4 << 20 // of messages that are opened at once: what was compressed may be any number
)

// afterLast stands for the end of a stream until it is known.
const afterLast = core.Offset(-1)

// seekStream returns the cursor that a consumer's arguments ask for; done is called on the node's
// loop, and the place is Busy until then.
func seekStream(l front.Log, q *topology.Queue, args wire.Table, now core.Stamp, done func(error)) *streamCursor {
	r := &streamCursor{Busy: true, queue: q.Name, filter: message.FilterOf(args)}
	find := func(f core.Find, then func(core.Offset)) {
		f.Stream = q.Stream.ID
		l.Find(f, func(at core.Found, err error) {
			if err == nil {
				then(at.Offset)
			}
			done(err)
		})
	}
	end := core.Find{Kind: core.FindEnd}
	v, ok := args.Get("x-stream-offset")
	b, _ := v.Text()
	n, isInt := v.Int()
	stamp := func(at core.Stamp) { // the first not older than at, or what comes next
		find(core.Find{Kind: core.FindStamp, Stamp: at}, func(o core.Offset) {
			if r.at = o; o < 0 {
				r.at = afterLast
			}
		})
	}
	switch {
	case !ok || string(b) == "next":
		find(end, func(o core.Offset) { r.at = o })
	case string(b) == "first":
		find(core.Find{Kind: core.FindStart}, func(o core.Offset) { r.at = o })
	case string(b) == "last":
		find(core.Find{Kind: core.FindStable}, func(o core.Offset) { r.at, r.whole = max(o-1, 0), o > 0 })
	case isInt:
		find(end, func(o core.Offset) { r.at, r.from = min(max(core.Offset(n), 0), o), core.Offset(n) })
	case v.Type == wire.TypeTimestamp:
		stamp(core.Stamp(binary.BigEndian.Uint64(v.Raw)) * 1000)
	default:
		ms, _ := topology.MaxAge(string(b))
		stamp(now - core.Stamp(ms))
	}
	return r
}

// Read asks for more, of this node's copy where it is near; Take wants the answer.
func (r *streamCursor) Read(l front.Log, s core.StreamID, near bool, done func(core.ReadAnswer)) {
	r.Busy = true
	if r.at == afterLast {
		l.Find(core.Find{Stream: s, Kind: core.FindEnd}, func(end core.Found, err error) {
			if err == nil {
				err = &core.Error{Op: "read stream", Kind: core.OutOfRange}
			}
			done(core.ReadAnswer{Err: err, Start: end.Offset})
		})
		return
	}
	l.Read(core.Read{Parts: []core.ReadPart{{Stream: s, From: r.at, BytesMax: readBytes}},
		BytesMin: 1, BytesMax: readBytes, Wait: readWait, Copy: near, Stable: true},
		func(as []core.ReadAnswer) { done(as[0]) })
}

// streamOpened is what is to be delivered of an answer.
type streamOpened struct {
	Damaged bool // what was read is no batch

	found []streamEntry
	at    core.Offset
	whole bool
	err   error
}

// Last returns the last offset that was read. If Damaged is set, it lies in the damaged batch.
func (o *streamOpened) Last() core.Offset { return o.at - 1 }

// Open makes messages of an answer, as many as may be held at once.
func (r *streamCursor) Open(a core.ReadAnswer) (o streamOpened) {
	o.at, o.whole = r.at, r.whole
	if core.KindOf(a.Err) == core.OutOfRange && o.at < a.Start {
		o.at, o.whole = a.Start, false // the others are gone
		return o
	}
	size := 0
	aborted := convert.Aborted(a.Aborted)
	for _, b := range a.Batches {
		h, err := record.Parse(b)
		if err != nil {
			o.err, o.Damaged = err, true
			return o
		}
		if aborted.Pass(&h, b) || h.Count == 0 {
			if o.whole && h.Base > a.Start && h.Base <= o.at {
				o.at = h.Base - 1 // the last messages are in an earlier batch
				return o
			}
			o.at, o.whole = max(o.at, h.Next()), false
			continue
		}
		if o.whole {
			o.at, o.whole = h.Base, false
		}
		err = record.Each(b, record.UnpackedMax, func(at core.Offset, rec *core.Record) bool {
			if at < o.at || at < r.from {
				return true
			}
			if size >= openBytes {
				return false
			}
			m := message.In(&h, rec, r.queue)
			if o.at = at + 1; r.filter.Takes(&m) {
				o.found = append(o.found, streamEntry{at, m})
				size += len(m.Props) + len(m.Body)
			}
			return true
		})
		if size >= openBytes {
			return o // the rest is read again
		}
		if o.at = max(o.at, h.Next()); err != nil {
			o.err, o.Damaged = err, true
			return o
		}
	}
	o.err = a.Err
	return o
}

// Take keeps what was opened. Its error is the answer's, or says that the stream cannot be read.
func (r *streamCursor) Take(o streamOpened) error {
	r.Busy, r.Found, r.at, r.whole = false, o.found, o.at, o.whole
	return o.err
}

// streamLength counts what a stream holds; done is called on the node's loop.
func streamLength(l front.Log, s core.StreamID, done func(int64, error)) {
	l.Find(core.Find{Stream: s, Kind: core.FindStart}, func(start core.Found, err error) {
		if err != nil {
			done(0, err)
			return
		}
		l.Find(core.Find{Stream: s, Kind: core.FindEnd}, func(end core.Found, err error) {
			done(int64(end.Offset-start.Offset), err)
		})
	})
}
