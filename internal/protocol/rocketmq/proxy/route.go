package proxy

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

var typeNames = map[string]v2.MessageType{"NORMAL": v2.MessageType_NORMAL, "FIFO": v2.MessageType_FIFO,
	"DELAY": v2.MessageType_DELAY, "TRANSACTION": v2.MessageType_TRANSACTION, "LITE": v2.MessageType_LITE,
	"PRIORITY": v2.MessageType_PRIORITY}

// mixedTypes are what a topic takes whose type is MIXED.
var mixedTypes = []v2.MessageType{v2.MessageType_NORMAL, v2.MessageType_FIFO, v2.MessageType_DELAY,
	v2.MessageType_TRANSACTION}

// typesOf returns what messages a topic takes.
func typesOf(t *topology.Topic) []v2.MessageType {
	if t.Shared != nil { // a partition of another protocol's topic keeps the order of a message group
		return []v2.MessageType{v2.MessageType_NORMAL, v2.MessageType_FIFO}
	}
	name := t.MessageType()
	if name == "MIXED" {
		return mixedTypes
	}
	if one, known := typeNames[name]; known {
		return []v2.MessageType{one}
	}
	return []v2.MessageType{v2.MessageType_NORMAL}
}

var permissions = map[int]v2.Permission{wire.PermRead: v2.Permission_READ, wire.PermWrite: v2.Permission_WRITE,
	wire.PermRead | wire.PermWrite: v2.Permission_READ_WRITE}

// QueryRoute tells where a topic's queues are. Every node serves all of them, so that all are at the
// addresses that the client has already: those it was configured with.
func (s *Server) QueryRoute(ctx context.Context, ask *v2.QueryRouteRequest) (*v2.QueryRouteResponse, error) {
	c, refused := s.caller(ctx)
	if refused != nil {
		return &v2.QueryRouteResponse{Status: refused}, nil
	}
	// Both producers and consumers ask for routes, so a refusal names describe, which they have in common.
	if denied := c.authorize(ctx, auth.Queue, s.topicName(ask.GetTopic()), auth.Write, auth.Read, auth.Describe); denied != nil {
		return &v2.QueryRouteResponse{Status: denied}, nil
	}
	t, wrong := s.topic(ctx, s.topicName(ask.GetTopic()))
	if wrong != nil {
		return &v2.QueryRouteResponse{Status: wrong}, nil
	}
	name := t.Name
	at := endpoints(ask.GetEndpoints(), c)
	var qs []*v2.MessageQueue
	types := typesOf(t)
	for _, r := range s.gateway.Route(name, c.info.Local.String()).Queues {
		broker := &v2.Broker{Name: r.Broker, Endpoints: at}
		add := func(from, to, perm int) {
			for id := from; id < to; id++ {
				qs = append(qs, &v2.MessageQueue{Topic: ask.GetTopic(), Id: int32(id), Permission: permissions[perm],
					Broker: broker, AcceptMessageTypes: types})
			}
		}
		both := min(r.Read, r.Write)
		switch r.Perm & (wire.PermRead | wire.PermWrite) {
		case wire.PermRead | wire.PermWrite:
			add(0, both, wire.PermRead|wire.PermWrite)
			add(both, r.Read, wire.PermRead)
			add(both, r.Write, wire.PermWrite)
		case wire.PermRead:
			add(0, r.Read, wire.PermRead)
		case wire.PermWrite:
			add(0, r.Write, wire.PermWrite)
		}
	}
	if len(qs) == 0 {
		return &v2.QueryRouteResponse{Status: status(v2.Code_TOPIC_NOT_FOUND, "no live broker for topic "+name)}, nil
	}
	return &v2.QueryRouteResponse{Status: ok(), MessageQueues: qs}, nil
}

// topic returns a topic, or the status where there is none.
func (s *Server) topic(ctx context.Context, name string) (*topology.Topic, *v2.Status) {
	if why := topology.WrongName(name); why != "" {
		return nil, status(v2.Code_ILLEGAL_TOPIC, why)
	}
	if t := s.gateway.Topic(ctx, name); t != nil {
		return t, nil
	}
	return nil, status(v2.Code_TOPIC_NOT_FOUND, "No topic route info in name server for the topic: "+name)
}

// consumed is topic for a consumer of a group.
func (s *Server) consumed(ctx context.Context, group, topic string) (*topology.Topic, *v2.Status) {
	if !topology.NamesGroup([]byte(group)) {
		return nil, errGroup
	}
	return s.topic(ctx, topic)
}

var errGroup = status(v2.Code_ILLEGAL_CONSUMER_GROUP, "group name is empty, too long, or contains a control character")

// endpoints returns those that a client says it has, else the address that it called.
func endpoints(asked *v2.Endpoints, c *client) *v2.Endpoints {
	if len(asked.GetAddresses()) > 0 {
		return asked
	}
	host, port, _ := net.SplitHostPort(c.info.Local.String())
	n, _ := strconv.Atoi(port)
	scheme := v2.AddressScheme_IPv4
	if ip, err := netip.ParseAddr(host); err == nil && !ip.Unmap().Is4() {
		scheme = v2.AddressScheme_IPv6
	}
	return &v2.Endpoints{Scheme: scheme, Addresses: []*v2.Address{{Host: host, Port: int32(n)}}}
}

