package nameserver

import (
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/wire"
)

// Server answers as one NameServer. Safe for any goroutine; it calls nobody under its
// lock.
type Server struct {
	own    *Groups // nil: it stands alone
	keys   Keys
	shared *shared // nil: it stands alone

	mu    sync.Mutex
	table route.Table // of brokers that are no nodes of this cluster
}

// New makes the NameServer of a node. DocumentsChanged must be told of changes.
func New(own *Groups, settings route.Settings) *Server {
	keys := newShared(own.core.Cluster())
	return &Server{own: own, keys: keys, shared: keys, table: route.Table{Settings: settings}}
}

// NewAlone makes a NameServer that belongs to no cluster.
func NewAlone(keys Keys, settings route.Settings) *Server {
	return &Server{keys: keys, table: route.Table{Settings: settings}}
}

// DocumentsChanged takes what of changed documents is a NameServer's.
func (s *Server) DocumentsChanged(ds []core.Document) {
	s.own.DocumentsChanged(ds)
	s.shared.documentsChanged(ds)
}

// Closed takes note that a connection ended: brokers that registered by it are gone.
func (s *Server) Closed(conn uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.table.Closed(conn)
}

// with does something with the table of brokers that live.
func (s *Server) with(now core.Now, do func(t *route.Table)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.table.Expire(now.Mono)
	do(&s.table)
}

// Open serves a client of a NameServer that stands alone.
func (s *Server) Open(w socket.Wire) socket.Conn {
	c := &conn{s: s}
	c.Again = true // there is no catalog to wait for
	c.Begin(w, c, nil)
	return c
}

// conn is a connection to a NameServer that stands alone.
type conn struct {
	remoting.Conn
	s *Server
}

func (c *conn) Serve(now core.Now) {
	if i := slices.IndexFunc(Requests, func(r request.Row[handler]) bool { return r.Code == c.Cmd.Code }); i >= 0 {
		c.Audit(Requests[i].Audit, "") // it does not authenticate its clients
		Requests[i].Handler(c.s, &c.Conn, now)
		return
	}
	c.Fail(wire.NotSupported, " request type "+itoa(c.Cmd.Code)+" not supported")
}

func (c *conn) EndTurn(core.Now) {}
func (c *conn) Drained(core.Now) {}
func (c *conn) Shut(core.Now)    { c.W.End(nil) }

func (c *conn) Closed(core.Now, error) {
	c.Over()
	c.s.Closed(c.W.Info().ID)
}

// Registered counts the broker names that are registered.
func (s *Server) Registered() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.table.Brokers())
}
