package rocketmq

import (
	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// answered counts a request, with what it was answered. That there is no message is no failure.
func (f *Front) answered(code int, took core.Time) {
	switch code {
	case wire.Success, wire.PullNotFound, wire.PullRetryNow, wire.PullOffsetMoved, wire.PollingFull, wire.PollingTimeout:
		f.o.Traffic.Answered(took, false)
	default:
		f.o.Traffic.Answered(took, true)
	}
}

// countIn counts messages that a queue took from a client.
func (f *Front) countIn(q *topology.Queue, messages, bytes int) {
	if q == nil {
		return
	}
	if s := q.Stream.Load(); s != nil {
		f.o.Traffic.In(s.ID, messages, bytes)
	}
}

// countOut counts messages of a queue that clients of a consumer group were given.
func (f *Front) countOut(group string, q *topology.Queue, messages, bytes int) {
	f.figures.Got(group, q, messages, bytes)
	if s := q.Stream.Load(); s != nil {
		f.o.Traffic.Out(s.ID, messages, bytes)
	}
}

// moving makes the append of messages that the broker itself puts into a queue, and counts them.
func (f *Front) moving(id core.StreamID, rs []core.Record, done func(err error)) core.Append {
	return core.Append{Stream: id, Origin: core.OriginMoved, Ack: core.AckCommit, Records: rs, To: told{func(err error) {
		if err == nil {
			f.o.Traffic.InRecords(id, rs)
		}
		done(err)
	}}}
}
