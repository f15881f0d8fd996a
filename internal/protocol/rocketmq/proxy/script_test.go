package proxy

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc"
	grpccodes "google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
)

// actor is a client in a script. Requests are written in protobuf's text format.
type actor struct {
	*calls
	s            *script
	topic, group string
	commands     grpc.BidiStreamingClient[v2.TelemetryCommand, v2.TelemetryCommand]
}

// note records an answer.
func (s *script) note(what string, answer proto.Message, err error) {
	line := "gRPC " + grpcstatus.Code(err).String()
	if err == nil {
		line = text(answer)
	}
	s.lines = append(s.lines, what+" | "+line)
}

// parse fills in TOPIC, GROUP and ENDPOINTS.
func parse[Q any](a *actor, request string) *Q {
	q := new(Q)
	request = strings.NewReplacer("TOPIC", fmt.Sprintf("topic{name:%q}", a.topic), "GROUP", fmt.Sprintf("group{name:%q}", a.group),
		"ENDPOINTS", `endpoints{scheme:IPv4 addresses{host:"127.0.0.1" port:8081}}`).Replace(request)
	if err := prototext.Unmarshal([]byte(request), any(q).(proto.Message)); err != nil {
		a.t.Fatalf("%.200s: %v", request, err)
	}
	return q
}

func call[Q any, A proto.Message](a *actor, what string, do func(context.Context, *Q, ...grpc.CallOption) (A, error), request string) A {
	answer, err := do(a.ctx, parse[Q](a, request))
	a.s.note(a.id+": "+what, answer, err)
	return answer
}

// actor connects a client and, unless kind is empty, sends its settings.
func (s *script) actor(id, kind, topic, group string) *actor {
	a := &actor{calls: s.dialAt(s.proxy, id), s: s, topic: topic, group: group}
	if kind == "" {
		return a
	}
	role := `subscription{GROUP subscriptions{TOPIC expression{type:TAG expression:"*"}}}`
	if kind == "PRODUCER" {
		role = fmt.Sprintf("publishing{topics{name:%q}}", topic)
	}
	var err error
	if a.commands, err = a.Telemetry(a.ctx); err == nil {
		err = a.commands.Send(parse[v2.TelemetryCommand](a, "settings{client_type:"+kind+" request_timeout{seconds:3} "+role+"}"))
	}
	if err != nil {
		s.t.Fatal(err)
	}
	a.told("settings")
	return a
}

func (a *actor) told(what string) *v2.TelemetryCommand {
	cmd, err := a.commands.Recv()
	a.s.note(a.id+": "+what, cmd, err)
	return cmd
}

// publish sends a message whose id and body are what.
func (a *actor) publish(what, system string, more ...string) *v2.SendResultEntry {
	answer := call(a, "send "+what, a.SendMessage, fmt.Sprintf(`messages{TOPIC body:%[1]q %[3]s system_properties{message_id:%[1]q
		born_host:"host" born_timestamp{seconds:1700000000} body_encoding:IDENTITY %[2]s}}`, what, system, strings.Join(more, " ")))
	return append(answer.GetEntries(), nil)[0]
}

