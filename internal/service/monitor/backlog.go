package monitor

import (
	"context"

	"trine/internal/front/interop/sharing"
)

// objectKey identifies a topic or a stream.
type objectKey struct {
	protocol    sharing.Protocol
	vhost, name string
}

func (o *Object) key() objectKey { return objectKey{o.Protocol, o.VHost, o.Name} }

// readership describes the consumers of one topic or stream.
type readership struct {
	groups, consumers int
	positions         int   // groups with committed offsets, or the stored offsets of a stream
	lag               int64 // of the position that is furthest behind
	incomplete        bool  // some positions are unknown
}

func (r *readership) addPosition(lag int64) {
	r.positions++
	r.lag = max(r.lag, lag)
}

// readers returns the consumers of all topics, and of the streams among the shapes. It returns nil if they are unknown.
func (s *Survey) readers(ctx context.Context, shapes []shape, of *figures) map[objectKey]readership {
	groups, err := s.Groups(ctx)
	if err != nil || len(s.sources) == 0 {
		return nil
	}
	all := map[objectKey]readership{}
	for i := range groups.Items {
		addGroup(all, &groups.Items[i])
	}
	var streams []*shape
	for i := range shapes {
		if shapes[i].Kind == "stream" {
			streams = append(streams, &shapes[i])
		}
	}
	if len(streams) > 0 {
		s.addStreamReaders(ctx, all, streams, of)
	}
	return all
}

func addGroup(all map[objectKey]readership, g *Group) {
	lags, unknown := map[string]int64{}, map[string]bool{}
	for i := range g.Partitions {
		if p := &g.Partitions[i]; p.Lag != nil {
			lags[p.Topic] += *p.Lag
		} else if p.Offset != nil {
			unknown[p.Topic] = true
		}
	}
	for _, name := range g.Topics {
		key := objectKey{protocol: g.Protocol, name: name}
		r := all[key]
		r.groups++
		r.consumers += g.MemberCount
		r.incomplete = r.incomplete || unknown[name]
		if lag, committed := lags[name]; committed {
			r.addPosition(lag)
		}
		all[key] = r
	}
}

func (s *Survey) addStreamReaders(ctx context.Context, all map[objectKey]readership, streams []*shape, of *figures) {
	clients, err := s.Clients(ctx)
	consumers := map[objectKey]int{}
	for i := range clients.Items {
		c := &clients.Items[i]
		for _, r := range c.Reads {
			consumers[objectKey{c.Protocol, c.VHost, r.Name}]++
		}
	}
	for _, stream := range streams {
		f := of.of[stream.streams[0].ID]
		r := readership{consumers: consumers[stream.key()], incomplete: err != nil || f == nil || !f.knowsLag}
		if f != nil && f.StoredLag != nil {
			r.addPosition(*f.StoredLag)
		}
		all[stream.key()] = r
	}
}

// setReaders sets the consumers and the backlog of a topic or stream. Without any consumer, all its messages are
// unread. The backlog is unknown if its only consumers do not store their positions.
func (o *counted) setReaders(r readership) {
	if o.groups = r.groups; o.Kind == "topic" {
		o.Groups = &o.groups
	}
	if r.incomplete {
		return
	}
	o.consumers, o.Consumers = r.consumers, &o.consumers
	if r.positions > 0 {
		o.backlog, o.Backlog = r.lag, &o.backlog
	} else if r.consumers == 0 {
		o.Backlog = o.Stored
	}
}
