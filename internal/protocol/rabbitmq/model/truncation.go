package model

import (
	"trine/internal/core"
	positions "trine/internal/front/position"
	"trine/internal/front/socket"
)

// mayBeTruncated reports whether a stream may have been truncated between an epoch and the answer to a read.
func (b *Broker) mayBeTruncated(stream string, epoch core.Epoch, a *core.ReadAnswer) bool {
	s := b.core.Streams().Lookup(stream)
	return s != nil && (s.TruncatedSince(epoch) || positions.Outdated(s, a))
}

// rewindToTruncation moves the consumer of a stream into the stream's current history. It completes like a read that
// has found nothing.
func (cs *Consumer) rewindToTruncation(s *core.Stream) {
	c, cur := cs.channel.client, cs.cursor
	cur.busy = true
	positions.Resolve(c.broker.core.Log(), s, cur.position.next, cur.epoch, func(to core.Offset, err error) {
		defer socket.CloseOnPanic(c.wire)
		result := readResult{position: cur.position, err: err}
		if err == nil {
			if cur.epoch = s.History().Epoch; to < result.next {
				result.position, cur.minimum = position{next: to}, min(cur.minimum, to)
			}
		}
		cs.finishRead(cur, result, 0, nil)
	})
}