// take receives one message at most, and returns how requests name it. If one is expected, it waits long.
func (a *actor) take(what string, expected bool, change ...string) string {
	patience := a.s.patience
	if expected {
		patience = 30 * time.Second
	}
	ctx, cancel := context.WithTimeout(a.ctx, patience)
	defer cancel()
	ask := parse[v2.ReceiveMessageRequest](a, `GROUP message_queue{TOPIC id:-1} filter_expression{type:TAG expression:"*"} batch_size:1
		invisible_duration{seconds:30}`)
	proto.Merge(ask, parse[v2.ReceiveMessageRequest](a, fmt.Sprintf("long_polling_timeout{seconds:%d} %s", patience*2/3/time.Second,
		strings.Join(change, " "))))
	stream, err := a.ReceiveMessage(ctx, ask)
	line, handle := a.id+": receive "+what+" |", ""
	for err == nil {
		var part *v2.ReceiveMessageResponse
		if part, err = stream.Recv(); err == nil {
			line += " " + text(part)
		}
		if sys := part.GetMessage().GetSystemProperties(); sys != nil {
			if handle = fmt.Sprintf("message_id:%q receipt_handle:%q", sys.MessageId, sys.GetReceiptHandle()); sys.LiteTopic != nil {
				handle += fmt.Sprintf(" lite_topic:%q", *sys.LiteTopic)
			}
		}
	}
	late := grpcstatus.Code(err) == grpccodes.DeadlineExceeded || strings.Contains(line, "ILLEGAL_POLLING_TIME")
	if late && !expected && handle == "" && a.ctx.Err() == nil { // a busy machine misses the short deadline
		return a.take(what, expected, change...)
	}
	if err != io.EOF {
		line += " gRPC " + grpcstatus.Code(err).String()
	}
	a.s.lines = append(a.s.lines, line)
	return handle
}

func (a *actor) acknowledge(what, handle string) {
	call(a, "acknowledge "+what, a.AckMessage, "GROUP TOPIC entries{"+handle+"}")
}

func (s *script) play() {
	for _, kind := range []string{"NORMAL", "FIFO", "DELAY", "TRANSACTION", "PRIORITY", "LITE"} {
		queues := "1"
		if kind == "PRIORITY" {
			queues = "3"
		}
		s.admin(wire.CreateTopic, "", "topic", strings.ToLower(kind), "defaultTopic", "TBW102", "readQueueNums", queues,
			"writeQueueNums", queues, "perm", "6", "topicFilterType", "SINGLE_TAG", "order", "false", "attributes", "+message.type="+kind)
	}
	for _, group := range []string{`"plain"`, `"ordered","consumeMessageOrderly":true`,
		`"shared","attributes":{"+lite.bind.topic":"lite","+lite.sub.client.quota":"5"}`,
		`"exclusive","attributes":{"+lite.bind.topic":"lite","+lite.sub.model":"Exclusive"}`} {
		s.admin(wire.UpdateGroup, `{"groupName":`+group+`}`)
	}
	s.routes()
	s.refusals()
	s.normal()
	s.ordered()
	s.delayed()
	s.transactions()
	s.priorities()
	s.liteTopics()
}

func (s *script) routes() {
	a := s.actor("stranger", "", "", "plain")
	for _, a.topic = range []string{"normal", "fifo", "delay", "transaction", "priority", "lite", "absent", "no name", ""} {
		call(a, "route of '"+a.topic+"'", a.QueryRoute, "TOPIC ENDPOINTS")
	}
	a.topic = "priority"
	for _, a.group = range []string{"plain", "ordered", "shared", "no name", ""} {
		call(a, "assignment of '"+a.group+"'", a.QueryAssignment, "TOPIC GROUP ENDPOINTS")
	}
	call(a, "heartbeat", a.Heartbeat, "client_type:PRODUCER")
	call(a, "offset", a.GetOffset, "")
	nameless := s.actor("", "", "normal", "")
	call(nameless, "route without a client id", nameless.QueryRoute, "TOPIC ENDPOINTS")
}

