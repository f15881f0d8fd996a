package proxy

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// Limits of a message, as RocketMQ has them.
const (
	groupBytesMax     = 64 // a message group is shorter
	propertiesMax     = 128
	propertyBytesMax  = 16 << 10
	recoverySecondMin = 1
)

// SendMessage stores messages of one topic.
func (s *Server) SendMessage(ctx context.Context, ask *v2.SendMessageRequest) (*v2.SendMessageResponse, error) {
	refuse := func(st *v2.Status) (*v2.SendMessageResponse, error) { return &v2.SendMessageResponse{Status: st}, nil }
	c, refused := s.caller(ctx)
	if refused != nil {
		return refuse(refused)
	}
	if len(ask.Messages) == 0 {
		return refuse(status(v2.Code_MESSAGE_CORRUPTED, "no message to send"))
	}
	release, refused := s.inflate(ctx, ask.Messages)
	if refused != nil {
		return refuse(refused)
	}
	defer release()
	topic := s.topicName(ask.Messages[0].Topic)
	session := c.remote()
	rs := make([]*request, 0, len(ask.Messages))
	for _, m := range ask.Messages {
		if s.topicName(m.Topic) != topic {
			return refuse(status(v2.Code_MESSAGE_CORRUPTED, "topic in message is not same"))
		}
		group := cmp.Or(m.GetSystemProperties().GetMessageGroup(), m.GetSystemProperties().GetLiteTopic())
		t, at, wrong := s.writable(ctx, topic, group)
		if wrong == nil {
			wrong = check(m, s.o.Clock(), t, s.gateway.BrokerSettings(at.broker))
		}
		if wrong != nil {
			return refuse(cmp.Or(c.authorize(ctx, auth.Queue, topic, auth.Write), wrong))
		}
		usesTopic(ctx, t, false)
		r := session.request(wire.SendMessageV2)
		r.message(m, topic, at)
		rs = append(rs, r)
	}
	if err := session.ask(ctx, rs...); err != nil {
		return refuse(failed(err))
	}
	answer := &v2.SendMessageResponse{Entries: make([]*v2.SendResultEntry, len(rs))}
	for i, r := range rs {
		answer.Entries[i] = r.sent(ask.Messages[i])
		if r.answer.Code == wire.ServiceNotAvailable {
			s.routes.expire(topic) // the client's retry may go to another broker
		}
		r.free()
	}
	answer.Status = answer.Entries[0].Status
	for _, e := range answer.Entries {
		if e.Status.Code != answer.Status.Code {
			answer.Status = status(v2.Code_MULTIPLE_RESULTS, "MULTIPLE_RESULTS")
		}
	}
	return answer, nil
}

