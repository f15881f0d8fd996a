package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
)

// Connections, channels, consumers and counts are known to the node that clients are
// connected to alone. Whoever is asked for them asks the other nodes:
//
//	GET  /api/trine/part?want=connections,queues   one node's part, as JSON
//	POST /api/trine/close?name=...                 close a connection there
//
//	client ──▶ node 1 ──┬──▶ node 2    signed (auth.Nodes)
//	                    └──▶ node 3
//
// The asking node judges what its user may see. A node that does not answer in time
// is left out of lists, and an object that it may have is reported as unavailable
// instead of not found.
const (
	partPath  = "/api/trine/part"
	closePath = "/api/trine/close"
)

// wantSessions, followed by a connection's name, asks for the sessions of that connection.
const wantSessions = "sessions:"

// onlyQueue, followed by an escaped name, restricts the consumers that are asked for after it. A node may ignore it.
const onlyQueue = "only-queue:"

// wantReplica, followed by a stream ID, asks for the state of the node's replica.
const wantReplica = "replica:"

// part is what one node knows by itself. Only what was wanted is there.
type part struct {
	Node        core.NodeID     `json:"node"`
	Info        object          `json:"info,omitempty"`
	MemoryAlarm bool            `json:"memory_alarm,omitempty"`
	Connections []object        `json:"connections,omitempty"`
	Channels    []object        `json:"channels,omitempty"`
	Consumers   []object        `json:"consumers,omitempty"`
	Queues      map[string]stat `json:"queues,omitempty"` // by virtual host, 0, name
	Exchanges   map[string]stat `json:"exchanges,omitempty"`
	Total       stat            `json:"total"`
	Churn       [churns]stat    `json:"churn"`
	Connected   int             `json:"connected"` // how many
	Opened      int             `json:"opened"`
	Consuming   int             `json:"consuming"`

	Transfers []transfer.Status `json:"transfers,omitempty"`

	StreamClients []object `json:"stream_clients,omitempty"` // publishers or consumers
	Sessions      []any    `json:"sessions,omitempty"`       // of one AMQP 1.0 connection

	Logins  []loginCounts `json:"logins,omitempty"`
	Replica *replicaState `json:"replica,omitempty"`
}

// gather asks every living node for its part. This node's comes first.
func (s *Server) gather(c *call, want ...string) []part {
	parts, withoutAMQP := s.parts(c.Context(), c.URL.Query().Has("msg_rates_age"), want...)
	c.silent = nil
	for _, n := range s.f.Core().Cluster().Nodes() {
		responded := slices.Contains(withoutAMQP, n.Node) || slices.ContainsFunc(parts, func(p part) bool { return p.Node == n.Node })
		if n.Alive && !n.Gone && !n.Witness && !responded {
			c.silent = append(c.silent, n.Node)
		}
	}
	return parts
}

// incomplete returns an error if a running node did not respond to the last gather.
func (c *call) incomplete() error {
	if len(c.silent) == 0 {
		return nil
	}
	return apijson.Unavailable(fmt.Sprintf("node %s did not respond, so its connections are unknown; retry", topology.NodeName(c.silent[0])))
}

// notFound returns the error for a connection or channel that the last gather did not find.
func (c *call) notFound() error { return cmp.Or[error](c.incomplete(), apijson.ErrNotFound) }

// first returns the first of the connections or channels that the last gather found.
func (c *call) first(found []object) (any, error) {
	if len(found) == 0 {
		return nil, c.notFound()
	}
	return found[0], nil
}

// parts returns the parts of the nodes that respond, and the nodes that have none because they do not serve AMQP.
func (s *Server) parts(ctx context.Context, samples bool, want ...string) (parts []part, withoutAMQP []core.NodeID) {
	parts = []part{s.part(want, samples)}
	q := url.Values{"want": {strings.Join(want, ",")}}
	if samples {
		q.Set("samples", "1")
	}
	for _, p := range monitor.FanOut(ctx, s.f.Core().Cluster(), func(n *core.NodeInfo) bool { return !n.Self && n.Reachable() && !n.Witness },
		func(n core.NodeInfo) (part, error) {
			return monitor.Decode[part](s.others.Ask(ctx, n, http.MethodGet, partPath+"?"+q.Encode()))
		}) {
		if status := new(auth.StatusError); errors.As(p.Err, &status) && status.Code == http.StatusNotFound {
			withoutAMQP = append(withoutAMQP, p.Node)
			continue
		}
		if p.Err != nil {
			s.log.Warn("failed to get management data from peer", "front", "amqp api", "node", p.Node, "err", p.Err)
			continue
		}
		parts = append(parts, p.V)
	}
	return parts, withoutAMQP
}

// peer answers other nodes; false: the request is none of theirs.
func (s *Server) peer(w http.ResponseWriter, r *http.Request) bool {
	if r.URL.Path != partPath && r.URL.Path != closePath {
		return false
	}
	if !s.others.Signed(r) {
		answer(w, http.StatusUnauthorized, object{"error": "", "reason": "Not_Authorized"})
		return true
	}
	q := r.URL.Query()
	if r.URL.Path == partPath {
		answer(w, http.StatusOK, s.part(strings.Split(q.Get("want"), ","), q.Has("samples")))
		return true
	}
	status := http.StatusNotFound
	if r.Method == http.MethodPost {
		s.f.CloseConnection(q.Get("name"), q.Get("reason")) // it is no error if the client has just closed it
		status = http.StatusNoContent
	}
	w.WriteHeader(status)
	return true
}

// part gives this node's.
func (s *Server) part(want []string, samples bool) part {
	p := part{Node: s.f.Core().Self().Node}
	s.f.CollectCounters(nil)
	queue := ""
	for _, w := range want {
		switch w {
		case "info":
			p.Info = nodeAPI{s}.nodeInfo()
		case "alarms":
			p.MemoryAlarm = s.o.Short()
		case "connections":
			p.Connections = connectionAPI{s}.ownConnections()
		case "channels":
			p.Channels = connectionAPI{s}.ownChannels(samples)
		case "consumers":
			p.Consumers = connectionAPI{s}.ownConsumers(queue)
		case "queues":
			p.Queues = s.sampler.stats(s.f.View().EachQueue, samples)
		case "exchanges":
			p.Exchanges = s.sampler.stats(s.f.View().EachExchange, samples)
		case "transfers":
			p.Transfers = transferAPI{s}.ownTransfers()
		case "totals":
			p.Total, p.Churn = s.sampler.node(samples)
			p.Connected, p.Opened, p.Consuming = s.f.Sizes()
		case "stream-publishers":
			p.StreamClients = streamAPI{s}.ownStreamPublishers()
		case "stream-consumers":
			p.StreamClients = streamAPI{s}.ownStreamConsumers()
		case "logins":
			p.Logins = loginAPI{s}.ownLogins()
		default:
			if name, ok := strings.CutPrefix(w, onlyQueue); ok {
				queue, _ = url.QueryUnescape(name) // an invalid name restricts nothing
			}
			if id, ok := strings.CutPrefix(w, wantReplica); ok {
				p.Replica = replicaAPI{s}.ownReplica(id)
			}
			if connection, ok := strings.CutPrefix(w, wantSessions); ok {
				p.Sessions = connectionAPI{s}.ownSessions(connection)
			}
		}
	}
	return p
}
