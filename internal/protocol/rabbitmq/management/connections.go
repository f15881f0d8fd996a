package management

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// connectionAPI has the handlers for connections, channels and consumers.
type connectionAPI struct{ *Server }

func (s connectionAPI) routes() []route {
	return []route{
		{"GET", "connections", managers, false, s.connections},
		{"GET", "connections/*", managers, false, s.connection},
		{"DELETE", "connections/*", managers, false, change(s.Server, s.closeConnection)},
		{"GET", "connections/*/channels", managers, false, s.channels},
		{"GET", "connections/*/sessions", managers, false, s.sessions},
		{"GET", "connections/username/*", managers, false, s.connectionsOf},
		{"DELETE", "connections/username/*", managers, false, change(s.Server, s.closeConnectionsOf)},
		{"GET", "vhosts/*/connections", managers, true, s.connections},
		{"GET", "vhosts/*/channels", managers, true, s.channels},
		{"GET", "channels", managers, false, s.channels},
		{"GET", "channels/*", managers, false, s.channel},
		{"GET", "consumers", managers, false, s.consumers},
		{"GET", "consumers/*", managers, true, s.consumers},
	}
}

func (s connectionAPI) ownConnections() []object {
	all := []object{}
	node := topology.NodeName(s.f.Core().Self().Node)
	for _, i := range s.f.Connections() {
		name, _ := i.Properties["connection_name"].(string)
		o := object{"name": i.Name, "user": i.User, "vhost": i.VHost, "node": node,
			"user_who_performed_action": i.User, "client_properties": i.Properties,
			"user_provided_name": name, "channels": i.Channels, "channel_max": i.ChannelMax,
			"frame_max": i.FrameMax, "timeout": i.HeartbeatS, "state": i.State, "ssl": i.TLS != nil,
			"protocol": i.Protocol.String(), "type": "network", "auth_mechanism": i.Mechanism,
			"connected_at": i.Since, "host": i.Host, "port": i.Port, "peer_host": i.PeerHost,
			"recv_oct": i.Received, "send_oct": i.Sent, "send_pend": i.Pending,
			"recv_oct_details": object{"rate": i.ReceiveRate}, "send_oct_details": object{"rate": i.SendRate},
			"peer_port": i.PeerPort}
		if i.Protocol == model.AMQP10 {
			o["container_id"] = i.ContainerID
		}
		if i.Protocol.IsMQTT() {
			o["client_id"] = i.ClientID
		}
		if i.WebSocket {
			o["protocol"] = "Web " + i.Protocol.String()
		}
		for name, value := range model.TLSDetails(i.TLS) {
			o[name] = value
		}
		markOAuth(o, &i)
		all = append(all, o)
	}
	return all
}

// markOAuth marks a connection or channel whose user logged in with a token or has rights from an external backend.
func markOAuth(o object, i *model.ConnectionInfo) {
	if i.OAuth {
		o["oauth"] = true
	}
	if i.AuthBackend != "" {
		o["auth_backend"] = i.AuthBackend
	}
}

// owns reports whether a connection or channel belongs to the caller. A token, a directory user and a local user with
// the same name are different users.
func (c *call) owns(o object) bool {
	return c.Is(userOf(o))
}

// userOf returns the backend and the name of the user of a connection or channel.
func userOf(o object) (backend, user string) {
	return auth.BackendOf(apijson.Text(o, "auth_backend"), o["oauth"] == true), apijson.Text(o, "user")
}

// userConnections returns the connections of the users that a name selects.
func (s connectionAPI) userConnections(c *call, name string) []object {
	return slices.DeleteFunc(s.allConnections(c), func(o object) bool {
		backend, user := userOf(o)
		return !auth.NameMatches(name, backend, user)
	})
}

// connectionDetails is a connection as its channels show it.
func connectionDetails(i *model.ConnectionInfo) object {
	return object{"name": i.Name, "peer_host": i.PeerHost, "peer_port": i.PeerPort}
}

func (s connectionAPI) ownChannels(samples bool) []object {
	all := []object{}
	node := topology.NodeName(s.f.Core().Self().Node)
	for _, i := range s.f.Channels() {
		st := s.sampler.channel(channelKey{i.Connection.ID, i.Number}, i.Counted, samples)
		o := object{"name": i.Name(), "number": i.Number, "node": node, "user": i.Connection.User,
			"user_who_performed_action": i.Connection.User, "vhost": i.Connection.VHost,
			"state": "running", "confirm": i.Confirms, "transactional": i.Transactional,
			"prefetch_count": i.Prefetch, "global_prefetch_count": i.GlobalPrefetch,
			"consumer_count": i.Consumers, "messages_unacknowledged": i.Unacked,
			"messages_unconfirmed": i.Unconfirmed, "messages_uncommitted": i.Uncommitted,
			"acks_uncommitted": i.UncommittedAcks, "pending_raft_commands": 0,
			"connection_details": connectionDetails(i.Connection)}
		markOAuth(o, i.Connection)
		if i.Connection.State != "running" { // channels are slowed down together with their connection
			o["state"] = "flow"
		}
		st.addMessageStats(o, span{}, published, outcomes, deliveries)
		all = append(all, o)
	}
	return all
}

