package rocketmq

import (
	"cmp"
	"fmt"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/delay"
	"trine/internal/protocol/rocketmq/gateway"
	"trine/internal/protocol/rocketmq/lite"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/pull"
	"trine/internal/protocol/rocketmq/query"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/send"
	"trine/internal/protocol/rocketmq/transaction"
	"trine/internal/protocol/rocketmq/wire"
)

var (
	_ socket.Redirectable = (*Conn)(nil)
	_ gateway.PopCanceler = (*Conn)(nil)
)

// readerIdleMax is how long a queue counts as being read after a pull.
const readerIdleMax = pull.SuspendMax + 10*core.Second

// Conn is a client's connection with its sessions in the components. It passes the socket's events on to them. The
// connection's lock guards it.
type Conn struct {
	conn.Conn
	front *Front

	sends   send.Session
	pulls   pull.Session
	member  membership.Session
	commits offsets.Session
	queries query.Session

	askedForRoute bool // the client uses this node as a NameServer
	isBroker      bool // the client is a broker that has registered with that NameServer
}

// Open returns a function that opens connections to a broker, or to this node's own if the name is empty.
func (f *Front) Open(broker string) func(socket.Wire) socket.Conn {
	return f.openAt(broker, conn.NoPort)
}

func (f *Front) openAt(broker string, port conn.Port) func(socket.Wire) socket.Conn {
	return func(w socket.Wire) socket.Conn {
		c := &Conn{front: f}
		f.conns.Init(&c.Conn, w, broker, port, c)
		f.Members.Init(&c.member, &c.Conn)
		c.queries = f.Queries.NewSession(&c.Conn)
		c.commits = f.Offsets.NewSession(&c.Conn, &c.queries)
		c.sends = f.sends.NewSession(&c.Conn)
		c.pulls = f.pulls.NewSession(&c.Conn, &c.member, &c.commits)
		return c
	}
}

func (c *Conn) remoting() *remoting.Conn { return &c.Conn.Conn }

// Feed handles bytes from the client.
func (c *Conn) Feed(now core.Now, b []byte) error {
	c.sends.Receive(len(b))
	return c.Conn.Feed(now, b)
}

// Serve passes the current request to its handler, if the client may send it.
func (c *Conn) Serve(now core.Now) {
	r := cmp.Or(requests[c.Cmd.Code], unsupported)
	if c.Admit(r.Permission, r.Audit, r.RunIfAbandoned) {
		r.Handler(c, now)
	}
}

// EndTurn submits the messages and offsets of the requests that have arrived together.
func (c *Conn) EndTurn(now core.Now) {
	c.sends.Flush()
	if !c.ShuttingDown() {
		c.commits.FlushUrgent()
		return
	}
	c.commits.Flush()
	c.Drained(now)
}

// Tick runs the connection's timers, and returns when it must be called again.
func (c *Conn) Tick(now core.Now) core.Time {
	c.pulls.Tick(now)
	return c.Conn.Tick(now)
}

// Shut starts the orderly end of the connection. It takes at most as long as a send.
func (c *Conn) Shut(now core.Now) {
	c.StartShutdown(now, c.front.sends.Timeout)
	c.commits.Flush()
	c.Drained(now)
}

// Drained continues a shutdown. It is called whenever all responses have been written.
func (c *Conn) Drained(core.Now) {
	switch {
	case !c.ShuttingDown() || c.Open > c.pulls.Pending() || c.sends.Unflushed():
	case c.pulls.Pending() > 0:
		c.pulls.EndAll("the broker is shutting down")
	default:
		c.FinishShutdown()
	}
}

// Closed ends the sessions of a closed connection.
func (c *Conn) Closed(core.Now, error) {
	c.Conn.Close()
	c.pulls.Close()
	c.sends.Close()
	c.commits.Close()
	c.queries.Close()
	c.member.Close()
	c.front.nameServer.Closed(c.ID)
	c.front.Pop.Closed(c.remoting())
}

// Stranded reports whether the client uses an isolated node as its NameServer, or waits for a queue that this node cannot serve.
func (c *Conn) Stranded(now core.Now, r *front.Reach) bool {
	return !c.ShuttingDown() && (r.Isolated && c.onlyAsksForRoutes() || c.pulls.Stranded(now, r) || c.sends.Stranded(r) ||
		c.front.Pop.Stranded(c.remoting(), now, r))
}

