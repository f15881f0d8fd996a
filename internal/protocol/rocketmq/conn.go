package rocketmq

import (
	"fmt"
	"maps"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/admin"

	"trine/internal/protocol/rocketmq/lite"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

// appendsKept is how many appends a connection keeps memory for.
const appendsKept = 16

// Conn is one client's connection, to the NameServer, the broker, or both. All its
// state is guarded by its Wire's lock.
type Conn struct {
	remoting.Conn
	f     *Front
	id    uint64 // its Wire's
	group string // of the port by which it came
	port  portKind
	guard acl.Guard

	pulls  []*pull // without an answer yet
	ahead  readAhead
	shut   bool // it ends once nothing else is open: see stop.go
	busy   bool // and takes no further sends
	taken  int  // sends so far
	read   int  // those whose answers the client has read for sure
	asking bool // it was asked what it read
	mute   bool // it does not say

	askedRoute bool // the client uses this node as a NameServer
	registered bool // it is a broker that has registered there

	searches int64 // for messages by key, without an answer yet

	slab    slab
	appends []core.Append // of this turn
	sends   []send
	free    []uint32 // places in sends
	updates updates  // consumer offsets of this turn
	carries bool     // and of pulls: they will be handed over
	ready   []*pull  // with answers to be written

	owned        map[*memory.Reservation]struct{} // see own
	stalled      map[*topology.Queue]*stalledQueue
	checksStalls bool // checkStalls is scheduled

	client      string
	locksAs     string // the client ID of its last request for locks
	lang        string // of its client
	reads       map[readKey]*reading
	reg         map[string]*consumer // by consumer group
	producers   map[string]bool
	beat        uint64       // hash of the last heartbeat
	fingerprint int64        // of the last heartbeat with subscriptions
	beatAt      atomic.Int64 // when it came, as a core.Stamp
}

// portKind says what the port of a connection reveals about the broker that the client means.
type portKind uint8

const (
	noPort     portKind = iota // a caller inside the node, or the NameServer's port
	brokerPort                 // this node's own broker, unless the address is shared
	fixedPort                  // the same broker on every node
)

// Open makes connections whose requests go to the given group unless they specify a broker name; "" is this node's own.
func (f *Front) Open(group string) func(w socket.Wire) socket.Conn { return f.openAt(group, noPort) }

func (f *Front) openAt(group string, port portKind) func(w socket.Wire) socket.Conn {
	if group == "" {
		group = topology.HomeGroup(f.core.Self().Node)
	}
	return func(w socket.Wire) socket.Conn {
		c := &Conn{f: f, id: w.Info().ID, group: group, port: port, ahead: readAhead{Budget: &f.ahead}}
		c.Begin(w, c, f.core.Cluster().Sync)
		c.Answered = f.answered
		c.Local = f.address(c.Local, &c.Conn, group)
		if f.o.Gate != nil {
			_, err := f.o.Gate.Anonymous(w.Info())
			c.meet(core.KindOf(err) == core.Denied)
		}
		return c
	}
}

// meet says whether the client has yet to prove who it is.
func (c *Conn) meet(stranger bool) {
	c.Stranger = stranger
	if t, ok := c.W.(socket.Thrifty); ok {
		t.Stranger(stranger)
	}
}

// Feed takes bytes off the socket.
func (c *Conn) Feed(now core.Now, b []byte) error {
	c.slab.next(len(b), len(c.sends) > len(c.free))
	err := c.Conn.Feed(now, b)
	if err != nil {
		c.f.o.Log.Warn("closing connection after invalid request", "front", "rocket",
			"client", c.W.Info().Remote, "err", err)
		socket.Refuse(c.W, events.Refusal{Asked: "connection", Text: err.Error()})
	}
	return err
}

// Serve takes the present request.
func (c *Conn) Serve(now core.Now) {
	if !c.May && !c.f.acl.Admit(&c.guard, &c.Conn) {
		return
	}
	if c.May = true; c.Stranger {
		c.meet(false)
	}
	if c.skipAbandoned() {
		return
	}
	switch c.Cmd.Code {
	case wire.SendMessage, wire.SendMessageV2, wire.SendBatch:
		c.send(now)
	case wire.PullMessage, wire.LitePullMessage:
		c.pull(now)
	default:
		h := handlers[c.Cmd.Code]
		if h == nil {
			c.Fail(wire.NotSupported, fmt.Sprintf(" request type %d not supported", c.Cmd.Code))
			return
		}
		h(c, now)
	}
}

// handlers are what is asked less often than messages are sent and pulled.
var handlers map[int]func(*Conn, core.Now)

func init() {
	handlers = map[int]func(*Conn, core.Now){}
	for code, h := range nameserver.Handlers {
		handlers[code] = func(c *Conn, now core.Now) {
			c.askedRoute = c.askedRoute || code == wire.TopicRoute
			c.registered = c.registered || code == wire.RegisterBroker
			h(c.f.names, &c.Conn, now)
		}
	}
	handlers[wire.SystemTopicsBroker] = handlers[wire.SystemTopics]
	for code, h := range pop.Handlers {
		handlers[code] = func(c *Conn, now core.Now) { h(c.f.pops, &c.Conn, c.group, now) }
	}
	for code, h := range lite.Handlers {
		handlers[code] = func(c *Conn, _ core.Now) { h(c.f.lite, &c.Conn, c.group) }
	}
	for code, h := range admin.Handlers {
		handlers[code] = func(c *Conn, now core.Now) { h(c.f.admin, &c.Conn, c.group, now) }
	}
	maps.Copy(handlers, clientHandlers)
	maps.Copy(handlers, consumerHandlers)
	for _, code := range acl.Codes() {
		handlers[code] = func(c *Conn, _ core.Now) { c.f.acl.Serve(&c.Conn, c.group) }
	}
	auditChangingHandlers()
}

// EndTurn hands over what the turn's requests asked.
func (c *Conn) EndTurn(core.Now) {
	if len(c.appends) > 0 {
		c.f.core.Log().Append(c.appends)
		clear(c.appends)
		c.appends = c.appends[:0]
		if cap(c.appends) > appendsKept {
			c.appends = nil
		}
	}
	if c.updates.prompt || c.shut {
		c.commit()
	}
	c.leaveIfIdle()
}

// Tick does what is due.
func (c *Conn) Tick(now core.Now) core.Time {
	ready := c.ready
	c.ready = nil
	for _, p := range ready {
		p.answered(now)
	}
	return c.Conn.Tick(now)
}

// Closed takes the client's registrations away.
func (c *Conn) Closed(core.Now, error) {
	c.Over()
	c.ahead.Close()
	c.releaseAll()
	c.updates.flush(c.f)
	c.f.searches.Add(-c.searches)
	c.f.closed(c)
	c.f.names.Closed(c.id)
	c.f.pops.Closed(&c.Conn)
}
