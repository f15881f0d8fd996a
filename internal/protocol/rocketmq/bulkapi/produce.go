package bulkapi

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/gateway"
	"trine/internal/protocol/rocketmq/proxy"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
	"trine/internal/util/ctxtime"
)

// Protocol implements bulk.Protocol.
type Protocol struct {
	Gateway *gateway.Gateway
	Clock   func() core.Now
}

// queue is one message queue of a topic, with the requests that remain to be sent to it.
type queue struct {
	broker    string
	id        int
	partition int
	writable  bool
	sends     []*send
}

// send is one request: a batch, or a single message of a type that batches do not support.
type send struct {
	queue    *queue
	batch    bool
	deferred bool   // the broker chooses the queue, or stores the message there later
	props    []byte // of a single message
	body     []byte
	indexes  []int
	busy     string // the reason, if a rate limit has refused the last attempt
}

// router assigns messages to the queues of a topic.
type router struct {
	all      []*queue // by partition number
	writable []*queue
	sticky   *queue // for messages without a key, message group or partition
}

func (p *Protocol) newRouter(t *topology.Topic, target *bulk.Target) (*router, error) {
	r := &router{all: make([]*queue, len(target.Streams))}
	numbers := map[core.StreamID]int{}
	for i, s := range target.Streams {
		numbers[s.ID] = i
	}
	var reachable []*queue
	for _, part := range t.Parts {
		for _, q := range part.Queues {
			one := &queue{broker: part.Group, id: q.ID}
			if s := q.Stream.Load(); s != nil {
				if i, ok := numbers[s.ID]; ok {
					r.all[i], one.partition = one, i
				}
			}
			if part.Perm&wire.PermWrite == 0 || q.ID >= part.Write {
				continue
			}
			one.writable = true
			if r.writable = append(r.writable, one); p.Gateway.Available.Serves(t, part.Group) {
				reachable = append(reachable, one)
			}
		}
	}
	switch {
	case len(r.writable) == 0:
		return nil, fmt.Errorf("topic %q has no writable queue", t.Name)
	case len(reachable) == 0 || slices.Contains(r.all, nil):
		return nil, &core.Error{Op: "produce to", Name: t.Name, Kind: core.Unavailable, Detail: "no broker of the topic is available"}
	}
	r.sticky = reachable[target.Sticky%len(reachable)]
	return r, nil
}

func (r *router) route(m *bulk.Message, group string) *queue {
	switch {
	case m.Partition >= 0:
		return r.all[m.Partition]
	case group != "":
		return r.writable[proxy.GroupQueue(group, len(r.writable))]
	case m.Key != nil:
		return r.writable[convert.Partition(m.Key, len(r.writable))]
	}
	return r.sticky
}

// Produce stores the messages before the first invalid one.
func (p *Protocol) Produce(ctx context.Context, by bulk.Caller, target *bulk.Target, messages []bulk.Message, results *bulk.Results) {
	t := p.Gateway.Topic(ctx, target.Name)
	if t == nil {
		results.Fail(0, &core.Error{Op: "find topic", Name: target.Name, Kind: core.NotExist})
		return
	}
	r, err := p.newRouter(t, target)
	if err != nil {
		results.Fail(0, err)
		return
	}
	queues := p.buildSends(t, r, messages, results)
	s := p.open(by, t.Name)
	defer s.wire.Close(s.conn)
	for len(queues) > 0 {
		// Each queue has one batch in flight, so that a failed one is not overtaken. Delayed and prioritized
		// messages have no order to keep.
		var round []*send
		for _, q := range queues {
			n := 1
			for n < len(q.sends) && q.sends[0].unordered() && q.sends[n].unordered() {
				n++
			}
			round, q.sends = append(round, q.sends[:n]...), q.sends[n:]
		}
		if !s.sendAll(ctx, round, results) {
			return
		}
		queues = slices.DeleteFunc(queues, func(q *queue) bool { return len(q.sends) == 0 })
	}
}

