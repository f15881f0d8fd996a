package node

import (
	"errors"
	"slices"

	"trine/internal/core"
	"trine/internal/core/pace"
	"trine/internal/core/shard"
	wire "trine/internal/peerwire"
)

// An outbox sends the messages of one event loop's turns. Several outboxes may use the same link at once.
// The zero value is ready to use.
type outbox struct {
	lanes []*lane // those that were given a message since the last flush
}

// send encodes a message at once, because the next turn may change what it refers to. It ends the link if the
// peer has stopped reading. Each connection keeps the order of the calls, whoever flushes them.
func (o *outbox) send(k *link, s *shard.Send) {
	if k.n.shouldDrop(s.Msg, k.unsent.Load()) {
		return
	}
	pace.Route(s.Lane, s.Msg, len(k.lanes)-1, func(i int, m core.Message) { o.add(k.lanes[i], m) })
}

func (o *outbox) add(l *lane, m core.Message) {
	if err := l.add(m); err != nil {
		if size, ok := errors.AsType[*wire.SizeError](err); ok {
			o.refuseOversize(l, m, size)
			return
		}
		l.link.n.log.Error("failed to send message to peer", "to", l.link.peer.String(), "err", err)
		l.link.end(err)
		return
	}
	if !slices.Contains(o.lanes, l) {
		o.lanes = append(o.lanes, l)
	}
}

// flush starts to write what send has queued, and never waits for a peer. If inline is set, the caller writes small
// amounts itself, which is cheaper than waking a goroutine.
func (o *outbox) flush(inline bool) {
	for _, l := range o.lanes {
		if !inline || !l.tryWrite() {
			l.wakeWriter()
		}
	}
	clear(o.lanes)
	o.lanes = o.lanes[:0]
}
