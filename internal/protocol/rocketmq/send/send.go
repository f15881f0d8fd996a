package send

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/availability"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/lite"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/store"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

var writeTopic = request.Permission{{Source: request.SendHeader, Type: auth.Queue, Op: auth.Write}}

// Requests lists the requests that this package handles.
var Requests = []request.Row[func(*Session, core.Now)]{
	{Code: wire.SendMessage, Permission: writeTopic, RunIfAbandoned: true, Handler: (*Session).send},
	{Code: wire.SendMessageV2, Permission: writeTopic, RunIfAbandoned: true, Handler: (*Session).send},
	{Code: wire.SendBatch, Permission: writeTopic, RunIfAbandoned: true, Handler: (*Session).send},
	{Code: wire.SendMessageBack, Permission: request.Group("group", auth.Read).And(request.PhysicalOffset, "offset", auth.Read),
		RunIfAbandoned: true, Handler: (*Session).sendBack},
	{Code: wire.SendReply, Permission: request.LoginOnly, RunIfAbandoned: true, Handler: (*Session).sendReply},
	{Code: wire.SendReplyV2, Permission: request.LoginOnly, RunIfAbandoned: true, Handler: (*Session).sendReply},
}

// Service has the dependencies that a node's sessions share. It is safe for concurrent use.
type Service struct {
	Node      *env.Node
	Available *availability.Tracker
	Store     *store.Store
	Groups    *groupconfig.Store
	Members   *membership.Registry
	Lite      *lite.Service

	ClusterName      string
	AutoCreateTopics bool
	Timeout          core.Time // how long a send waits for its commit

	sequence atomic.Uint32 // for round-robin queues and unique keys
	creating sync.Map      // the topics whose automatic creation will be recorded in the audit log
}

// Session is the state of one connection, whose lock guards it.
type Session struct {
	service *Service
	conn    *conn.Conn

	arena   message.Arena
	appends []core.Append // until the next Flush
	pending []pendingSend // by the token of the append
	free    []uint32      // the unused indexes in pending

	stalled        map[*topology.Queue]*stalledQueue
	checksForStall bool      // checkStalls is scheduled
	pausedUntil    core.Time // see pause
}

// NewSession returns the session of a new connection.
func (s *Service) NewSession(c *conn.Conn) Session { return Session{service: s, conn: c} }

// header is the header of a send. Its slices alias the request.
type header struct {
	producerGroup, topic, defaultTopic, props, broker   []byte
	defaultQueues, queue, sysFlag, flag, reconsumeTimes int64
	bornMs, maxReconsumeTimes                           int64
	batch, unitMode                                     bool
}

// parseHeader parses the header of the current request, or fails the request. Version 2 of the header uses letters as field
// names. Clients mix the versions, so the request code does not determine the names.
func parseHeader(c *conn.Conn) (h header, ok bool) {
	h.queue, h.maxReconsumeTimes = -1, -1
	for i := range c.Cmd.Fields {
		v := c.Cmd.Fields[i].Value
		n, isNumber := wire.ParseInt(v)
		switch string(c.Cmd.Fields[i].Key) {
		case "a", "producerGroup":
			h.producerGroup = v
		case "b", "topic":
			h.topic = v
		case "c", "defaultTopic":
			h.defaultTopic = v
		case "d", "defaultTopicQueueNums":
			h.defaultQueues = n
		case "e", "queueId":
			h.queue, ok = n, isNumber
		case "f", "sysFlag":
			h.sysFlag = n
		case "g", "bornTimestamp":
			h.bornMs = n
		case "h", "flag":
			h.flag = n
		case "i", "properties":
			h.props = v
		case "j", "reconsumeTimes":
			h.reconsumeTimes = n
		case "k", "unitMode":
			h.unitMode = wire.ParseBool(v)
		case "l", "maxReconsumeTimes":
			if isNumber {
				h.maxReconsumeTimes = n
			}
		case "m", "batch":
			h.batch = wire.ParseBool(v)
		case "n", "bname":
			h.broker = v
		}
	}
	if ok = ok && len(h.topic) > 0; !ok {
		c.Fail(wire.SystemError, "request header is missing topic or queueId")
	}
	return h, ok
}