// Redirect ends the client's sends and long polls, so that it repeats them at the address in its current route. Only a
// NameServer connection is closed, which makes the client try its next NameServer. Closing a broker connection
// would fail its other requests too, and consumers pause for 3 s after a failure.
func (c *Conn) Redirect(now core.Now, r *front.Reach) {
	c.pulls.EndStranded(now, r)
	c.sends.FailStranded(r)
	c.front.Pop.Release(c.remoting(), now, r)
	if r.Isolated && c.onlyAsksForRoutes() {
		c.W.End(nil)
	}
}

func (c *Conn) onlyAsksForRoutes() bool {
	return c.askedForRoute && !c.isBroker && c.member.ClientID() == "" && !c.HasSent() && !c.commits.HasReaders()
}

// Tell describes the client for the list of connections.
func (c *Conn) Tell(entry *socket.Client) {
	c.member.Describe(entry)
	entry.User = c.User()
	entry.Reads = append(entry.Reads, c.commits.ActiveReaders(c.W.Now().Mono-readerIdleMax)...)
}

// CancelPop implements gateway.PopCanceler.
func (c *Conn) CancelPop(opaque int32) { c.front.Pop.Cancel(c.remoting(), opaque) }

// handler handles the current request of a connection.
type handler = func(*Conn, core.Now)

// requests has the rows of all components by their codes.
var requests = map[int]*request.Row[handler]{}

// unsupported is the row for all other codes.
var unsupported = &request.Row[handler]{Permission: request.AlterCluster, Handler: func(c *Conn, _ core.Now) {
	c.Fail(wire.NotSupported, fmt.Sprintf(" request type %d not supported", c.Cmd.Code))
}}

// Each handler receives its own component, and the connection or the component's session for it.
func init() {
	addSession(send.Requests, func(c *Conn) *send.Session { return &c.sends })
	addSession(pull.Requests, func(c *Conn) *pull.Session { return &c.pulls })
	addSession(membership.Requests, func(c *Conn) *membership.Session { return &c.member })
	addSession(offsets.Requests, func(c *Conn) *offsets.Session { return &c.commits })
	addSession(query.Requests, func(c *Conn) *query.Session { return &c.queries })
	for _, r := range delay.Requests {
		add(r, func(c *Conn, now core.Now) { r.Handler(c.front.timer, &c.Conn, now) })
	}
	for _, r := range transaction.Requests {
		add(r, func(c *Conn, now core.Now) { r.Handler(c.front.Transactions, &c.Conn, now) })
	}
	for _, r := range pop.Requests {
		add(r, func(c *Conn, now core.Now) { r.Handler(c.front.Pop, c.remoting(), c.Broker, now) })
	}
	for _, r := range lite.Requests {
		add(r, func(c *Conn, _ core.Now) { r.Handler(c.front.lite, c.remoting(), c.Broker) })
	}
	for _, r := range admin.Requests {
		add(r, func(c *Conn, now core.Now) { r.Handler(c.front.Admin, c.remoting(), c.Broker, now) })
	}
	for _, r := range acl.Requests {
		add(r, func(c *Conn, _ core.Now) { c.front.acl.Serve(r.Handler, c.remoting(), c.Broker) })
	}
	for _, r := range nameserver.Requests {
		add(r, func(c *Conn, now core.Now) {
			c.askedForRoute = c.askedForRoute || r.Code == wire.TopicRoute
			c.isBroker = c.isBroker || r.Code == wire.RegisterBroker
			r.Handler(c.front.nameServer, c.remoting(), now)
		})
	}
	add(request.Row[handler]{Code: wire.SystemTopicsBroker, Permission: request.LoginOnly}, requests[wire.SystemTopics].Handler)
}

func add[H any](r request.Row[H], h handler) {
	if requests[r.Code] != nil {
		panic(fmt.Sprintf("rocketmq: request code %d has two rows", r.Code))
	}
	requests[r.Code] = request.Bind(r, h)
}

func addSession[S any](rows []request.Row[func(*S, core.Now)], session func(*Conn) *S) {
	for _, r := range rows {
		add(r, func(c *Conn, now core.Now) { r.Handler(session(c), now) })
	}
}