// ownConsumers returns this node's consumers of the queues with a name, or of all if that is empty.
func (s connectionAPI) ownConsumers(queue string) []object {
	all := []object{}
	node := topology.NodeName(s.f.Core().Self().Node)
	for _, i := range s.f.Consumers() {
		if queue != "" && i.Queue != queue {
			continue
		}
		ch := i.Channel
		details := object{"name": ch.Name(), "number": ch.Number, "node": node, "user": ch.Connection.User,
			"connection_name": ch.Connection.Name, "peer_host": ch.Connection.PeerHost, "peer_port": ch.Connection.PeerPort}
		o := object{"consumer_tag": i.Tag, "ack_required": i.Acks, "exclusive": i.Exclusive,
			"prefetch_count": i.Prefetch, "arguments": i.Arguments, "consumer_timeout": i.TimeoutMs,
			"queue": object{"name": i.Queue, "vhost": i.VHost}, "channel_details": details,
			"single": i.Single, "id": uint64(i.ID), "delivered": i.Counted}
		setActivity(o, i.Single, !i.Inactive)
		if ch.Connection.Protocol == model.Stream { // it has no channel, and knows itself whether it is active
			details["name"], o["single"] = ch.Connection.Name, false
		}
		all = append(all, o)
	}
	return all
}

// setActivity sets the fields that show whether a consumer is, or waits to be, the single active consumer.
func setActivity(consumer object, single, active bool) {
	status := "up"
	if !active {
		status = "waiting"
	} else if single {
		status = "single_active"
	}
	consumer["active"], consumer["activity_status"] = active, status
}

func (s connectionAPI) ownSessions(connection string) (all []any) {
	for _, i := range s.f.Sessions(connection) {
		all = append(all, i.Session)
	}
	return all
}

// sessions lists the sessions of an AMQP 1.0 connection, with their links.
func (s connectionAPI) sessions(c *call) (any, error) {
	found := with(s.allConnections(c), "name", c.arg(1))
	if len(found) == 0 {
		return nil, c.notFound()
	}
	if found[0]["protocol"] != model.AMQP10.String() {
		return nil, apijson.Bad("connection does not use AMQP 1.0")
	}
	all := []any{}
	for _, p := range s.gather(c, wantSessions+c.arg(1)) {
		if topology.NodeName(p.Node) == found[0]["node"] {
			all = append(all, p.Sessions...)
		}
	}
	return all, nil
}

// seen keeps what the user may see: monitors all, others what is their own, in
// virtual hosts that they may enter.
func (s connectionAPI) seen(c *call, all []object) []object {
	if c.is(monitors) {
		return all
	}
	return slices.DeleteFunc(all, func(o object) bool {
		host, _ := o["vhost"].(string)
		return !c.owns(o) || !s.enters(c, host)
	})
}

func (s connectionAPI) allConnections(c *call) []object {
	all := []object{}
	for _, p := range s.gather(c, "connections") {
		all = append(all, p.Connections...)
	}
	sortBy(all, "name")
	return s.seen(c, all)
}

func sortBy(all []object, keys ...string) {
	slices.SortStableFunc(all, func(a, b object) int {
		for _, k := range keys {
			if n := compare(dotted(a, k), dotted(b, k)); n != 0 {
				return n
			}
		}
		return 0
	})
}

func with(all []object, key, value string) []object {
	return slices.DeleteFunc(all, func(o object) bool { return o[key] != value })
}

func (s connectionAPI) connections(c *call) (any, error) {
	l, err := c.paged()
	if err != nil {
		return nil, err
	}
	all := s.allConnections(c)
	if c.path[0] == "vhosts" {
		all = with(all, "vhost", c.arg(1))
	}
	return l.reply(all, nil, nil)
}

func (s connectionAPI) connection(c *call) (any, error) {
	return c.first(with(s.allConnections(c), "name", c.arg(1)))
}

// one gives the only one, or says that there is none.
func one(all []object) (any, error) {
	if len(all) == 0 {
		return nil, apijson.ErrNotFound
	}
	return all[0], nil
}

func (s connectionAPI) connectionsOf(c *call) (any, error) {
	all := []object{}
	for _, o := range s.userConnections(c, c.arg(2)) {
		all = append(all, object{"name": o["name"], "node": o["node"], "user": o["user"],
			"vhost": o["vhost"]})
	}
	return all, nil
}

func (c *call) closeReason() string {
	return cmp.Or(c.Header.Get("X-Reason"), "Closed via management plugin")
}

func (s connectionAPI) closeOn(ctx context.Context, node, name, reason string) error {
	switch n := s.ops.NodeNamed(node); {
	case n == nil:
	case n.Self:
		s.f.CloseConnection(name, reason)
	default:
		q := url.Values{"name": {name}, "reason": {reason}}
		if _, err := s.others.Ask(ctx, *n, http.MethodPost, closePath+"?"+q.Encode()); err != nil {
			return apijson.Unavailable(err.Error())
		}
	}
	return nil
}