// check refuses what a message may not be.
func check(m *v2.Message, now core.Now, t *topology.Topic, limits *topology.Settings) *v2.Status {
	sys := m.GetSystemProperties()
	switch {
	case len(m.Body) == 0:
		return status(v2.Code_MESSAGE_BODY_EMPTY, "message body cannot be empty")
	case sys.GetMessageId() == "" || !wire.PropSafe([]byte(sys.MessageId)):
		return status(v2.Code_ILLEGAL_MESSAGE_ID, "message id cannot be empty or contain control characters")
	case !wire.PropSafe([]byte(sys.GetTraceContext())):
		return status(v2.Code_BAD_REQUEST, "trace context cannot contain control characters")
	case len(m.Body) > limits.MessageBytes:
		return status(v2.Code_MESSAGE_BODY_TOO_LARGE, fmt.Sprintf("message body cannot exceed the max %d", limits.MessageBytes))
	case sys.Tag != nil && (strings.TrimSpace(*sys.Tag) == "" || strings.Contains(*sys.Tag, "|") || !printable(*sys.Tag)):
		return status(v2.Code_ILLEGAL_MESSAGE_TAG, "tag cannot be blank or contain '|' or control characters")
	case sys.MessageGroup != nil && (strings.TrimSpace(*sys.MessageGroup) == "" || !printable(*sys.MessageGroup)):
		return status(v2.Code_ILLEGAL_MESSAGE_GROUP, "message group cannot be blank or contain control characters")
	case sys.GetLiteTopic() != "" && topology.WrongLiteName(*sys.LiteTopic) != "":
		return status(v2.Code_ILLEGAL_LITE_TOPIC, topology.WrongLiteName(*sys.LiteTopic))
	case sys.GetLiteTopic() == "" && sys.MessageType == v2.MessageType_LITE:
		return status(v2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "a message of type LITE requires a lite topic")
	case sys.GetPriority() < 0:
		return status(v2.Code_BAD_REQUEST, "priority must not be negative")
	case len(sys.GetMessageGroup()) >= groupBytesMax:
		return status(v2.Code_ILLEGAL_MESSAGE_GROUP, fmt.Sprintf("message group exceed the max size %d", groupBytesMax))
	}
	for _, k := range sys.Keys {
		if strings.TrimSpace(k) == "" || !printable(k) {
			return status(v2.Code_ILLEGAL_MESSAGE_KEY, "key cannot be blank or contain control characters")
		}
	}
	if st := checkProperties(m.UserProperties); st != nil {
		return st
	}
	if st := checkTime(m, now, limits.TimerMaxMs); st != nil {
		return st
	}
	for _, takes := range typesOf(t) {
		if takes == sys.MessageType {
			return nil
		}
	}
	return status(v2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, fmt.Sprintf("TopicMessageType validate failed, the expected "+
		"type is %s, but actual type is %s", typesOf(t)[0], sys.MessageType))
}

func checkProperties(all map[string]string) *v2.Status {
	if len(all) > propertiesMax {
		return status(v2.Code_MESSAGE_PROPERTIES_TOO_LARGE, fmt.Sprintf("too many user properties, max is %d", propertiesMax))
	}
	size := 0
	for k, v := range all {
		size += len(k) + len(v)
		switch {
		case ofSystem[k]:
			return status(v2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, "property is used by system: "+k)
		case strings.TrimSpace(k) == "" || !wire.PropSafe([]byte(k)) || !wire.PropSafe([]byte(v)):
			return status(v2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, "property names cannot be blank, and names and values cannot contain control characters")
		}
	}
	if size > propertyBytesMax {
		return status(v2.Code_MESSAGE_PROPERTIES_TOO_LARGE, fmt.Sprintf("the total size of user property is too large, "+
			"max is %d", propertyBytesMax))
	}
	return nil
}

// checkTime refuses what a transaction or a delayed message lacks or may not have.
func checkTime(m *v2.Message, now core.Now, mostMs int64) *v2.Status {
	sys := m.SystemProperties
	if sys.MessageType == v2.MessageType_TRANSACTION && sys.OrphanedTransactionRecoveryDuration != nil &&
		sys.OrphanedTransactionRecoveryDuration.AsDuration().Seconds() < recoverySecondMin {
		return status(v2.Code_BAD_REQUEST, "transaction recovery time must be longer than 1 second")
	}
	if sys.DeliveryTimestamp != nil && !sys.DeliveryTimestamp.IsValid() {
		return status(v2.Code_ILLEGAL_DELIVERY_TIME, "invalid delivery timestamp")
	}
	if sys.DeliveryTimestamp != nil && sys.DeliveryTimestamp.AsTime().UnixMilli()-int64(now.Wall) > mostMs {
		return status(v2.Code_ILLEGAL_DELIVERY_TIME, fmt.Sprintf("the max delay time of message is too large, max is %d", mostMs))
	}
	return nil
}

func printable(s string) bool {
	return utf8.ValidString(s) && strings.IndexFunc(s, unicode.IsControl) < 0
}

