package management

import (
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

// streamAPI has the handlers for the stream protocol.
type streamAPI struct{ *Server }

// routes applies the first of two routes that match.
func (s streamAPI) routes() []route {
	return []route{
		{"GET", "stream/connections", managers, false, s.streamConnections},
		{"GET", "stream/connections/*", managers, false, s.streamConnections},
		{"GET", "stream/connections/*/*", managers, false, s.streamConnection},
		{"DELETE", "stream/connections/*/*", managers, false, change(s.Server, s.closeStreamConnection)},
		{"GET", "stream/connections/*/*/publishers", managers, false, s.streamConnectionClients},
		{"GET", "stream/connections/*/*/consumers", managers, false, s.streamConnectionClients},
		{"GET", "stream/publishers", managers, false, s.streamClients},
		{"GET", "stream/publishers/*", managers, false, s.streamClients},
		{"GET", "stream/publishers/*/*", managers, false, s.streamClients},
		{"GET", "stream/consumers", managers, false, s.streamClients},
		{"GET", "stream/consumers/*", managers, false, s.streamClients},
		{"PUT", "stream/super-streams/*/*", managers, false, change(s.Server, s.putSuperStream)},
		{"GET", "stream/*/*/tracking", managers, true, s.streamTracking},
	}
}

// streamClient returns the fields that a stream protocol publisher and consumer have in common.
func (s streamAPI) streamClient(i *model.ConnectionInfo, queue string) object {
	details := connectionDetails(i)
	details["user"], details["node"] = i.User, topology.NodeName(s.f.Core().Self().Node)
	markOAuth(details, i)
	return object{"queue": object{"name": queue, "vhost": i.VHost}, "connection_details": details}
}

func (s streamAPI) ownStreamPublishers() (all []object) {
	for _, p := range s.f.Publishers(model.Stream) {
		o := s.streamClient(p.Channel.Connection, p.Queue)
		o["publisher_id"], o["reference"] = p.PublisherID, p.Reference
		o["published"], o["confirmed"], o["errored"] = p.Published, p.Confirmed, p.Refused
		all = append(all, o)
	}
	return all
}

func (s streamAPI) ownStreamConsumers() (all []object) {
	ctx, cancel := context.WithTimeout(context.Background(), operations.InspectTimeout)
	defer cancel()
	for _, cs := range s.f.StreamConsumers(ctx) {
		o := s.streamClient(cs.Channel.Connection, cs.Queue)
		o["subscription_id"], o["properties"], o["credits"] = cs.SubscriptionID, cs.Arguments, cs.Credits
		o["consumed"] = cs.Counted[topology.Delivered] + cs.Counted[topology.DeliveredAll]
		o["offset"], o["offset_lag"] = max(cs.Offset, 0), cs.Lag
		setActivity(o, cs.Single, !cs.Inactive)
		all = append(all, o)
	}
	return all
}

// visibleStreamConnections returns the stream connections that the caller may see, in the path's virtual host if it
// has one.
func (s streamAPI) visibleStreamConnections(c *call) []object {
	all := with(connectionAPI(s).allConnections(c), "protocol", model.Stream.String())
	if len(c.path) > 2 {
		all = with(all, "vhost", c.arg(2))
	}
	return all
}

// checkStreamVHost checks the optional virtual host in the third part of the path.
func (s streamAPI) checkStreamVHost(c *call) error {
	switch vhost := c.arg(2); {
	case len(c.path) <= 2:
	case !s.f.View().HasHost(vhost):
		return apijson.ErrNotFound
	case !s.sees(c, vhost):
		return s.noVHostAccess(c, vhost)
	}
	return nil
}

func (s streamAPI) streamConnections(c *call) (any, error) {
	if err := s.checkStreamVHost(c); err != nil {
		return nil, err
	}
	return c.list(s.visibleStreamConnections(c))
}

func (s streamAPI) streamConnection(c *call) (any, error) {
	return c.first(with(s.visibleStreamConnections(c), "name", c.arg(3)))
}

// visibleStreamClients returns the "publishers" or "consumers" of all nodes that the caller may see and that match.
func (s streamAPI) visibleStreamClients(c *call, kind string, match func(object) bool) []object {
	all := []object{}
	for _, p := range s.gather(c, "stream-"+kind) {
		all = append(all, p.StreamClients...)
	}
	all = slices.DeleteFunc(all, func(o object) bool {
		connection, _ := o["connection_details"].(object)
		vhost, _ := dotted(o, "queue.vhost").(string)
		return !match(o) || !c.is(monitors) && !(c.owns(connection) && s.enters(c, vhost))
	})
	sortBy(all, "queue.vhost", "queue.name", "connection_details.name", "publisher_id", "subscription_id")
	return all
}

// streamClients lists the publishers or consumers, optionally of one virtual host or stream.
func (s streamAPI) streamClients(c *call) (any, error) {
	if err := s.checkStreamVHost(c); err != nil {
		return nil, err
	}
	vhost, queue := c.arg(2), c.arg(3)
	if queue != "" && s.f.View().Queue(vhost, queue) == nil {
		return nil, apijson.ErrNotFound
	}
	return c.list(s.visibleStreamClients(c, c.arg(1), func(o object) bool {
		return (vhost == "" || dotted(o, "queue.vhost") == vhost) && (queue == "" || dotted(o, "queue.name") == queue)
	}))
}

// streamConnectionClients lists the publishers or consumers of one connection.
func (s streamAPI) streamConnectionClients(c *call) (any, error) {
	if _, err := s.streamConnection(c); err != nil {
		return nil, err
	}
	return c.list(s.visibleStreamClients(c, c.arg(4), func(o object) bool {
		return dotted(o, "connection_details.name") == c.arg(3)
	}))
}

// streamTracking returns the stored offsets of a stream's consumers, and the last publishing IDs of its producers.
func (s streamAPI) streamTracking(c *call) (any, error) {
	rights := acl.Rights{Principal: c.Principal, Gate: s.f.Gate(), VHost: c.arg(1)}
	if err := rights.May(acl.Read, auth.Queue, c.arg(2)); err != nil {
		return nil, apijson.FromBroker(err)
	}
	q := s.f.View().Queue(c.arg(1), c.arg(2))
	if q == nil {
		return nil, apijson.ErrNotFound
	}
	if q.Kind != topology.Stream {
		return nil, apijson.Bad("queue '" + q.Name + "' in vhost '" + q.VHost + "' is not a stream")
	}
	tracking, err := s.readTracking(c.Context(), q)
	if err != nil {
		return nil, apijson.Unavailable("The stream leader is not available")
	}
	o := object{"offsets": trackedValues(tracking.Offsets), "writers": trackedValues(tracking.Producers)}
	switch c.URL.Query().Get("type") {
	case "offset":
		delete(o, "writers")
	case "writer":
		delete(o, "offsets")
	}
	return o, nil
}

func (s streamAPI) readTracking(ctx context.Context, q *topology.Queue) (core.Tracking, error) {
	ctx, cancel := context.WithTimeout(ctx, operations.Timeout)
	defer cancel()
	return front.Await(ctx, func(done func(core.Tracking, error)) {
		s.f.Core().Streams().Track(core.TrackRequest{Stream: q.Stream.ID, All: true}, done)
	})
}

func trackedValues(tracked []core.Tracked) map[string]uint64 {
	values := make(map[string]uint64, len(tracked))
	for _, t := range tracked {
		values[t.Name] = t.Value
	}
	return values
}

func (s streamAPI) closeStreamConnection(c *call, _ noQuery) (*operations.Op, error) {
	return connectionAPI(s).close(c, with(s.visibleStreamConnections(c), "name", c.arg(3)), true)
}
