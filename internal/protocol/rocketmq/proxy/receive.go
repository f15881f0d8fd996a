package proxy

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

// Bounds of what consumers may ask for, as RocketMQ has them.
const (
	invisibleLeast = 10 * time.Second
	invisibleMost  = 12 * time.Hour
	pollLeast      = 5 * time.Second
	answerIn       = 500 * time.Millisecond // before the call's deadline
)

type receiving = grpc.ServerStreamingServer[v2.ReceiveMessageResponse]

// ReceiveMessage takes messages for a consumer: a status, the messages, and when they were delivered.
func (s *Server) ReceiveMessage(ask *v2.ReceiveMessageRequest, stream receiving) error {
	ctx := stream.Context()
	c, refused := s.caller(ctx)
	if refused != nil {
		return nothing(stream, refused)
	}
	invisible := ask.GetInvisibleDuration().AsDuration()
	if ask.AutoRenew {
		invisible = keepFor
	} else if invisible < invisibleLeast || invisible > invisibleMost {
		return nothing(stream, status(v2.Code_ILLEGAL_INVISIBLE_TIME,
			fmt.Sprintf("invisibleTime %v is out of range (%v to %v)", invisible, invisibleLeast, invisibleMost)))
	}
	wait := c.pollingTime(ctx, ask, cmp.Or(s.o.pollLeast, pollLeast))
	if wait <= 0 {
		return nothing(stream, status(v2.Code_ILLEGAL_POLLING_TIME, "the deadline time remaining is not enough for polling"))
	}
	group, topic := s.names(ask.Group, ask.GetMessageQueue().GetTopic())
	if ask.AutoRenew {
		c.kept.confirm(ctx, sourceOf(group, topic, ask.MessageQueue))
	}
	known, wrong := s.consumed(ctx, group, topic)
	if wrong != nil {
		return nothing(stream, cmp.Or(c.authorizeConsumer(ctx, group, ask.GetMessageQueue().GetTopic()), wrong))
	}
	usesTopic(ctx, known, true)
	settings := s.gateway.Groups.Of(group)
	t := &taking{ask: ask, group: group, topic: topic, invisible: invisible, orderly: settings.Orderly,
		lite: settings.LiteParent() != ""}
	var r *request
	st := status(v2.Code_MESSAGE_NOT_FOUND, "no new message")
	// A simple consumer names each broker in turn. It must not wait at one of them for what another has, nor get less
	// urgent messages there.
	if !ask.AutoRenew && !t.lite && len(known.Parts) > 1 && known.MessageType() != "PRIORITY" && !s.unreachable(known, ask) {
		r, st = c.take(ctx, t, 0)
	}
	t.everywhere = !ask.AutoRenew
	if r == nil && st.Code == v2.Code_MESSAGE_NOT_FOUND {
		r, st = c.take(ctx, t, wait)
	}
	if r == nil {
		return nothing(stream, st)
	}
	return c.deliver(stream, ask, group, topic, r)
}

// unreachable reports whether a call names a broker of the topic that this node cannot serve.
func (s *Server) unreachable(t *topology.Topic, ask *v2.ReceiveMessageRequest) bool {
	broker := ask.GetMessageQueue().GetBroker().GetName()
	return t.Part(broker) != nil && !s.gateway.Available.Readable(t, broker)
}

// defaultRequestTimeout is that of the SDKs, for a client whose settings are not known.
const defaultRequestTimeout = 3 * time.Second

// pollingTime returns how long a call may wait for messages. Older clients send no long_polling_timeout; their
// deadline is the sum of that and their request timeout.
func (c *client) pollingTime(ctx context.Context, ask *v2.ReceiveMessageRequest, minimum time.Duration) time.Duration {
	left, hasDeadline := timeLeft(ctx)
	wait := pollMax
	if ask.LongPollingTimeout != nil {
		wait = ask.LongPollingTimeout.AsDuration()
	} else if hasDeadline {
		wait = left - cmp.Or(c.currentSettings().GetRequestTimeout().AsDuration(), defaultRequestTimeout)/2
	}
	wait = min(max(wait, minimum), pollMax)
	if hasDeadline {
		wait = min(wait, left-answerIn)
	}
	return wait
}

