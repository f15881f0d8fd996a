package monitor

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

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

// trackedStreamsMax limits the streams whose leaders are asked for stored offsets. The others have no known backlog.
const trackedStreamsMax = 2000

// readers returns the consumers of all topics, and of the streams among the shapes. It returns nil if they are unknown.
func (s *Survey) readers(ctx context.Context, shapes []shape) map[objectKey]readership {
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
		s.addStreamReaders(ctx, all, streams)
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

func (s *Survey) addStreamReaders(ctx context.Context, all map[objectKey]readership, streams []*shape) {
	ctx, cancel := context.WithTimeout(ctx, inspectMax)
	defer cancel()
	found := slices.Repeat([]readership{{incomplete: true}}, len(streams))
	var queries errgroup.Group
	queries.SetLimit(agesOnce)
	for i, stream := range streams[:min(len(streams), trackedStreamsMax)] {
		queries.Go(func() error {
			offsets, known := s.offsetsIn(ctx, stream.streams[0].ID)
			found[i].incomplete = !known
			for _, stored := range offsets {
				found[i].addPosition(stored.Lag)
			}
			return nil
		})
	}
	clients, err := s.Clients(ctx)
	_ = queries.Wait() // they return no errors
	consumers := map[objectKey]int{}
	for i := range clients.Items {
		c := &clients.Items[i]
		for _, r := range c.Reads {
			consumers[objectKey{c.Protocol, c.VHost, r.Name}]++
		}
	}
	for i, stream := range streams {
		found[i].consumers = consumers[stream.key()]
		found[i].incomplete = found[i].incomplete || err != nil
		all[stream.key()] = found[i]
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
