package rocketmq

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// send is a send that waits for its append to hold.
type send struct {
	remoting.Ask
	queue  *topology.Queue
	group  *topology.Group
	shown  int // the queue's id towards the client
	count  int // messages
	bytes  int
	origin core.Origin // 0 for a producer; moved if a consumer returns the message, and then commits its offset
	began  core.Time
	recall string                                         // by which it can be called back
	tx     []byte                                         // the id of the transaction that it begins
	tries  []core.Record                                  // kept where a refusal is tried again: see retry
	until  core.Time                                      // and how long
	then   func(now core.Now, a core.Appended, err error) // instead of the answer
	parked *stalledQueue                                  // it counts against that queue instead of the connection
}

// unasked is what is owed for a send beside its answer: where it wants none, its bytes.
func (s *send) unasked() int {
	if s.Oneway && s.parked == nil {
		return s.bytes
	}
	return 0
}

// sendHeader is what sends say, under the names of either version.
type sendHeader struct {
	producerGroup, topic, defaultTopic, props, broker []byte
	defaultQueues, queue, sysFlag, flag, reconsumed   int64
	bornMs, maxReconsumed                             int64
	batch, unit                                       bool
}

// sendHeaderOf reads the header. Version 2 names its fields by letters; which
// version it is, is seen by the fields and not by the code: clients mix them.
func sendHeaderOf(c *wire.Command) (h sendHeader, ok bool) {
	h.queue, h.maxReconsumed = -1, -1
	for i := range c.Fields {
		v := c.Fields[i].Value
		n, number := wire.ParseInt(v)
		switch key := c.Fields[i].Key; string(key) {
		case "a", "producerGroup":
			h.producerGroup = v
		case "b", "topic":
			h.topic = v
		case "c", "defaultTopic":
			h.defaultTopic = v
		case "d", "defaultTopicQueueNums":
			h.defaultQueues = n
		case "e", "queueId":
			h.queue, ok = n, number
		case "f", "sysFlag":
			h.sysFlag = n
		case "g", "bornTimestamp":
			h.bornMs = n
		case "h", "flag":
			h.flag = n
		case "i", "properties":
			h.props = v
		case "j", "reconsumeTimes":
			h.reconsumed = n
		case "k", "unitMode":
			h.unit = wire.ParseBool(v)
		case "l", "maxReconsumeTimes":
			if number {
				h.maxReconsumed = n
			}
		case "m", "batch":
			h.batch = wire.ParseBool(v)
		case "n", "bname":
			h.broker = v
		}
	}
	return h, ok && len(h.topic) > 0
}

// send takes codes 10, 310 and 320.
func (c *Conn) send(now core.Now) {
	c.taken++
	h, ok := sendHeaderOf(&c.Cmd)
	if !ok {
		c.Fail(wire.SystemError, "request header is missing topic or queueId")
		return
	}
	if c.portOverrides(&h) {
		h.broker = nil
	}
	meant := c.f.view.Group(c.group)
	if len(h.broker) > 0 {
		meant = c.f.view.GroupOf(h.broker)
	}
	size := meant.Settings.MessageBytes
	switch {
	case c.busy && !c.Cmd.IsOneway():
		c.Fail(wire.ServiceNotAvailable, "the broker is shutting down")
		return
	case len(c.Cmd.Body) > size || len(h.props) > wire.PropsBytesMax:
		c.Fail(wire.MessageIllegal, fmt.Sprintf("the message is illegal, maybe msg body or properties "+
			"length not matched. msg body length limit %dB, msg properties length limit 32KB.", size))
		return
	}
	t := c.f.view.Topic(h.topic)
	if t == nil {
		c.sendUnknown(&h)
		return
	}
	if topology.Internal(t.Name) { // what stands there says itself where it goes on to
		c.Fail(wire.NoPermission, "Sending message to topic["+t.Name+"] is forbidden.")
		return
	}
	p := c.partOf(t, h.broker, int(h.queue))
	if p == nil {
		c.FailAfterSync(wire.TopicNotExist, fmt.Sprintf("topic %s has no queue %d on broker %s",
			t.Name, h.queue, c.brokerName(h.broker)))
		return
	}
	g := c.f.view.Group(p.Group)
	if p.Perm&wire.PermWrite == 0 {
		c.Fail(wire.NoPermission, fmt.Sprintf("topic %s is not writable on broker %s", h.topic, p.Group))
		return
	}
	h.prioritize(p)
	if t.MessageType() == topology.TypeLite && !c.admitLite(t, p, &h) {
		return
	}
	id := int(h.queue)
	if id < 0 {
		id = int(c.f.pick() % uint32(p.Write))
	}
	if id >= max(p.Read, p.Write) { // queues that were removed keep their messages, but no consumer is assigned to them
		c.Fail(wire.SystemError, fmt.Sprintf("invalid queueId %d: topic %s has %d queues on broker %s",
			id, h.topic, max(p.Read, p.Write), p.Group))
		return
	}
	if h.batch || c.Cmd.Code == wire.SendBatch {
		c.sendBatch(now, &h, g, p.Queues[id])
		return
	}
	if t.Doc.Compacted() && len(wire.Prop(h.props, wire.PropKeys)) == 0 {
		c.Fail(wire.MessageIllegal, "Required message key is missing")
		return
	}
	c.sendOne(now, &h, g, p.Queues[id])
}