func (s *script) refusals() {
	p := s.actor("careless", "PRODUCER", "normal", "")
	const normal = "message_type:NORMAL "
	p.publish("", normal)
	p.publish("two tags", normal+`tag:"a|b"`)
	p.publish("a blank tag", normal+`tag:" "`)
	p.publish("a wrong key", normal+`keys:"\001"`)
	p.publish("a system property", normal, `user_properties{key:"TAGS" value:"x"}`)
	p.publish("a large property", normal, `user_properties{key:"a" value:"`+strings.Repeat("x", 17000)+`"}`)
	p.publish("another type", `message_type:FIFO message_group:"g"`)
	p.publish("a long message group", `message_type:FIFO message_group:"`+strings.Repeat("x", 64)+`"`)
	p.publish("a wrong lite topic", `message_type:LITE lite_topic:"a.b"`)
	p.publish("a far time", `message_type:DELAY delivery_timestamp{seconds:9000000000}`)
	call(p, "send nothing", p.SendMessage, "")
	p.topic = "lite"
	p.publish("no lite topic", "message_type:LITE")
	p.topic = "absent"
	p.publish("to no topic", normal)
	c := s.actor("hasty", "SIMPLE_CONSUMER", "normal", "plain")
	c.take("for a second", false, "invisible_duration{seconds:1}")
	c.take("for a day", false, "invisible_duration{seconds:86400}")
	c.take("by a wrong filter", false, `filter_expression{type:SQL expression:"a >"}`)
	c.acknowledge("nonsense", `message_id:"x" receipt_handle:"x"`)
	c.acknowledge("too late", `message_id:"x" receipt_handle:"0 1 2 0 0 broker 0 0 0"`)
	c.topic = "absent"
	c.take("from no topic", false)
	c.topic, c.group = "normal", ""
	c.take("in no group", false)
}

func (s *script) normal() {
	p, c := s.actor("producer", "PRODUCER", "normal", ""), s.actor("simple", "SIMPLE_CONSUMER", "normal", "plain")
	call(p, "heartbeat", p.Heartbeat, "client_type:PRODUCER")
	call(c, "heartbeat", c.Heartbeat, "GROUP client_type:SIMPLE_CONSUMER")
	c.take("nothing", false)
	p.publish("one", `message_type:NORMAL tag:"t" keys:"k" keys:"l" trace_context:"trace"`, `user_properties{key:"a" value:"ü"}`)
	handle := c.take("one", true)
	call(c, "retry in a day", c.ChangeInvisibleDuration, "GROUP TOPIC invisible_duration{seconds:86400} "+handle)
	call(c, "retry", c.ChangeInvisibleDuration, "GROUP TOPIC invisible_duration{nanos:100000000} "+handle)
	handle = c.take("one again", true)
	c.acknowledge("one", handle)
	c.acknowledge("one again", handle)
	p.publish("unwanted", `message_type:NORMAL tag:"other"`)
	p.publish("wanted", `message_type:NORMAL tag:"t"`)
	c.acknowledge("wanted", c.take("by tag", true, `filter_expression{expression:"s || t"}`))
	call(c, "terminate", c.NotifyClientTermination, "GROUP")
	call(p, "terminate", p.NotifyClientTermination, "")
}

func (s *script) ordered() {
	p, c := s.actor("in order", "PRODUCER", "fifo", ""), s.actor("push", "PUSH_CONSUMER", "fifo", "ordered")
	p.publish("first", `message_type:FIFO message_group:"g"`)
	p.publish("second", `message_type:FIFO message_group:"g"`)
	handle := c.take("first", true, "auto_renew:true")
	c.take("while the first is out", false, "auto_renew:true")
	call(c, "give up", c.ForwardMessageToDeadLetterQueue, "GROUP TOPIC delivery_attempt:17 max_delivery_attempts:17 "+handle)
	c.acknowledge("second", c.take("second", true, "auto_renew:true"))
	s.actor("undertaker", "SIMPLE_CONSUMER", "%DLQ%ordered", "plain").take("a dead letter", true)
}

func (s *script) delayed() {
	p, c := s.actor("timer", "PRODUCER", "delay", ""), s.actor("waiter", "SIMPLE_CONSUMER", "delay", "plain")
	in := func(seconds int64) string {
		return fmt.Sprintf("message_type:DELAY delivery_timestamp{seconds:%d}", time.Now().Unix()+seconds)
	}
	sent := p.publish("recalled", in(100))
	call(p, "recall", p.RecallMessage, fmt.Sprintf("TOPIC recall_handle:%q", sent.GetRecallHandle()))
	call(p, "recall nonsense", p.RecallMessage, `TOPIC recall_handle:"x"`)
	p.publish("soon", in(3))
	c.take("soon", true)
}