func (s *send) unordered() bool { return !s.batch && wire.Prop(s.props, wire.PropLiteTopic) == nil }

// batchOverhead is the size of a message in a batch without its body and properties.
const batchOverhead = 22

// buildSends converts messages to requests, and returns the queues that have any.
func (p *Protocol) buildSends(t *topology.Topic, r *router, messages []bulk.Message, results *bulk.Results) (queues []*queue) {
	var meta metadata
	var attributes, props []byte
	var id [12]byte
	rand.Read(id[:])
	idPrefix := fmt.Sprintf("%X", id)
	for i := range messages {
		m := &messages[i]
		err := bulk.CheckPartition(m.Partition, len(r.all))
		if err == nil && (i == 0 || string(m.Attributes) != string(attributes)) {
			attributes = m.Attributes
			meta, err = parseMetadata(attributes)
		}
		if err == nil {
			err = checkMessage(t, m, &meta)
		}
		if err != nil {
			results.Fail(i, err)
			break
		}
		props = appendProps(props[:0], meta.props, m.Key, idPrefix, i)
		q := r.route(m, meta.group)
		if !q.writable {
			results.Fail(i, fmt.Errorf("partition %d (queue %d of broker %s) is not writable; see trine topic describe", m.Partition, q.id, q.broker))
			break
		}
		limit := p.Gateway.BrokerSettings(q.broker).MessageBytes
		if len(m.Body) > limit || len(props) > wire.PropsBytesMax {
			results.Fail(i, fmt.Errorf("the message has a body of %d bytes and properties of %d bytes; the limits are %d (maxMessageSize) and %d",
				len(m.Body), len(props), limit, wire.PropsBytesMax))
			break
		}
		if len(q.sends) == 0 {
			queues = append(queues, q)
		}
		batchable := (meta.messageType == "NORMAL" || meta.messageType == "FIFO") && t.Name[0] != '%'
		q.add(i, m.Body, props, batchable, limit)
		q.sends[len(q.sends)-1].deferred = meta.messageType == "DELAY" || meta.messageType == "PRIORITY"
	}
	return queues
}

// appendProps appends a message's properties. Without a message ID, it generates one from idPrefix and index.
func appendProps(dst, props, key []byte, idPrefix string, index int) []byte {
	dst = append(dst, props...)
	if len(key) > 0 {
		dst = wire.AppendProp(dst, wire.PropKeys, key)
	}
	if wire.Prop(props, wire.PropUniqueKey) != nil {
		return dst
	}
	id := append(make([]byte, 0, 32), idPrefix...)
	for shift := 28; shift >= 0; shift -= 4 {
		id = append(id, "0123456789ABCDEF"[index>>shift&15])
	}
	return wire.AppendProp(dst, wire.PropUniqueKey, id)
}

// add appends a message to the queue's requests, whose bodies stay within limit.
func (q *queue) add(index int, body, props []byte, batchable bool, limit int) {
	size := batchOverhead + len(body) + len(props)
	if !batchable || size > limit {
		q.sends = append(q.sends, &send{queue: q, props: slices.Clone(props), body: body, indexes: []int{index}})
		return
	}
	if n := len(q.sends); n == 0 || !q.sends[n-1].batch || len(q.sends[n-1].body)+size > limit {
		q.sends = append(q.sends, &send{queue: q, batch: true})
	}
	s := q.sends[len(q.sends)-1]
	b := binary.BigEndian.AppendUint32(s.body, uint32(size))
	b = append(b, make([]byte, 12)...) // magic number, checksum and flag
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(body))), body...)
	s.body = append(binary.BigEndian.AppendUint16(b, uint16(len(props))), props...)
	s.indexes = append(s.indexes, index)
}

// session is a connection to the broker for a user who is already authenticated.
type session struct {
	wire  *socket.Socketless
	conn  socket.Conn
	topic string
}

// authenticatedWire implements acl.Known.
type authenticatedWire struct {
	*socket.Socketless
	principal auth.Principal
}