// send handles SendMessage, SendMessageV2 and SendBatch. It stores a message or a batch in a queue, and responds with the
// message IDs and the offset when they are committed. It creates an unknown topic if that is allowed.
func (s *Session) send(now core.Now) {
	c, view := s.conn, s.service.Node.View
	accepted := c.CountSend()
	h, ok := parseHeader(c)
	if !ok {
		return
	}
	if s.portOverridesBroker(&h) {
		h.broker = nil
	}
	requested := view.Group(c.Broker)
	if len(h.broker) > 0 {
		requested = view.GroupOf(h.broker)
	}
	switch limit := requested.Settings.MessageBytes; {
	case !accepted && !c.Cmd.IsOneway():
		c.Fail(wire.ServiceNotAvailable, "the broker is shutting down")
		return
	case len(c.Cmd.Body) > limit || len(h.props) > wire.PropsBytesMax:
		c.Fail(wire.MessageIllegal, fmt.Sprintf("the message is illegal, maybe msg body or properties "+
			"length not matched. msg body length limit %dB, msg properties length limit 32KB.", limit))
		return
	}
	t := view.Topic(h.topic)
	if t == nil {
		s.createTopic(&h)
		return
	}
	switch q := s.selectQueue(t, &h); {
	case q == nil:
	case h.batch || c.Cmd.Code == wire.SendBatch:
		s.sendBatch(&h, q)
	case t.Doc.Compacted() && len(wire.Prop(h.props, wire.PropKeys)) == 0:
		c.Fail(wire.MessageIllegal, "Required message key is missing")
	default:
		s.sendOne(now, &h, q)
	}
}

// portOverridesBroker reports whether a send goes to the broker of its port although it specifies another one. The Java
// client retries an asynchronous send on another broker with the original request, which has the failed broker's name.
func (s *Session) portOverridesBroker(h *header) bool {
	if len(h.broker) == 0 || string(h.broker) == s.conn.Broker || !s.conn.PortIdentifiesBroker() {
		return false
	}
	t := s.service.Node.View.Topic(h.topic)
	if t == nil {
		return false
	}
	p := t.Part(s.conn.Broker)
	return p != nil && int(h.queue) < len(p.Queues)
}

// refuseInternal fails a send to an internal topic, whose messages could name any topic as their destination.
func (s *Session) refuseInternal(topic string) (refused bool) {
	if refused = topology.Internal(topic); refused {
		s.conn.Fail(wire.NoPermission, "Sending message to topic["+topic+"] is forbidden.")
	}
	return refused
}

// selectQueue returns the queue for a send, or fails the request and returns nil. A negative queue ID selects the broker's
// queues in turn.
func (s *Session) selectQueue(t *topology.Topic, h *header) *topology.Queue {
	c := s.conn
	if s.refuseInternal(t.Name) {
		return nil
	}
	p := c.Part(t, h.broker, int(h.queue))
	if p == nil {
		c.FailAfterSync(wire.TopicNotExist, fmt.Sprintf("topic %s has no queue %d on broker %s", t.Name, h.queue, c.BrokerName(h.broker)))
		return nil
	}
	if p.Perm&wire.PermWrite == 0 {
		c.Fail(wire.NoPermission, fmt.Sprintf("topic %s is not writable on broker %s", t.Name, p.Group))
		return nil
	}
	h.applyPriority(p)
	if t.MessageType() == topology.TypeLite && !s.admitLite(t, p, h) {
		return nil
	}
	id := int(h.queue)
	if id < 0 {
		id = int(s.service.sequence.Add(1) % uint32(p.Write))
	}
	if id >= max(p.Read, p.Write) { // queues that were removed keep their messages, but no consumer is assigned to them
		c.Fail(wire.SystemError, fmt.Sprintf("invalid queueId %d: topic %s has %d queues on broker %s", id, t.Name, max(p.Read, p.Write), p.Group))
		return nil
	}
	return p.Queues[id]
}