// partOf gives the part of a topic that a request means: the broker name that it
// says, else that of its port, else of this node, else the first that has the queue.
func (c *Conn) partOf(t *topology.Topic, broker []byte, id int) *topology.Part {
	if len(broker) > 0 {
		return t.Part(string(broker))
	}
	if p := t.Part(c.group); p != nil && id < len(p.Queues) {
		return p
	}
	for _, p := range t.Parts {
		if id < len(p.Queues) {
			return p
		}
	}
	return nil
}

// sendUnknown makes a topic that is not there, where it may make itself.
func (c *Conn) sendUnknown(h *sendHeader) {
	if c.AfterSync() {
		return
	}
	name := string(h.topic)
	retry := len(name) > len(topology.RetryPrefix) && name[:len(topology.RetryPrefix)] == topology.RetryPrefix
	if why := topology.WrongName(name); why != "" {
		c.Fail(wire.InvalidParameter, why)
		return
	}
	if topology.Internal(name) {
		c.Fail(wire.NoPermission, "Sending message to topic["+name+"] is forbidden.")
		return
	}
	if c.f.o.NoAuto && !retry || string(h.defaultTopic) != topology.TemplateTopic && !retry {
		c.Fail(wire.TopicNotExist, "topic "+name+" does not exist; create it or enable automatic topic creation")
		return
	}
	queues := int(min(max(h.defaultQueues, 1), topology.QueuesTemplate))
	if retry {
		queues = 1
	}
	flags := 0
	if h.unit {
		flags = topology.UnitFlag(name)
	}
	c.ServeAfter(func(done func(error)) {
		c.f.view.Ensure(&topology.Change{Topic: name, Grow: true, Flags: flags,
			Wishes: c.f.view.Everywhere(queues, queues, wire.PermRead|wire.PermWrite)}, c.auditCreation(name, done))
	})
}

func (c *Conn) brokerName(broker []byte) string {
	if len(broker) > 0 {
		return string(broker)
	}
	return c.group
}

// contentOf makes the message that a client sends. The receipt of a pop that it forwards with a
// message is not stored: who pops that next would acknowledge in the wrong queue.
func (c *Conn) contentOf(h *sendHeader, body, props []byte) content {
	if wire.Prop(props, wire.PropPopReceipt) != nil {
		props = wire.WithoutProps(make([]byte, 0, len(props)+1), props, wire.PropPopReceipt)
	}
	return content{flag: int32(h.flag), sysFlag: int32(h.sysFlag) &^ (wire.SysBornV6 | wire.SysStoreV6),
		bornMs: h.bornMs, born: c.Peer, reconsumed: int32(h.reconsumed), body: body, props: props,
		lasts: c.Lasts()}
}