// message writes a message into a request, for one queue.
func (r *request) message(m *v2.Message, topic string, at place) {
	sys, flags := m.SystemProperties, 0
	if sys.MessageType == v2.MessageType_TRANSACTION {
		flags = wire.SysPrepared
	}
	r.w.Str("a", topic)
	r.w.Str("b", topic)
	r.w.Str("c", "")
	r.w.Int("d", 0)
	r.w.Int("e", int64(at.queue))
	r.w.Int("f", int64(flags))
	r.w.Int("g", sys.GetBornTimestamp().AsTime().UnixMilli())
	r.w.Int("h", 0)
	r.w.Bytes("i", properties(make([]byte, 0, 256), m, topic))
	r.w.Int("j", 0)
	r.w.Str("n", at.broker)
	r.w.Body()
	r.w.B = append(r.w.B, m.Body...)
}

// properties appends a message's, as brokers keep them.
func properties(p []byte, m *v2.Message, topic string) []byte {
	sys := m.SystemProperties
	p = wire.AppendProp(p, wire.PropUniqueKey, sys.MessageId)
	if sys.Tag != nil {
		p = wire.AppendProp(p, wire.PropTags, *sys.Tag)
	}
	if len(sys.Keys) > 0 {
		p = wire.AppendProp(p, wire.PropKeys, strings.Join(sys.Keys, " "))
	}
	if sys.MessageType == v2.MessageType_TRANSACTION {
		p = wire.AppendProp(p, wire.PropTranMsg, "true")
		p = wire.AppendProp(p, wire.PropProducerGroup, topic)
		if d := sys.OrphanedTransactionRecoveryDuration; d != nil {
			p = wire.AppendProp(p, wire.PropCheckImmunity, itoa(int64(d.AsDuration().Seconds())))
		}
	}
	if sys.DeliveryTimestamp != nil {
		p = wire.AppendProp(p, wire.PropDeliverMs, itoa(sys.DeliveryTimestamp.AsTime().UnixMilli()))
	}
	if sys.MessageGroup != nil {
		p = wire.AppendProp(p, wire.PropShardingKey, *sys.MessageGroup)
	}
	if sys.GetTraceContext() != "" {
		p = wire.AppendProp(p, propTrace, *sys.TraceContext)
	}
	if sys.BornHost != "" && wire.PropSafe([]byte(sys.BornHost)) {
		p = wire.AppendProp(p, propBornHost, sys.BornHost)
	}
	if sys.Priority != nil {
		p = wire.AppendProp(p, propPriority, strconv.Itoa(int(*sys.Priority)))
	}
	if sys.GetLiteTopic() != "" {
		p = wire.AppendProp(p, propLite, *sys.LiteTopic)
	}
	for k, v := range m.UserProperties {
		p = wire.AppendProp(p, k, v)
	}
	return p
}

// sent returns what became of a message.
func (r *request) sent(m *v2.Message) *v2.SendResultEntry {
	e := &v2.SendResultEntry{Status: outcome(r)}
	if e.Status.Code != v2.Code_OK {
		return e
	}
	e.MessageId, e.Offset = m.SystemProperties.MessageId, r.answer.Int("queueOffset", 0)
	e.RecallHandle, e.TransactionId = r.answer.Str("recallHandle"), e.MessageId
	if m.SystemProperties.MessageType == v2.MessageType_TRANSACTION {
		e.TransactionId = r.answer.Str("msgId") // it names the place of the message that waits
	}
	return e
}

// RecallMessage calls a delayed message back.
func (s *Server) RecallMessage(ctx context.Context, ask *v2.RecallMessageRequest) (*v2.RecallMessageResponse, error) {
	c, refused := s.caller(ctx)
	if refused != nil {
		return &v2.RecallMessageResponse{Status: refused}, nil
	}
	session := c.remote()
	r := session.request(wire.RecallMessage)
	r.w.Str("topic", s.topicName(ask.Topic))
	r.w.Str("recallHandle", ask.RecallHandle)
	if err := session.ask(ctx, r); err != nil {
		return &v2.RecallMessageResponse{Status: failed(err)}, nil
	}
	defer r.free()
	return &v2.RecallMessageResponse{Status: outcome(r), MessageId: r.answer.Str("msgId")}, nil
}