func (s *script) transactions() {
	p, c := s.actor("banker", "PRODUCER", "transaction", ""), s.actor("auditor", "SIMPLE_CONSUMER", "transaction", "plain")
	for _, end := range []string{"ROLLBACK", "COMMIT"} {
		sent := p.publish(end, "message_type:TRANSACTION")
		call(p, end, p.EndTransaction, fmt.Sprintf("TOPIC message_id:%q transaction_id:%q resolution:%[1]s", end, sent.GetTransactionId()))
	}
	call(p, "commit nothing", p.EndTransaction, `TOPIC message_id:"x" resolution:COMMIT`)
	c.take("what was committed", true)
}

func (s *script) priorities() {
	p, c := s.actor("urgent", "PRODUCER", "priority", ""), s.actor("triage", "SIMPLE_CONSUMER", "priority", "plain")
	for _, n := range []string{"0", "7", "1"} {
		p.publish(n, "message_type:PRIORITY priority:"+n)
	}
	time.Sleep(s.patience / 8) // RocketMQ's queues are built in the background
	for _, n := range []string{"7", "1", "0"} {
		c.take(n, true)
	}
}

func (s *script) liteTopics() {
	const kind = "LITE_PUSH_CONSUMER"
	s.actor("lite in a regular group", kind, "lite", "plain")
	s.actor("regular in a lite group", "PUSH_CONSUMER", "lite", "shared")
	s.actor("bound elsewhere", kind, "normal", "shared")
	p, c := s.actor("sessions", "PRODUCER", "lite", ""), s.actor("lite", kind, "lite", "shared")
	sync := func(a *actor, what, request string) { call(a, what, a.SyncLiteSubscription, "TOPIC GROUP "+request) }
	for _, id := range []string{"b0", "a0", "a1"} {
		p.publish(id, fmt.Sprintf("message_type:LITE lite_topic:%q", id[:1]))
	}
	sync(c, "subscribe to a wrong name", `lite_topic_set:"a b"`)
	many := ""
	for i := range 400 {
		many += fmt.Sprintf(`lite_topic_set:"n%d" `, i)
	}
	sync(c, "subscribe to too many", many)
	call(c, "subscribe in another topic", c.SyncLiteSubscription, `GROUP topic{name:"normal"} lite_topic_set:"a"`)
	sync(c, "subscribe", `lite_topic_set:"a"`)
	handle := c.take("a0", true)
	c.take("while a0 is out", false)
	call(c, "retry", c.ChangeInvisibleDuration, "GROUP TOPIC invisible_duration{nanos:100000000} "+handle)
	handle = c.take("a0 again", true)
	call(c, "suspend", c.ChangeInvisibleDuration, "GROUP TOPIC suspend:true invisible_duration{nanos:100000000} "+handle)
	c.acknowledge("a0", c.take("a0 after the pause", true))
	call(c, "give up", c.ForwardMessageToDeadLetterQueue, "GROUP TOPIC "+c.take("a1", true))
	sync(c, "subscribe at the end", `lite_topic_set:"b" offset_option{policy:MAX}`)
	c.take("nothing", false)
	for _, option := range []string{"tail_n:1", "policy:MIN", "offset:1"} {
		sync(c, "unsubscribe before "+option, `action:PARTIAL_REMOVE lite_topic_set:"a"`)
		sync(c, "subscribe with "+option, `lite_topic_set:"a" offset_option{`+option+`}`)
		c.acknowledge("after "+option, c.take("after "+option, true))
	}
	first, second := s.actor("evicted", kind, "lite", "exclusive"), s.actor("evicting", kind, "lite", "exclusive")
	sync(first, "list", `action:COMPLETE_ADD lite_topic_set:"c"`)
	sync(second, "subscribe", `lite_topic_set:"c"`)
	p.publish("c0", `message_type:LITE lite_topic:"c"`)
	first.take("nothing", false)
	first.told("a command")
	second.take("c0", true)
}
