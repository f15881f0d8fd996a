package query

import (
	"math"
	"net"
	"strings"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/availability"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/store"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

var describeTopic = request.Topic("topic", auth.Describe)

// Requests lists the requests that this package handles.
var Requests = []request.Row[func(*Session, core.Now)]{
	{Code: wire.MaxOffset, Permission: describeTopic, Handler: (*Session).maxOffset},
	{Code: wire.MinOffset, Permission: describeTopic, Handler: (*Session).minOffset},
	{Code: wire.SearchOffset, Permission: describeTopic, Handler: (*Session).searchOffset},
	{Code: wire.EarliestStamp, Permission: describeTopic, Handler: (*Session).earliestStoreTime},
	{Code: wire.ViewMessage, Permission: request.LoginOnly.And(request.PhysicalOffset, "offset", auth.Read), Handler: (*Session).viewMessage},
	{Code: wire.QueryMessage, Permission: request.LoginOnly.And(request.MessageQuery, "topic", auth.Describe), Handler: (*Session).queryByKey},
}

// toolsGroup is the consumer group of RocketMQ's own tools, such as mqadmin printMsg and the dashboard's search by time.
// They give up on a whole topic if one queue cannot report its offsets, so they see a queue without a leader as empty.
// Other consumers get an error, because they would store the offset.
const toolsGroup = "TOOLS_CONSUMER"

// A tool can send its first request before its heartbeat, which follows within about two seconds.
const (
	toolsPollInterval = 200 * core.Millisecond
	toolsWait         = 4 * core.Second
)

// Service has the dependencies and the state that a node's queries share. It is safe for concurrent use.
type Service struct {
	Node      *env.Node
	Available *availability.Tracker
	Store     *store.Store
	Members   *membership.Registry

	searches atomic.Int64
}

// Searches returns the number of queries by key that are in progress.
func (s *Service) Searches() int64 { return s.searches.Load() }

// Session is the state of one connection, whose lock guards it.
type Session struct {
	service  *Service
	conn     *conn.Conn
	searches int64 // its part of Service.searches
}

// NewSession returns the session of a new connection.
func (s *Service) NewSession(c *conn.Conn) Session { return Session{service: s, conn: c} }

// Close releases the slots of the queries of a connection that has ended.
func (s *Session) Close() { s.service.searches.Add(-s.searches) }

// Find looks up a position in a queue for a request. It calls found with the connection's lock held, or fails the request.
func (s *Session) Find(a remoting.Ask, q *topology.Queue, find core.Find, found func(core.Found)) {
	c, stream := s.conn, q.Stream.Load()
	finished := false // guarded by the connection's lock
	finish := func(result core.Found, err error) {
		switch {
		case finished:
		case err != nil:
			c.FailTo(a, remoting.CodeOf(err), err.Error())
		default:
			found(result)
		}
		finished = true
	}
	s.service.Store.Find(stream, find, func(result core.Found, err error) { c.Locked(func(core.Now) { finish(result, err) }) })
	if !s.service.Available.Leaderless(stream) {
		return
	}
	deadline := c.W.Now().Mono + toolsWait
	var poll func(core.Now)
	poll = func(now core.Now) {
		switch {
		case now.Mono > deadline || finished:
		case s.service.Available.Leaderless(stream) && s.fromTool():
			finish(core.Found{}, nil)
		default:
			c.At(now.Mono+toolsPollInterval, poll)
		}
	}
	c.At(c.W.Now().Mono+toolsPollInterval, poll)
}

// fromTool reports whether one of RocketMQ's tools runs on the client's host. A tool can use several connections.
func (s *Session) fromTool() bool {
	host := hostOf(s.conn.W.Info().Remote)
	return s.service.Members.HasConsumerAt(toolsGroup, func(a net.Addr) bool { return hostOf(a) == host })
}

func hostOf(a net.Addr) string {
	if host, _, err := net.SplitHostPort(a.String()); err == nil {
		return host
	}
	return a.String()
}

// replyBoundary responds with the start or the end of a queue.
func (s *Session) replyBoundary(a remoting.Ask, q *topology.Queue, kind core.FindKind) {
	s.Find(a, q, core.Find{Kind: kind}, func(found core.Found) { s.conn.ReplyOffset(a, found.Offset) })
}

// maxOffset handles MaxOffset. It responds with the offset that the queue's next message will get.
func (s *Session) maxOffset(core.Now) {
	if q := s.conn.RequestedQueue(); q != nil {
		s.replyBoundary(s.conn.Ask(), q, core.FindEnd)
	}
}

// minOffset handles MinOffset. It responds with the offset of the queue's oldest message.
func (s *Session) minOffset(core.Now) {
	if q := s.conn.RequestedQueue(); q != nil {
		s.replyBoundary(s.conn.Ask(), q, core.FindStart)
	}
}

// searchOffset handles SearchOffset. It responds with the offset of the first message at or after a time, or with the end of
// the queue if there is none or the time is negative. The boundary type "upper" selects searchUpperBoundary instead.
func (s *Session) searchOffset(core.Now) {
	q := s.conn.RequestedQueue()
	if q == nil {
		return
	}
	switch a, at := s.conn.Ask(), core.Stamp(s.conn.Cmd.Int("timestamp", 0)); {
	case strings.EqualFold(s.conn.Cmd.Str("boundaryType"), "upper"):
		s.searchUpperBoundary(a, q, at)
	case at < 0:
		s.replyBoundary(a, q, core.FindEnd)
	default:
		s.Find(a, q, core.Find{Kind: core.FindStamp, Stamp: at}, func(found core.Found) {
			if found.Offset < 0 {
				s.replyBoundary(a, q, core.FindEnd)
				return
			}
			s.conn.ReplyOffset(a, found.Offset)
		})
	}
}

// searchUpperBoundary responds with the last message at or before a time, or with the queue's start if there is none.
func (s *Session) searchUpperBoundary(a remoting.Ask, q *topology.Queue, at core.Stamp) {
	replyPrevious := func(next core.Found) {
		s.Find(a, q, core.Find{Kind: core.FindStart}, func(start core.Found) { s.conn.ReplyOffset(a, max(next.Offset-1, start.Offset)) })
	}
	later := min(max(at, 0), math.MaxInt64-1) + 1
	s.Find(a, q, core.Find{Kind: core.FindStamp, Stamp: later}, func(next core.Found) {
		if next.Offset < 0 {
			s.Find(a, q, core.Find{Kind: core.FindEnd}, replyPrevious)
			return
		}
		replyPrevious(next)
	})
}

// earliestStoreTime handles EarliestStamp. It responds with the store time of the queue's oldest message, or -1.
func (s *Session) earliestStoreTime(core.Now) {
	q, a := s.conn.RequestedQueue(), s.conn.Ask()
	if q == nil {
		return
	}
	s.Find(a, q, core.Find{Kind: core.FindStamp}, func(found core.Found) {
		if found.Offset < 0 {
			found.Stamp = -1
		}
		s.conn.AnswerTo(a, wire.Success, "").Int("timestamp", int64(found.Stamp))
		s.conn.End()
	})
}

// viewMessage handles ViewMessage. It responds with the message at a physical offset, which is part of the message's ID.
func (s *Session) viewMessage(core.Now) {
	c, a := s.conn, s.conn.Ask()
	q, offset := s.service.Store.QueueAt(c.Cmd.Int("offset", -1))
	if q == nil {
		c.FailAfterSync(wire.SystemError, "can not find message by the offset, "+c.Cmd.Str("offset"))
		return
	}
	s.service.Store.Fetch(q.Stream.Load(), offset, func(m *message.Message, stored core.Stamp, err error) {
		c.Locked(func(core.Now) {
			if err != nil {
				c.FailTo(a, wire.SystemError, "can not find message by the offset: "+err.Error())
				return
			}
			encoded := s.service.Store.Encode(m, q, offset, stored, c.Local)
			c.ReplyTo(a, wire.AppendMessage(nil, &encoded))
		})
	})
}
