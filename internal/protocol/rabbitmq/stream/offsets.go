package stream

import (
	"math"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/wire"
)

func (r *request) storeOffset() {
	r.withStream(acl.Read, func(q *model.Queue) {
		if err := r.conn.server.opts.Coordinator.StoreOffset(q.Stream.ID, r.Reference, r.Offset.Value); err != nil {
			r.reply(err)
		} else {
			r.finish()
		}
	})
}

func (r *request) queryOffset() {
	r.withStream(acl.Read, func(q *model.Queue) {
		if r.Reference == "" || checkReference(r.Reference) != nil {
			r.refuse(wire.NoOffset)
			return
		}
		resume := r.await()
		r.conn.server.opts.Coordinator.QueryOffset(q.Stream.ID, r.Reference, func(offset uint64, found bool, err error) {
			resume(err, func() {
				if found {
					r.conn.send(r.response(wire.OK).Uint64(offset))
				} else {
					r.refuse(wire.NoOffset)
				}
			})
		})
	})
}

// find passes an offset of a stream to next, or ends the request with an error.
func (r *request) find(f core.Find, next func(core.Offset)) {
	resume := r.await()
	r.conn.server.broker.Core().Log().Find(f, func(found core.Found, err error) {
		resume(err, func() { next(found.Offset) })
	})
}

// withBounds passes the request's stream to next, with its first offset and the offset after its last message.
func (r *request) withBounds(next func(id core.StreamID, start, end core.Offset)) {
	r.withStream(acl.Read, func(q *model.Queue) {
		id := q.Stream.ID
		r.find(core.Find{Stream: id, Kind: core.FindStart}, func(start core.Offset) {
			r.find(core.Find{Stream: id, Kind: core.FindStable}, func(end core.Offset) { next(id, start, end) })
		})
	})
}

// streamStats reports the last offset as the ID of the last chunk, because a chunk can begin at any offset.
func (r *request) streamStats() {
	r.withBounds(func(_ core.StreamID, start, end core.Offset) {
		first, last := start, end-1
		if start >= end {
			first, last = -1, -1
		}
		w := r.response(wire.OK).Count(4).Text("first_chunk_id").Uint64(uint64(first))
		for _, name := range []string{"last_chunk_id", "committed_chunk_id", "committed_offset"} {
			w = w.Text(name).Uint64(uint64(last))
		}
		r.conn.send(w)
	})
}

// startOf converts an offset specification.
func startOf(spec wire.OffsetSpec) model.Start {
	switch spec.Type {
	case wire.OffsetFirst:
		return model.Start{Kind: model.StartFirst}
	case wire.OffsetLast:
		return model.Start{Kind: model.StartLast}
	case wire.OffsetAbsolute:
		return model.Start{Kind: model.StartOffsetOrNext, Offset: core.Offset(min(spec.Value, math.MaxInt64))}
	case wire.OffsetTimestamp:
		return model.Start{Kind: model.StartTime, Time: max(core.Stamp(spec.Value), 0)}
	}
	return model.Start{Kind: model.StartNext}
}

// resolveOffset responds with the offset at which a subscription would start.
func (r *request) resolveOffset() {
	respond := func(offset core.Offset) {
		r.conn.send(r.response(wire.OK).Uint16(uint16(wire.OffsetAbsolute)).Uint64(uint64(offset)))
	}
	r.withBounds(func(id core.StreamID, start, end core.Offset) {
		switch at := startOf(r.Offset); {
		case at.Kind == model.StartNext || start >= end:
			respond(end)
		case at.Kind == model.StartTime:
			r.find(core.Find{Stream: id, Kind: core.FindStamp, Stamp: at.Time}, func(offset core.Offset) {
				if offset < 0 {
					offset = end
				}
				respond(offset)
			})
		case at.Kind == model.StartLast:
			r.findBatch(id, end-1, func(base core.Offset) { respond(max(base, start)) })
		default:
			respond(min(max(at.Offset, start), end))
		}
	})
}

// findBatch passes the first offset of the batch that contains an offset to next.
func (r *request) findBatch(id core.StreamID, offset core.Offset, next func(core.Offset)) {
	resume := r.await()
	read := core.Read{Parts: []core.ReadPart{{Stream: id, From: offset, BytesMax: 1}}, BytesMax: 1, Stable: true}
	r.conn.server.broker.Core().Log().Read(read, func(answers []core.ReadAnswer) {
		err := answers[0].Err
		if batches := answers[0].Batches; len(batches) > 0 {
			var h record.Header
			h, err = record.Parse(batches[0])
			offset = h.Base
		}
		resume(err, func() { next(offset) })
	})
}