// timeLeft returns the time until the deadline of a call, and whether it has one.
func timeLeft(call context.Context) (time.Duration, bool) {
	deadline, ok := call.Deadline()
	return time.Until(deadline), ok
}

// taking is what a consumer wants to take.
type taking struct {
	ask          *v2.ReceiveMessageRequest
	group, topic string
	invisible    time.Duration
	orderly      bool
	lite         bool
	everywhere   bool // not only at the broker that it names
}

// take takes messages, for which it waits that long. Without a request there are none, as the status says.
func (c *client) take(ctx context.Context, t *taking, wait time.Duration) (*request, *v2.Status) {
	session := c.remote()
	r := session.pop(t, wait)
	r.late = func(r *request) { c.giveBack(t.group, t.topic, r) }
	if err := session.askUntil(ctx, c.s.stopping, r); err != nil {
		return nil, failed(err)
	}
	st := outcome(r)
	if st.Code != v2.Code_OK {
		r.free()
		return nil, st
	}
	return r, st
}

func sendStatus(stream receiving, st *v2.Status) error {
	return stream.Send(&v2.ReceiveMessageResponse{Content: &v2.ReceiveMessageResponse_Status{Status: st}})
}

// sendTime ends an answer.
func sendTime(stream receiving) error {
	return stream.Send(&v2.ReceiveMessageResponse{Content: &v2.ReceiveMessageResponse_DeliveryTimestamp{
		DeliveryTimestamp: timestamppb.Now()}})
}

// nothing is an answer without messages.
func nothing(stream receiving, st *v2.Status) error {
	if err := sendStatus(stream, st); err != nil {
		return err
	}
	return sendTime(stream)
}

// pop opens a request for messages.
func (s *session) pop(t *taking, wait time.Duration) *request {
	if t.lite {
		return s.popLite(t, wait)
	}
	r, ask := s.request(wire.PopMessage), t.ask
	exp, kind := filterOf(ask.FilterExpression)
	queue := int64(-1)
	if t.orderly && ask.AutoRenew { // a push consumer asks for all queues at the same time
		queue = int64(ask.MessageQueue.GetId())
	}
	r.w.Str("consumerGroup", t.group)
	r.w.Str("topic", t.topic)
	r.w.Int("queueId", queue)
	r.w.Str("bname", ask.MessageQueue.GetBroker().GetName())
	r.w.Int("maxMsgNums", int64(min(max(ask.BatchSize, 1), receiveBatch)))
	r.w.Int("invisibleTime", t.invisible.Milliseconds())
	r.w.Int("pollTime", wait.Milliseconds())
	r.w.Int("initMode", 1) // a new group begins at the end
	r.w.Str("exp", exp)
	r.w.Str("expType", kind)
	r.w.Bool("order", t.orderly)
	if t.everywhere {
		r.w.Bool(pop.Everywhere, true)
	}
	if ask.GetAttemptId() != "" {
		r.w.Str("attemptId", *ask.AttemptId)
	}
	return r
}

// taken returns the messages of an answer, each with the receipt of its delivery.
func (s *Server) taken(r *request) (ms []wire.Message, receipts []receipt, err error) {
	at, invisible := r.answer.Int("popTime", 0), r.answer.Int("invisibleTime", 0)
	revive := r.answer.Int("reviveQid", 0)
	positions := bytes.Fields(r.answer.Get("positions"))
	for b := r.answer.Body; len(b) > 0; {
		m, n, err := wire.ParseMessage(b)
		if err != nil {
			return ms, receipts, err
		}
		b = b[n:]
		of := receipt{PopMs: at, Invisible: invisible, Revive: revive, Broker: s.gateway.BrokerOf(m.Physical), Physical: m.Physical}
		if len(ms) < len(positions) { // a lite topic is a queue of its own
			m.QueueOffset, _ = wire.ParseInt(positions[len(ms)])
			of.Lite, of.Revive = string(wire.Prop(m.Props, propLite)), r.answer.Int("round", 0)
		}
		of.Queue, of.Offset = int64(m.Queue), m.QueueOffset
		ms, receipts = append(ms, m), append(receipts, of)
	}
	return ms, receipts, nil
}