func (s connectionAPI) allChannels(c *call) []object {
	all := []object{}
	for _, p := range s.gather(c, "channels") {
		all = append(all, p.Channels...)
	}
	sortBy(all, "connection_details.name", "number")
	return s.seen(c, all)
}

func (s connectionAPI) channels(c *call) (any, error) {
	l, err := c.paged()
	if err != nil {
		return nil, err
	}
	all := s.allChannels(c)
	switch c.path[0] {
	case "vhosts":
		all = with(all, "vhost", c.arg(1))
	case "connections":
		if len(with(s.allConnections(c), "name", c.arg(1))) == 0 {
			return nil, c.notFound()
		}
		all = slices.DeleteFunc(all,
			func(o object) bool { return dotted(o, "connection_details.name") != c.arg(1) })
	}
	return l.reply(all, nil, nil)
}

func (s connectionAPI) channel(c *call) (any, error) {
	all := with(s.allChannels(c), "name", c.arg(1))
	if len(all) == 0 {
		return nil, c.notFound()
	}
	o := all[0]
	o["consumer_details"] = slices.DeleteFunc(s.allConsumers(c, ""),
		func(cs object) bool { return dotted(cs, "channel_details.name") != c.arg(1) })
	o["deliveries"], o["publishes"] = []object{}, []object{}
	return o, nil
}

// allConsumers gives the consumers of all nodes that the user may see; of queues with
// a single active consumer it says who that is. If queue is not empty, it may omit the consumers of other queues.
func (s connectionAPI) allConsumers(c *call, queue string) []object {
	all := []object{}
	active := map[core.StreamID][]core.ConsumerInfo{}
	for _, p := range s.gather(c, onlyQueue+url.QueryEscape(queue), "consumers") {
		for _, o := range p.Consumers {
			host, _ := dotted(o, "queue.vhost").(string)
			if !s.sees(c, host) {
				continue
			}
			if o["single"] == true {
				setActivity(o, true, s.isActive(c, o, p.Node, active))
			}
			delete(o, "single")
			delete(o, "id")
			delete(o, "delivered")
			all = append(all, o)
		}
	}
	sortBy(all, "queue.vhost", "queue.name", "consumer_tag")
	return all
}

// isActive asks a queue whether a consumer on a node is its single active one. It caches the answers in known.
func (s connectionAPI) isActive(c *call, consumer object, node core.NodeID, known map[core.StreamID][]core.ConsumerInfo) bool {
	vhost, _ := dotted(consumer, "queue.vhost").(string)
	name, _ := dotted(consumer, "queue.name").(string)
	q := s.f.View().Queue(vhost, name)
	if q == nil {
		return false
	}
	attached, ok := known[q.Stream.ID]
	if !ok {
		attached = s.ops.Inspect(c.Context(), []*core.Stream{q.Stream}, operations.InspectTimeout)[q.Stream.ID].Consumers
		known[q.Stream.ID] = attached
	}
	id, _ := numeric(consumer["id"])
	return slices.ContainsFunc(attached, func(i core.ConsumerInfo) bool { return i.Active && i.Node == node && float64(i.ID) == id })
}

func (s connectionAPI) consumers(c *call) (any, error) {
	l, err := c.paged()
	if err != nil {
		return nil, err
	}
	all := s.allConsumers(c, "")
	if host := c.arg(1); host != "" {
		all = slices.DeleteFunc(all, func(o object) bool { return dotted(o, "queue.vhost") != host })
	}
	return l.reply(all, nil, nil)
}

func (s connectionAPI) closeConnection(c *call, _ noQuery) (*operations.Op, error) {
	return s.close(c, with(s.allConnections(c), "name", c.arg(1)), true)
}

func (s connectionAPI) closeConnectionsOf(c *call, _ noQuery) (*operations.Op, error) {
	user := c.arg(2)
	op, err := s.close(c, s.userConnections(c, user), false)
	if err != nil {
		return nil, err
	}
	var changes []operation.Change
	if c.is(administrators) || auth.NameMatches(user, c.AuditBackend(), c.User) { // other users can close only their own
		changes = append(changes, operation.Change{Action: operation.Run, Kind: "user", Name: user,
			Text: fmt.Sprintf("Close all other connections of user %q", user)})
	}
	op.Add(func(ctx context.Context) error {
		if s.o.DisconnectUser != nil {
			if err := s.o.DisconnectUser(ctx, c.Principal, user, c.closeReason()); err != nil {
				return apijson.Unavailable(err.Error())
			}
		}
		return c.incomplete()
	}, changes...)
	return op, nil
}

// close plans to close connections, each on its node.
func (s connectionAPI) close(c *call, found []object, mustExist bool) (*operations.Op, error) {
	if mustExist && len(found) == 0 {
		return nil, c.notFound()
	}
	var all []operations.Connection
	for _, o := range found {
		name := apijson.Text(o, "name")
		backend, user := userOf(o)
		all = append(all, operations.Connection{Name: name, Backend: backend, User: user,
			Close: func(ctx context.Context) error { return s.closeOn(ctx, apijson.Text(o, "node"), name, c.closeReason()) }})
	}
	return operations.CloseConnections(c.session, all...)
}