// applyPriority selects the queue whose ID is the message's priority, or the last one. Pop consumers read the last queue
// first. A message with a delay, a message group or a transaction loses its priority, because those determine its queue.
func (h *header) applyPriority(p *topology.Part) {
	if h.batch || !bytes.Contains(h.props, []byte(wire.PropPriority)) {
		return
	}
	priority, isNumber := wire.ParseInt(wire.Prop(h.props, wire.PropPriority))
	if !isNumber || priority < 0 {
		return
	}
	for _, other := range []string{wire.PropTranMsg, wire.PropDelay, wire.PropDelaySeconds, wire.PropDelayMs,
		wire.PropDeliverMs, wire.PropShardingKey} {
		if v := wire.Prop(h.props, other); v != nil && (other != wire.PropTranMsg || string(v) == "true") {
			h.props = wire.WithoutProps(nil, h.props, wire.PropPriority)
			return
		}
	}
	h.queue = min(priority, int64(p.Write-1))
}

// admitLite reports whether a message to a topic of type LITE may be stored, and otherwise fails the request. It puts all
// messages of a lite topic into the same queue of the broker, which keeps their order.
func (s *Session) admitLite(t *topology.Topic, p *topology.Part, h *header) bool {
	if name := wire.Prop(h.props, wire.PropLiteTopic); len(name) > 0 {
		if reason := topology.WrongLiteName(string(name)); reason != "" {
			s.conn.Fail(wire.MessageIllegal, reason)
			return false
		}
		h.queue = int64(uint32(wire.TagHash(name))) % int64(max(p.Write, 1))
	}
	if s.service.Lite.Full(t.Name) {
		s.conn.Fail(wire.LiteIndexFull, "the lite topic index of topic "+t.Name+" has reached its memory limit; shorten "+
			"the topic's lite.topic.expiration or its retention, or raise --memory-max")
		return false
	}
	s.service.Lite.Sent(t.Name)
	return true
}

// createTopic creates the unknown topic of a send, and then serves the request again. That requires a retry topic, or else
// automatic creation and a request that names the template topic.
func (s *Session) createTopic(h *header) {
	c, view, name := s.conn, s.service.Node.View, string(h.topic)
	if c.AfterSync() {
		return
	}
	if reason := topology.WrongName(name); reason != "" {
		c.Fail(wire.InvalidParameter, reason)
		return
	}
	if s.refuseInternal(name) {
		return
	}
	queues := int(min(max(h.defaultQueues, 1), topology.QueuesTemplate))
	if group, isRetry := strings.CutPrefix(name, topology.RetryPrefix); isRetry && group != "" {
		queues = 1
	} else if !s.service.AutoCreateTopics || string(h.defaultTopic) != topology.TemplateTopic {
		c.Fail(wire.TopicNotExist, "topic "+name+" does not exist; create it or enable automatic topic creation")
		return
	} else if name == s.service.ClusterName {
		queues = topology.QueuesTemplate // producers already have a route with that many queues
	}
	change := &topology.Change{Topic: name, Grow: true, Wishes: view.Everywhere(queues, queues, wire.PermRead|wire.PermWrite)}
	// The topic that has a broker's name was already in the routes, with one queue on that broker.
	if view.IsBrokerTopic(name) && (len(h.broker) == 0 || string(h.broker) == name) {
		change.Wishes = []topology.Wish{{Group: name, Read: 1, Write: 1, Perm: wire.PermRead | wire.PermWrite}}
	}
	if h.unitMode {
		change.Flags = topology.UnitFlag(name)
	}
	c.ServeAfter(func(done func(error)) { view.Ensure(change, s.auditCreation(name, done)) })
}

// auditCreation returns a function that records the automatic creation of a topic by the current request, and then
// calls done. Of the sends that wait for the same topic on this node, only the first is recorded.
func (s *Session) auditCreation(topic string, done func(error)) func(error) {
	c := s.conn
	if !socket.Auditing(c.W) || strings.HasPrefix(topic, topology.RetryPrefix) {
		return done
	}
	if _, inProgress := s.service.creating.LoadOrStore(topic, true); inProgress {
		return done
	}
	r := remoting.Change("topic.create", topic, "automatic", "true")
	r.User = c.Cmd.Str("AccessKey")
	if _, unsigned := c.W.(acl.Known); unsigned {
		r.User = c.User()
	}
	return func(err error) {
		if r.Outcome = audit.OutcomeOf(err); err != nil {
			r.Reason = err.Error()
		}
		socket.Audit(c.W, r)
		s.service.creating.Delete(topic)
		done(err)
	}
}