// QueryAssignment tells a push consumer what to receive from: every broker, of which any queue will do.
// Ordered groups name each queue.
func (s *Server) QueryAssignment(ctx context.Context, ask *v2.QueryAssignmentRequest) (*v2.QueryAssignmentResponse, error) {
	name := s.groupName(ask.GetGroup(), ask.GetTopic())
	c, refused := s.caller(ctx)
	if refused == nil {
		refused = c.authorizeConsumer(ctx, name, ask.GetTopic())
	}
	if refused != nil {
		return &v2.QueryAssignmentResponse{Status: refused}, nil
	}
	route, err := s.QueryRoute(ctx, &v2.QueryRouteRequest{Topic: ask.GetTopic(), Endpoints: ask.GetEndpoints()})
	if err != nil || route.Status.Code != v2.Code_OK {
		return &v2.QueryAssignmentResponse{Status: route.GetStatus()}, err
	}
	if !topology.NamesGroup([]byte(name)) {
		return &v2.QueryAssignmentResponse{Status: errGroup}, nil
	}
	group := s.gateway.Groups.Of(name)
	orderly := group.Orderly && group.LiteParent() == ""
	seen := map[string]bool{}
	var all []*v2.Assignment
	for _, q := range route.MessageQueues {
		readable := q.Permission == v2.Permission_READ || q.Permission == v2.Permission_READ_WRITE
		if !readable || !orderly && seen[q.Broker.Name] {
			continue
		}
		q.AcceptMessageTypes = nil
		if seen[q.Broker.Name] = true; !orderly {
			q.Id = -1
		}
		all = append(all, &v2.Assignment{MessageQueue: q})
	}
	if len(all) == 0 {
		return &v2.QueryAssignmentResponse{Status: status(v2.Code_FORBIDDEN, "no readable queue")}, nil
	}
	return &v2.QueryAssignmentResponse{Status: ok(), Assignments: all}, nil
}

// routes keep for a moment where messages of each topic go.
type routes struct {
	mu sync.Mutex
	at map[string]*routed
}

// place is one queue of a topic.
type place struct {
	broker string
	queue  int
}

type routed struct {
	topic  *topology.Topic
	until  core.Time
	places []place // that can be written
	next   int
}

const (
	routeFor  = core.Second
	routesMax = 10_000
)

// expire makes the next send to a topic look up its route again.
func (rs *routes) expire(topic string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r := rs.at[topic]; r != nil {
		expired := *r
		expired.until = 0
		rs.at[topic] = &expired
	}
}

// forwardable returns the writable queues of a topic that this node can reach. If it reaches none, it returns all,
// so that a send fails with the reason and the client retries.
func (s *Server) forwardable(t *topology.Topic) []wire.RouteQueues {
	all := s.gateway.Route(t.Name, "127.0.0.1:0").Queues
	reached := slices.DeleteFunc(slices.Clone(all), func(q wire.RouteQueues) bool {
		return q.Perm&wire.PermWrite == 0 || !s.gateway.Available.Serves(t, q.Broker)
	})
	if len(reached) == 0 {
		return all
	}
	return reached
}

// writable returns a topic, and the queue for a message of a group; of none, each in turn.
func (s *Server) writable(ctx context.Context, name, group string) (*topology.Topic, place, *v2.Status) {
	now := s.o.Clock().Mono
	s.routes.mu.Lock()
	r := s.routes.at[name]
	s.routes.mu.Unlock()
	if r == nil || r.until < now || r.topic != s.gateway.KnownTopic(name) {
		t, wrong := s.topic(ctx, name)
		if wrong != nil {
			return nil, place{}, wrong
		}
		fresh := &routed{topic: t, until: now + routeFor}
		for _, q := range s.forwardable(t) {
			for id := 0; id < q.Write && q.Perm&wire.PermWrite != 0; id++ {
				fresh.places = append(fresh.places, place{q.Broker, id})
			}
		}
		s.routes.mu.Lock()
		if r != nil {
			fresh.next = r.next
		}
		if len(s.routes.at) >= routesMax {
			clear(s.routes.at)
		}
		s.routes.at[name], r = fresh, fresh
		s.routes.mu.Unlock()
	}
	if len(r.places) == 0 {
		return nil, place{}, status(v2.Code_FORBIDDEN, "topic "+name+" currently has no writable queue")
	}
	if group != "" {
		return r.topic, r.places[GroupQueue(group, len(r.places))], nil
	}
	s.routes.mu.Lock()
	defer s.routes.mu.Unlock()
	r.next++
	return r.topic, r.places[r.next%len(r.places)], nil
}

// GroupQueue returns the number below n that belongs to a message group, as RocketMQ finds it: a jump
// consistent hash, so that few groups move when a queue is added.
func GroupQueue(group string, n int) int {
	state := uint64(int64(wire.TagHash([]byte(group))))
	at := 0
	for {
		state = 2862933555777941757*state + 1
		next := int(float64(at+1) / (float64(int32(state>>33)+1) / (1 << 31)))
		if next < 0 || next >= n {
			return at
		}
		at = next
	}
}
