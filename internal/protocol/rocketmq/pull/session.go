package pull

import (
	"fmt"
	"slices"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/availability"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/filter"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// Requests lists the requests that this package handles.
var Requests = []request.Row[func(*Session, core.Now)]{
	{Code: wire.PullMessage, Permission: request.Consume, Handler: (*Session).pull},
	{Code: wire.LitePullMessage, Permission: request.Consume, Handler: (*Session).pull},
}

const (
	pendingMax  = 1 << 16 // pulls on one connection
	messagesMax = 1024    // in one response
	// SuspendMax is the longest time for which a long poll waits for messages.
	SuspendMax = 60 * core.Second
)

// Service has the dependencies and the state that a node's sessions share. It is safe for concurrent use.
type Service struct {
	Node        *env.Node
	Available   *availability.Tracker
	Encoder     *message.Encoder
	Groups      *groupconfig.Store
	Members     *membership.Registry
	Offsets     *offsets.Store
	RecordGroup func(name string) // called for a connection's first pull of a group from a queue

	ResponseBytes int       // the size of a response, unless the request specifies one
	LeaderWait    core.Time // how long a pull waits for a queue without a leader

	readAheadEntries atomic.Int32
	responseDeferred atomic.Bool // see pull.deferResponse
}

// Session is the state of one connection, whose lock guards it.
type Session struct {
	service *Service
	conn    *conn.Conn
	member  *membership.Session
	commits *offsets.Session

	pending   []*pull
	ready     []*pull // whose responses the next Tick encodes
	readAhead readAhead
}

// NewSession returns the session of a new connection.
func (s *Service) NewSession(c *conn.Conn, member *membership.Session, commits *offsets.Session) Session {
	return Session{service: s, conn: c, member: member, commits: commits,
		readAhead: readAhead{account: s.Node.Account, nodeEntries: &s.readAheadEntries}}
}

// pull handles PullMessage and LitePullMessage. It responds with the messages of a queue from an offset on that match the
// consumer's filter. The request's sysFlag specifies whether it also commits an offset, whether it has its own subscription,
// and whether it waits for new messages.
func (s *Session) pull(now core.Now) {
	c, cmd := s.conn, &s.conn.Cmd
	q, group, from := s.validate()
	if q == nil {
		return
	}
	flags, groupName := cmd.Int("sysFlag", 0), cmd.Get("consumerGroup")
	resetTo, proceed := s.commits.CheckReset(groupName, q, from)
	if offset := cmd.Int("commitOffset", -1); flags&wire.PullCommit != 0 && offset >= 0 {
		s.commits.CommitWithPull(now, groupName, q, core.Offset(offset))
	}
	if cmd.IsOneway() {
		return
	}
	p := &pull{Service: s.service, session: s, conn: c, group: group, queue: q, from: from,
		maxMessages: int(min(max(cmd.Int("maxMsgNums", 32), 1), messagesMax)), maxBytes: s.service.ResponseBytes}
	if n := cmd.Int("maxMsgBytes", 0); n > 0 {
		p.maxBytes = int(min(n, wire.FrameBytesMax/2))
	}
	if !s.setFilter(p, flags&wire.PullSubscription != 0) {
		return
	}
	if flags&wire.PullSuspend != 0 {
		wait := core.Time(cmd.Int("suspendTimeoutMillis", 0)) * core.Millisecond
		p.suspendUntil = now.Mono + min(max(wait, 0), SuspendMax)
	}
	if len(s.pending) >= pendingMax {
		c.Fail(wire.SystemBusy, fmt.Sprintf("too many pending pull requests on this connection (limit %d)", pendingMax))
		return
	}
	p.Ask, p.retryUntil = c.Patient(), max(p.suspendUntil, now.Mono+s.service.LeaderWait)
	s.pending = append(s.pending, p)
	var first bool
	if p.reader, first = s.commits.RecordPull(offsets.Position{Group: group, Queue: q}, now.Mono); first {
		s.service.RecordGroup(group)
	}
	if !proceed {
		s.commits.AnnounceReset(p.reader, group, q)
		p.result.Committed = max(resetTo, from)
		p.replyEmpty(wire.PullOffsetMoved, resetTo, fmt.Sprintf("the group's offset was reset to %d", resetTo))
		return
	}
	p.read(now)
}

// validate returns the queue, group and offset of the current request, or fails it and returns a nil queue.
func (s *Session) validate() (_ *topology.Queue, group string, from core.Offset) {
	c := s.conn
	part, id := c.RequestedPart()
	if part == nil {
		return nil, "", 0
	}
	q, name := part.Queues[id], c.Cmd.Get("consumerGroup")
	group = string(name)
	offset, validOffset := wire.ParseInt(c.Cmd.Get("queueOffset"))
	switch refusal := s.service.Groups.ReadRefusal(group, q.Topic); {
	case part.Perm&wire.PermRead == 0:
		c.Fail(wire.NoPermission, "topic "+q.Topic+" is not readable")
	case !topology.NamesGroup(name):
		c.Fail(wire.GroupNotExist, fmt.Sprintf("subscription group [%.255s] does not exist", name))
	case refusal != "":
		c.Fail(wire.NoPermission, refusal)
	case !validOffset:
		c.Fail(wire.SystemError, "invalid queueOffset: "+c.Cmd.Str("queueOffset"))
	default:
		return q, group, core.Offset(offset)
	}
	return nil, "", 0
}

// setFilter uses the subscription in the request, or else that of the group. Without a valid one, it fails the
// request and returns false.
func (s *Session) setFilter(p *pull, inRequest bool) bool {
	c := s.conn
	if inRequest {
		var err error
		if p.filter, err = filter.New(c.Cmd.Str("subscription"), c.Cmd.Str("expressionType")); err != nil {
			c.Fail(wire.SubscriptionParse, err.Error())
		}
		return err == nil
	}
	if s.service.Members.ForbiddenBroadcast(p.group) {
		c.Fail(wire.NoPermission, "the consumer group["+p.group+"] can not consume by broadcast way")
		return false
	}
	switch f := s.member.Filter(p.group, p.queue.Topic); {
	case f == nil:
		c.FailAfterSync(wire.SubscriptionNotExist, fmt.Sprintf("group %s has no subscription to %s", p.group, p.queue.Topic))
	case f.Err != nil:
		c.Fail(wire.FilterNotExist, "invalid filter expression: "+f.Err.Error())
	default:
		p.filter = f.Filter
		return true
	}
	return false
}

// Tick encodes the responses that were too expensive for the event loop. Call it on the connection's goroutine.
func (s *Session) Tick(now core.Now) {
	ready := s.ready
	s.ready = nil
	for _, p := range ready {
		p.respond(now)
	}
}

// Pending returns the number of pulls without a response.
func (s *Session) Pending() int { return len(s.pending) }

// EndAll responds to all pending pulls that there are no new messages.
func (s *Session) EndAll(reason string) {
	for _, p := range slices.Clone(s.pending) {
		p.end(reason)
	}
}

func (p *pull) stranded(now core.Now, r *front.Reach) bool {
	return now.Mono-p.began.Mono >= socket.StrandedWait && !r.Serves(p.queue.Stream.Load())
}

// Stranded reports whether a pull waits for a queue that this node cannot reach.
func (s *Session) Stranded(now core.Now, r *front.Reach) bool {
	return slices.ContainsFunc(s.pending, func(p *pull) bool { return p.stranded(now, r) })
}

// EndStranded is like EndAll for those pulls. The consumer repeats them at the address in its current route.
func (s *Session) EndStranded(now core.Now, r *front.Reach) {
	for _, p := range slices.Clone(s.pending) {
		if p.stranded(now, r) {
			p.end(r.Reason())
		}
	}
}

// Close releases the memory of a connection that has ended.
func (s *Session) Close() {
	s.readAhead.clear()
	for _, p := range s.pending {
		p.reserved.Release()
	}
}

func (s *Session) expireReadAhead(now core.Now) {
	if next := s.readAhead.expire(now.Mono); next != 0 {
		s.conn.At(next, s.expireReadAhead)
	}
}
