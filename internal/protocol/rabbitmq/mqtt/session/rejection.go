package session

import (
	"cmp"
	"maps"
	"slices"

	codec "trine/internal/core/wire"
)

// Rejection is a QoS 2 message that was refused after its connection had ended. The registry keeps it beside the State,
// which only a connection changes, until a connection has moved it from State.Received to State.Refused.
type Rejection struct {
	PacketID uint16
	ID       uint64   // that subscribers see
	Queues   []string // the streams of the full queues; empty if any queue may lack the message
}

func (r *Rejection) fields(c *codec.Coder) {
	codec.Uint(c, 1, &r.PacketID)
	codec.Name(c, 2, &r.ID)
	c.Texts(3, &r.Queues)
}

// rejectedQueuesMax limits the names in the rejections of a session.
const rejectedQueuesMax = 4096

// reject adds the record for the refused messages among the results of a Publish.
func (s *session) reject(results Unfinished, c *change) {
	if s.header == nil || !slices.ContainsFunc(results, func(p Progress) bool { return p.Refused }) {
		return
	}
	h, received, names := *s.header, DecodePacketIDs(s.header.Received), 0
	h.Rejected = slices.Clone(h.Rejected)
	for _, r := range h.Rejected {
		names += len(r.Queues)
	}
	for _, p := range results {
		i := s.find(p.ID)
		if !p.Refused || i < 0 || !s.outbox[i].Refusable() || !received.Contains(s.outbox[i].PacketID) {
			continue
		}
		r := Rejection{PacketID: s.outbox[i].PacketID, ID: cmp.Or(s.outbox[i].Repeats, p.ID)}
		if names+len(p.Queues) <= rejectedQueuesMax {
			r.Queues, names = p.Queues, names+len(p.Queues)
		}
		h.Rejected = append(h.Rejected, r)
	}
	if len(h.Rejected) > len(s.header.Rejected) {
		c.put(headerRecord, 0, h.fields)
	}
}

// releaseOrphans prepares the write of a new header. If a packet ID has left h.Received, the client can use it for
// another message, which the refusal of an earlier one must not affect.
func (s *session) releaseOrphans(h *header, c *change) {
	orphans := s.orphans()
	if len(orphans) == 0 && len(h.Rejected) == 0 {
		return
	}
	received := DecodePacketIDs(h.Received)
	h.Rejected = slices.DeleteFunc(slices.Clone(h.Rejected), func(r Rejection) bool { return !received.Contains(r.PacketID) })
	for i := range orphans {
		if msg := &orphans[i]; msg.Refusable() && !received.Contains(msg.PacketID) {
			p := msg.Progress()
			p.Released = true
			c.put(progressRecord, p.ID, p.fields)
		}
	}
}

// withoutNewPackets returns the lists of packets for a request whose new messages do not fit in the outbox. The client
// sends those again, so they must not appear received, and must keep their refusals. The request's other changes apply.
func withoutNewPackets(stored, requested *State) (received []uint64, refused []Refusal) {
	kept, byQueue := DecodePacketIDs(requested.Received), map[string]PacketIDs{}
	kept.intersect(DecodePacketIDs(stored.Received))
	for _, r := range slices.Concat(stored.Refused, requested.Refused) {
		ids := byQueue[r.Queue]
		ids.addAll(DecodePacketIDs(r.Packets))
		byQueue[r.Queue] = ids
	}
	for _, queue := range slices.Sorted(maps.Keys(byQueue)) {
		refused = append(refused, Refusal{Queue: queue, Packets: byQueue[queue].Encode()})
	}
	return kept.Encode(), refused
}
