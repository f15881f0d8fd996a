package conn

import (
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/quota"
	"trine/internal/protocol/kafka/sasl"
	"trine/internal/service/auth"
)

// Topics is what permission checks must know about topics.
type Topics interface {
	Exists(name string) bool
	// NameOf returns the name of the topic with an ID, or nil.
	NameOf(id [16]byte) *string
	// AutoCreates reports whether a Metadata request may create topics.
	AutoCreates() bool
}

// Config has the dependencies and settings of a Server.
type Config struct {
	Node   *env.Node
	Topics Topics
	Quotas *quota.Book
	Gate   *auth.Gate     // nil allows everything to every client
	Roster *socket.Roster // for referrals to the primary; may be nil

	Principals      *sasl.Mapping // names the clients with certificates; nil uses the subject
	LoginMax        core.Time     // after which a client must log in again; 0 means never
	RequestBytesMax int           // a larger request closes its connection
}

// Server creates the connections of one node. It is safe for concurrent use.
type Server struct {
	cfg  Config
	node *env.Node
	apis []*API // by key

	notified           connSet          // see failover.go
	returning          socket.Returning // clients whose Metadata request was left unanswered; see Client.Returned
	returningProducers socket.Returning // see handshakeCode
}

// NewServer returns a server for the given types of requests.
func NewServer(cfg Config, apis []*API) *Server {
	s := &Server{cfg: cfg, node: cfg.Node, apis: make([]*API, kmsg.MaxKey+1)}
	for _, api := range apis {
		core.Assert(s.apis[api.Key] == nil, "two handlers for %s", api.Key.Name())
		s.apis[api.Key] = api
	}
	return s
}

// API returns the API with a key. It returns nil if there is none.
func (s *Server) API(key kmsg.Key) *API {
	if key < 0 || int(key) >= len(s.apis) {
		return nil
	}
	return s.apis[key]
}

// Open returns the protocol's side of a new connection. The client gets the other nodes' addresses for the same listener,
// which is a name in core.NodeInfo.Addresses.
func (s *Server) Open(listener string, w socket.Wire) *Conn {
	c := s.newConn(listener, w)
	c.referred = s.cfg.Roster.Suspended() != ""
	return c
}

func (s *Server) newConn(listener string, w socket.Wire) *Conn {
	c := &Conn{server: s, w: w, listener: listener, session: sasl.NewSession(s.cfg.Gate, w.Info(), s.cfg.LoginMax, s.cfg.Principals)}
	c.localHost = hostOf(w.Info().Local)
	c.limitConnectionRate()
	return c
}

// hostOf returns the host of an address, or "" if it has none.
func hostOf(a net.Addr) string {
	if a == nil {
		return ""
	}
	host, _, _ := net.SplitHostPort(a.String())
	return host
}
