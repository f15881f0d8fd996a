package node

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/core/shard"
	wire "trine/internal/peerwire"
	"trine/internal/util/uptime"
)

// refuseOversize handles a message that is too large for a connection. Other
// streams share the connection, so only the operation that needs the message fails.
func (o *outbox) refuseOversize(l *lane, m core.Message, size *wire.SizeError) {
	k := l.link
	err := core.Fail("send to peer", core.TooLarge, "node %d accepts at most %d bytes, but the message has %d",
		k.peer.Node, size.Limit, size.Size)
	var stream core.StreamID
	switch m := m.(type) {
	case *core.Replicate: // the replica stays behind, and its leader tries again
		stream = m.Stream
	case *core.Lends:
		stream = m.Stream
	case *core.Filled: // without an answer, the peer would hold back the catch-up of its other replicas
		stream = m.Stream
		o.add(l, &core.Filled{Stream: m.Stream, ID: m.ID, Kind: core.TooLarge})
	case *core.Request:
		stream = core.StreamOf(m.Body)
		k.n.loops.put(shard.Event{Kind: shard.Message, Peer: k.peer, Msg: &core.Response{ID: m.ID, Err: err}})
	case *core.Response:
		failure := &core.Response{ID: m.ID, Err: err}
		if _, ok := m.Body.(*core.ReadDone); ok { // the peer would repeat a read that fails as a whole
			failure = &core.Response{ID: m.ID, Body: &core.ReadDone{Parts: []core.ReadAnswer{{Err: err}}}}
		}
		o.add(l, failure)
	}
	k.logOversize(m, stream, size)
}

// logOversize reports a message that was not sent, at a limited rate for each stream.
func (k *link) logOversize(m core.Message, stream core.StreamID, size *wire.SizeError) {
	times, due := k.n.oversized.due(k.lanes[0].conn.RemoteAddr(), fmt.Sprint(k.peer.Node, stream), uptime.Now())
	if !due {
		return
	}
	args := []any{"to", k.peer.String(), "type", fmt.Sprintf("%T", m), "bytes", size.Size, "limit", size.Limit, "times", times}
	if name := k.n.view.streamName(stream); name != "" {
		args = append(args, "stream", name)
	}
	k.n.log.Error("message is too large for peer", args...)
}

// streamName returns the name of a stream for the log, or "" if it is unknown.
func (v *view) streamName(id core.StreamID) string {
	if id == core.CatalogStream {
		return "cluster metadata"
	}
	for _, s := range v.list("") {
		if s.ID == id {
			return s.Name
		}
	}
	return ""
}