func (c *Conn) sendOne(now core.Now, h *sendHeader, g *topology.Group, q *topology.Queue) {
	m := c.contentOf(h, c.Cmd.Body, h.props)
	if m.prop(wire.PropUniqueKey) == nil {
		m.props = wire.AppendProp(append(c.slab.take(len(m.props)+64), m.props...),
			wire.PropUniqueKey, c.f.uniqueKey(now))
	}
	if len(m.props) > wire.PropsBytesMax || m.prop(wire.PropInnerCount) != nil {
		c.Fail(wire.MessageIllegal, "message properties exceed the size limit or include the unsupported property "+wire.PropInnerCount)
		return
	}
	s := send{Ask: c.Ask(), group: g, shown: q.ID, count: 1, bytes: c.FrameBytes()}
	if strings.HasPrefix(q.Topic, topology.RetryPrefix) {
		s.origin = core.OriginMoved
	}
	if c.detour(now, h, s, q, &m) {
		return
	}
	s.queue = q
	c.enter(s, m.record(&c.slab))
}

func (c *Conn) sendBatch(now core.Now, h *sendHeader, g *topology.Group, q *topology.Queue) {
	if len(q.Topic) > 0 && q.Topic[0] == '%' {
		c.Fail(wire.MessageIllegal, "batch request does not support retry group "+q.Topic)
		return
	}
	var records []core.Record
	all := wire.WithoutProps(nil, h.props, wire.PropPopReceipt) // what the batch says, all of it say
	err := wire.EachInBatch(c.Cmd.Body, func(flag int32, body, props []byte) error {
		m := c.contentOf(h, body, props)
		if len(all) > 0 {
			m.props = wire.AddMissing(slices.Clip(m.props), all)
		}
		if len(m.props) > wire.PropsBytesMax {
			return fmt.Errorf("message properties of %d bytes exceed the limit of %d", len(m.props),
				wire.PropsBytesMax)
		}
		m.flag = flag
		records = append(records, m.record(&c.slab)...)
		return nil
	})
	if err == nil && len(records) == 0 {
		err = fmt.Errorf("the batch is empty")
	}
	if err != nil {
		c.Fail(wire.MessageIllegal, err.Error())
		return
	}
	c.enter(send{Ask: c.Ask(), queue: q, group: g, shown: q.ID, count: len(records),
		bytes: c.FrameBytes()}, records)
}

// enter appends records in this turn; who sent them is told.
func (c *Conn) enter(s send, records []core.Record) {
	stream := s.queue.Stream.Load()
	if stream == nil {
		c.refuse(s, &core.Error{Op: "send", Name: s.queue.Name, Kind: core.Unavailable,
			Detail: "this node has not yet received the queue's metadata; retry the request"})
		return
	}
	if err := c.f.unwritable(s.queue, stream); err != nil {
		c.refuse(s, err)
		return
	}
	if err := c.admitSend(&s, stream); err != nil {
		c.refuse(s, err)
		return
	}
	for i := range records {
		if s.queue.Shared {
			records[i] = convert.Keyed(records[i])
		}
	}
	a := core.Append{Stream: stream.ID, Ack: core.AckCommit, Records: records,
		WaitMax: c.f.o.SendWaitMax, Origin: cmp.Or(s.origin, core.OriginClient)}
	if s.began == 0 {
		s.began = c.W.Now().Mono
	}
	if s.group.Elects() && s.until == 0 {
		s.tries, s.until = records, s.began+c.f.o.SendWaitMax
	}
	a.To, a.Token = c, uint64(c.slot(s))
	c.W.Owe(s.unasked())
	c.appends = append(c.appends, a)
}

func (c *Conn) slot(s send) uint32 {
	if n := len(c.free); n > 0 {
		i := c.free[n-1]
		c.free = c.free[:n-1]
		c.sends[i] = s
		return i
	}
	c.sends = append(c.sends, s)
	return uint32(len(c.sends) - 1)
}

func (c *Conn) refuse(s send, err error) {
	c.endSend(&s, err)
	if s.then != nil {
		s.then(c.W.Now(), core.Appended{}, err)
		return
	}
	c.f.figures.Broker(s.group.Name).Failed()
	c.FailTo(s.Ask, s.group.Refused(err, false), err.Error())
}