// newMessage returns a message of the current request. It drops the receipt of an earlier pop, because the next consumer
// would use it to acknowledge the message in the wrong queue.
func (s *Session) newMessage(h *header, body, props []byte) message.Message {
	if wire.Prop(props, wire.PropPopReceipt) != nil {
		props = wire.WithoutProps(make([]byte, 0, len(props)+1), props, wire.PropPopReceipt)
	}
	return message.Message{Flag: int32(h.flag), SysFlag: int32(h.sysFlag) &^ (wire.SysBornV6 | wire.SysStoreV6), BornMs: h.bornMs,
		BornHost: s.conn.Peer, ReconsumeTimes: int32(h.reconsumeTimes), Body: body, Props: props, OwnsBody: s.conn.Lasts()}
}

// newSend returns the state of the current request, which has count messages for a queue.
func (s *Session) newSend(q *topology.Queue, count int) pendingSend {
	return pendingSend{Ask: s.conn.Ask(), broker: s.service.Node.View.Group(q.Group), queueID: q.ID, count: count, bytes: s.conn.FrameBytes()}
}

func (s *Session) sendOne(now core.Now, h *header, q *topology.Queue) {
	m := s.newMessage(h, s.conn.Cmd.Body, h.props)
	if m.Prop(wire.PropUniqueKey) == nil {
		m.Props = wire.AppendProp(append(s.arena.Take(len(m.Props)+64), m.Props...), wire.PropUniqueKey, s.service.uniqueKey(now))
	}
	if len(m.Props) > wire.PropsBytesMax || m.Prop(wire.PropInnerCount) != nil {
		s.conn.Fail(wire.MessageIllegal, "message properties exceed the size limit or include the unsupported property "+wire.PropInnerCount)
		return
	}
	p := s.newSend(q, 1)
	if strings.HasPrefix(q.Topic, topology.RetryPrefix) {
		p.origin = core.OriginMoved
	}
	if s.applyLimits(p, q) && !s.divert(now, h, p, q, &m) {
		p.queue = q
		s.append(p, m.RecordIn(&s.arena))
	}
}

// sendBatch stores the messages of a batch in one append. They inherit the properties of the batch, and are never diverted.
func (s *Session) sendBatch(h *header, q *topology.Queue) {
	if strings.HasPrefix(q.Topic, "%") {
		s.conn.Fail(wire.MessageIllegal, "batch request does not support retry group "+q.Topic)
		return
	}
	var records []core.Record
	shared := wire.WithoutProps(nil, h.props, wire.PropPopReceipt)
	err := wire.EachInBatch(s.conn.Cmd.Body, func(flag int32, body, props []byte) error {
		m := s.newMessage(h, body, props)
		if len(shared) > 0 {
			m.Props = wire.AddMissing(slices.Clip(m.Props), shared)
		}
		if len(m.Props) > wire.PropsBytesMax {
			return fmt.Errorf("message properties of %d bytes exceed the limit of %d", len(m.Props), wire.PropsBytesMax)
		}
		m.Flag = flag
		records = append(records, m.RecordIn(&s.arena)...)
		return nil
	})
	switch {
	case err != nil:
		s.conn.Fail(wire.MessageIllegal, err.Error())
	case len(records) == 0:
		s.conn.Fail(wire.MessageIllegal, "the batch is empty")
	default:
		p := s.newSend(q, len(records))
		p.queue = q
		if s.applyLimits(p, q) {
			s.append(p, records)
		}
	}
}

// uniqueKey generates the ID of a message that has none.
func (s *Service) uniqueKey(now core.Now) string {
	const digits = "0123456789ABCDEF"
	var key [32]byte
	self := s.Node.Core.Self()
	for i, part := range [4]uint32{uint32(self.Incarnation), uint32(self.Node), uint32(now.Wall), s.sequence.Add(1)} {
		for j := range 8 {
			key[i*8+7-j] = digits[part&15]
			part >>= 4
		}
	}
	return string(key[:])
}