// deliver sends the messages that were taken. What cannot be sent is given back.
func (c *client) deliver(stream receiving, ask *v2.ReceiveMessageRequest, group, topic string, r *request) error {
	defer r.free()
	ms, receipts, err := c.s.taken(r)
	if err != nil {
		c.s.o.Log.Error("failed to decode popped messages", "front", Name, "topic", topic, "err", err)
	}
	if len(ms) == 0 {
		return nothing(stream, status(v2.Code_MESSAGE_NOT_FOUND, "no new message"))
	}
	if ask.AutoRenew {
		c.kept.add(stream.Context(), sourceOf(group, topic, ask.MessageQueue), receipts)
	}
	watched := &watchedStream{receiving: stream, server: c.s, large: len(r.frame) > memory.Small}
	stream = watched
	var unpacked memory.Reservation // gRPC has sent a large message only when the next Send returns
	defer unpacked.Release()
	if err = sendStatus(stream, ok()); err == nil {
		for i := range ms {
			var m *v2.Message
			m, err = c.s.showReserved(stream.Context(), &ms[i], &unpacked)
			if err != nil {
				break
			}
			m.Topic = ask.MessageQueue.Topic
			m.SystemProperties.ReceiptHandle = proto.String(receipts[i].String())
			if err = stream.Send(&v2.ReceiveMessageResponse{Content: &v2.ReceiveMessageResponse_Message{Message: m}}); err != nil {
				break
			}
		}
	}
	if err != nil {
		c.release(group, topic, receipts)
		return err
	}
	err = sendTime(stream)
	if watched.stalled { // the client has not received the last message
		c.release(group, topic, receipts)
	}
	return err
}

// showReserved is like shown, but first waits for memory to decompress the body, which replaces the reservation.
func (s *Server) showReserved(ctx context.Context, m *wire.Message, reserved *memory.Reservation) (_ *v2.Message, err error) {
	cost := interop.UnpackedSize(m.SysFlag, m.Body)
	if cost == 0 {
		return shown(m), nil
	}
	reserved.Release()
	*reserved, err = s.o.Budget.Account().Reserve(ctx, memory.Responses, cost, cost)
	if err != nil {
		return nil, err
	}
	result := shown(m)
	reserved.Resize(2 * len(result.Body))
	return result, nil
}

// giveBack has messages delivered again that were taken for a call which had ended.
func (c *client) giveBack(group, topic string, r *request) {
	if r.answer.Parse(r.frame) != nil || r.answer.Code != wire.Success {
		return
	}
	if _, receipts, _ := c.s.taken(r); len(receipts) > 0 {
		c.release(group, topic, receipts)
	}
}

// releaseIn is when messages come again that their consumer did not get.
const releaseIn = time.Second

// release has messages delivered to others soon.
func (c *client) release(group, topic string, receipts []receipt) {
	c.kept.drop(group, topic, receipts)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	session := c.remote()
	rs := make([]*request, len(receipts))
	for i := range receipts {
		rs[i] = session.change(group, topic, &receipts[i], releaseIn)
		rs[i].w.Bool("suspend", true)
	}
	if err := session.ask(ctx, rs...); err != nil {
		return // they come again when their time is over
	}
	for _, r := range rs {
		r.free()
	}
}

// now returns the node's time in milliseconds.
func (s *Server) now() int64 { return int64(s.o.Clock().Wall) }
