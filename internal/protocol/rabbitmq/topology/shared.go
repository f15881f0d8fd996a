package topology

import (
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/convert"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/wire"
)

// Shared takes a change of another protocol's logs that clients may use in the first virtual
// host: one is a stream queue, several are a super stream, an exchange of their name and a
// queue for each. It gives the queues that are not there any more.
func (v *View) Shared(s *sharing.View, gone bool) (left []*Queue) {
	v.mu.Lock()
	defer v.mu.Unlock()
	defer v.advance()
	h := v.host(FirstHost)
	show := func(name string, stream *core.Stream) *Queue {
		old := h.queues[name]
		switch {
		case old != nil && old.Shared == nil:
			return nil // declared by who did not know of this one, or before there was so much of it
		case gone || stream == nil:
			if old != nil {
				h.dropQueue(name)
				left = append(left, old)
			}
			return nil
		case old == nil || old.Stream != stream:
			h.putQueue(&Queue{VHost: h.name, Name: name, Stream: stream, Shared: s, Label: Label{Durable: true,
				Kind: Stream, Arguments: wire.Table(nil).PutString("x-queue-type", Stream)}})
		}
		return h.queues[name]
	}
	if s.One {
		show(s.Name, s.Logs[0].Stream)
	}
	if len(s.Logs) == 1 {
		return left
	}
	x := h.exchanges[s.Name]
	parts := make([]*Queue, len(s.Logs))
	for i := range parts {
		if !gone && x != nil && i < len(x.parts) && x.parts[i] != nil && x.parts[i].Stream == s.Logs[i].Stream {
			parts[i] = x.parts[i] // most often one of many has changed
			continue
		}
		parts[i] = show(s.Queue(i), s.Logs[i].Stream)
	}
	switch {
	case x != nil && x.parts == nil: // as above
	case gone && x != nil:
		h.dropExchange(s.Name)
	case gone:
	case x == nil:
		x = &Exchange{Name: s.Name, Kind: route.KindOf("direct"), Tally: &Tally{}, Shared: s}
		x.Type, x.Durable, x.parts, x.out.Kind = "direct", true, parts, x.Kind
		h.putExchange(x)
	default:
		x.parts = parts
	}
	return left
}

// SweepShared gives what to change for the bindings to go that a super stream leaves behind.
func (v *View) SweepShared(tx *front.Tx, name string) []core.Change {
	return v.swept(tx, FirstHost, func(h *vhost) (bs []*Binding) {
		for _, b := range h.bySource[name].Items {
			if b.SourceRevision == 0 {
				bs = append(bs, b)
			}
		}
		for _, b := range h.byTarget[name].Items {
			if b.DestRevision == 0 {
				bs = append(bs, b)
			}
		}
		return bs
	})
}

// spread puts a message into the queue of its key, of those of a super stream, as Kafka's
// producers choose a partition; one without a key into any. Where that queue is gone, the next
// has its place. Lock held.
func (x *Exchange) spread(m *route.Message, queues *orderedSet[*Queue]) bool {
	f := m.Fields
	if f == nil {
		f = &wire.Fields{}
	}
	n := uint64(len(x.parts))
	at := m.Draw % n
	if key := interop.KeyOf(f, []byte(x.Name), m.Key); key != nil {
		at = uint64(convert.Partition(key, len(x.parts)))
	}
	for i := range n {
		if q := x.parts[(at+i)%n]; q != nil {
			queues.add(q)
			return true
		}
	}
	return false
}