func (w authenticatedWire) Principal() (auth.Principal, error) { return w.principal, nil }

func (p *Protocol) open(by bulk.Caller, topic string) *session {
	by.Client.ID = socket.NextID()
	w := socket.NewSocketless(by.Client, p.Clock)
	return &session{wire: w, conn: p.Gateway.Open(authenticatedWire{w, by.Principal}), topic: topic}
}

// busyRetryDelay is the time after which a send is repeated that has exceeded its tenant's rate.
const busyRetryDelay = 200 * time.Millisecond

// sendAll sends requests, and reports whether all succeeded. It repeats those that a rate limit refuses until ctx ends.
func (s *session) sendAll(ctx context.Context, sends []*send, results *bulk.Results) bool {
	for s.sendOnce(ctx, sends, results) {
		if sends = slices.DeleteFunc(sends, func(one *send) bool { return one.busy == "" }); len(sends) == 0 {
			return true
		}
		if ctxtime.Sleep(ctx, busyRetryDelay) != nil {
			for _, one := range sends {
				results.Fail(one.indexes[0], core.Fail("send", core.Full, "%s", one.busy))
			}
			break
		}
	}
	return false
}

// sendOnce sends requests, waits for their responses, and reports whether each has succeeded or can be repeated.
func (s *session) sendOnce(ctx context.Context, sends []*send, results *bulk.Results) bool {
	var w wire.Writer
	first, now := len(results.Outcomes), s.wire.Now().Wall
	for i, one := range sends {
		s.encode(&w, int32(i), one, now)
		results.Set(one.indexes, bulk.Unknown)
		first = min(first, one.indexes[0])
	}
	s.wire.Feed(s.conn, w.B)
	ok := true
	var input []byte
	var response wire.Command
	for left := len(sends); left > 0; {
		size, err := wire.AnswerSize(input)
		if err == nil && (size == 0 || size > len(input)) {
			if input, err = s.wire.Await(ctx, s.conn, input); err == nil {
				continue
			}
		}
		if err == nil {
			err = response.Parse(input[:size])
		}
		if err != nil {
			results.Fail(first, err)
			return false
		}
		if input = input[size:]; response.IsAnswer() {
			ok = sends[response.Opaque].finish(&response, results) && ok
			left--
		}
	}
	return ok
}

func (s *session) encode(w *wire.Writer, opaque int32, one *send, now core.Stamp) {
	w.Begin(wire.Binary, wire.SendMessage, opaque, 0, "")
	w.Str("producerGroup", "trine-produce")
	w.Str("topic", s.topic)
	w.Str("bname", one.queue.broker)
	w.Int("queueId", int64(one.queue.id))
	w.Int("bornTimestamp", int64(now))
	w.Bytes("properties", one.props)
	w.Bool("batch", one.batch)
	w.Body()
	w.B = append(w.B, one.body...)
	w.End()
}

// finish records the outcome of a request, and reports whether it has succeeded or can be repeated.
func (s *send) finish(response *wire.Command, results *bulk.Results) bool {
	kind := core.Unknown // with the other codes, the messages may have been stored
	s.busy = ""
	switch response.Code {
	case wire.SystemBusy:
		results.Set(s.indexes, bulk.NotStored)
		s.busy = string(response.Remark)
		return true
	case wire.Success:
		results.Set(s.indexes, bulk.Acknowledged)
		if s.indexes[0] == 0 {
			results.Partition = s.queue.partition
			if !s.deferred {
				results.Offset = new(core.Offset(response.Int("queueOffset", 0)))
			}
		}
		return true
	case wire.MessageIllegal, wire.NoPermission, wire.TopicNotExist, wire.InvalidParameter:
		results.Set(s.indexes, bulk.NotStored)
		kind = core.Invalid
	}
	op := fmt.Sprintf("send to queue %d of broker %s", s.queue.id, s.queue.broker)
	results.Fail(s.indexes[0], core.Fail(op, kind, "%s (code %d)", response.Remark, response.Code))
	return false
}