// Appended is told by the node's loop what became of a send.
func (c *Conn) Appended(token uint64, a core.Appended, err error) {
	c.W.Lock()
	defer c.W.Unlock()
	if c.Gone {
		return
	}
	s := c.sends[token]
	c.sends[token] = send{}
	c.free = append(c.free, uint32(token))
	c.W.Owe(-s.unasked())
	if err == nil {
		c.f.countIn(s.queue, s.count, s.bytes)
		c.f.o.Traffic.Committed(c.W.Now().Mono - s.began)
	}
	if c.retry(s, err) {
		return
	}
	c.endSend(&s, err)
	switch {
	case s.then != nil:
		s.then(c.W.Now(), a, err)
		c.EndTurn(core.Now{})
	case err != nil:
		stream := s.queue.Stream.Load()
		c.f.figures.Broker(s.group.Name).Failed()
		c.FailTo(s.Ask, s.group.Refused(err, stream != nil && stream.Leader == c.f.core.Self().Node), err.Error())
	default:
		c.sent(&s, &a)
	}
	c.W.Wake()
}

const retryEvery = 20 * core.Millisecond

// retry enters a send again that was refused while another leader is being found:
// nothing was appended, and clients do not try the same queue a second time.
func (c *Conn) retry(s send, err error) bool {
	if s.tries == nil {
		return false
	}
	switch core.KindOf(err) {
	case core.NotLeader, core.NoLeader, core.Fenced, core.Refused, core.Unavailable:
	default:
		return false
	}
	now := c.W.Now().Mono
	if now+retryEvery > s.until {
		return false
	}
	again := s
	c.slab.keep()
	c.W.Owe(again.unasked())
	c.At(now+retryEvery, func(core.Now) {
		c.W.Owe(-again.unasked())
		c.enter(again, again.tries)
	})
	return true
}

// sent answers a send whose append holds.
func (c *Conn) sent(s *send, a *core.Appended) {
	c.f.figures.Sent(s.queue, s.count, s.bytes, c.W.Now().Mono-s.began)
	if s.Oneway {
		return
	}
	code, remark := s.group.Stored(a, s.queue.Stream.Load()), ""
	if code != wire.Success {
		remark = "the message was stored only on the master"
	}
	w := c.AnswerTo(s.Ask, code, remark)
	ids := c.slab.take(33 * s.count)
	for i := range s.count {
		if i > 0 {
			ids = append(ids, ',')
		}
		ids = wire.AppendMessageID(ids, &c.Local, wire.PhysicalOf(s.queue.Number, int64(a.Base)+int64(i)))
	}
	w.Bytes("msgId", ids)
	w.Int("queueId", int64(s.shown))
	w.Int("queueOffset", int64(a.Base))
	if s.tx != nil {
		w.Bytes("transactionId", s.tx)
	}
	if s.recall != "" {
		w.Str("recallHandle", s.recall)
	}
	w.Str("MSG_REGION", c.f.o.Region)
	w.Str("TRACE_ON", "true")
	c.End()
}

// away says whether a stream's node is away and nobody may take its place: a send
// is refused at once then, so that the client turns to another group.
func (f *Front) away(s *core.Stream) bool {
	master := cmp.Or(s.Leader, s.Home) // the stream has no leader once its master has been declared failed
	return s.Policy.Election == core.ElectNone && master != 0 && !f.alive(master)
}

// orphaned says whether only slaves can be asked about a stream.
func (f *Front) orphaned(s *core.Stream) bool {
	return s.Policy.Election == core.ElectNone && s.Leader == 0 || f.away(s) ||
		f.masterStalled(s) && len(s.Members) > 1 && s.Leader != f.core.Self().Node
}

// uniqueKey makes the id of a message whose client gave it none.
func (f *Front) uniqueKey(now core.Now) string {
	const digits = "0123456789ABCDEF"
	n := f.pick()
	var b [32]byte
	parts := [4]uint32{uint32(f.core.Self().Incarnation), uint32(f.core.Self().Node),
		uint32(now.Wall), n}
	for i, p := range parts {
		for j := range 8 {
			b[i*8+7-j] = digits[p&15]
			p >>= 4
		}
	}
	return string(b[:])
}

func itoa(n int) string { return strconv.Itoa(n) }
