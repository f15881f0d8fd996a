package proxy

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

func TestLargeMessagesAtOnceAllArriveInLittleMemory(t *testing.T) {
	budget := socket.NewBudget(4 << 20)
	s := serve(t, Options{Budget: budget})
	s.makeTopic("topic", "NORMAL", 1)
	body := strings.Repeat("x", 1<<20)
	var all sync.WaitGroup
	for i := range 40 {
		c := s.dial(fmt.Sprint("client", i%4))
		all.Go(func() {
			a, err := c.SendMessage(c.ctx, &v2.SendMessageRequest{Messages: []*v2.Message{message("topic", fmt.Sprint(i), body)}})
			if err != nil || a.Status.Code != v2.Code_OK {
				t.Errorf("message %d: %v %v", i, a.GetStatus(), err)
			}
		})
	}
	all.Wait()
}

func TestWrongMessagesAreRefusedWithTheirReason(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "NORMAL", 1)
	c := s.dial("client")
	for _, one := range []struct {
		want   v2.Code
		change func(m *v2.Message)
	}{
		{v2.Code_TOPIC_NOT_FOUND, func(m *v2.Message) { m.Topic.Name = "other" }},
		{v2.Code_ILLEGAL_TOPIC, func(m *v2.Message) { m.Topic.Name = "a topic" }},
		{v2.Code_ILLEGAL_MESSAGE_ID, func(m *v2.Message) { m.SystemProperties = nil }},
		{v2.Code_ILLEGAL_MESSAGE_ID, func(m *v2.Message) { m.SystemProperties.MessageId = "id\x02DELAY\x019" }},
		{v2.Code_BAD_REQUEST, func(m *v2.Message) { m.SystemProperties.TraceContext = proto.String("x\x02DELAY\x019") }},
		{v2.Code_MESSAGE_BODY_EMPTY, func(m *v2.Message) { m.Body = nil }},
		{v2.Code_MESSAGE_BODY_TOO_LARGE, func(m *v2.Message) { m.Body = make([]byte, 4<<20+1) }},
		{v2.Code_ILLEGAL_MESSAGE_TAG, func(m *v2.Message) { m.SystemProperties.Tag = proto.String("a|b") }},
		{v2.Code_ILLEGAL_MESSAGE_KEY, func(m *v2.Message) { m.SystemProperties.Keys = []string{"\x01"} }},
		{v2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, func(m *v2.Message) { m.UserProperties = map[string]string{"TAGS": "x"} }},
		{v2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, func(m *v2.Message) { m.UserProperties = map[string]string{"a": "\x02TAGS\x01x"} }},
		{v2.Code_MESSAGE_PROPERTIES_TOO_LARGE, func(m *v2.Message) {
			m.UserProperties = map[string]string{"a": strings.Repeat("x", propertyBytesMax)}
		}},
		{v2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, func(m *v2.Message) {
			m.SystemProperties.MessageType = v2.MessageType_FIFO
		}},
		{v2.Code_MESSAGE_CORRUPTED, func(m *v2.Message) { m.SystemProperties.BodyEncoding = v2.Encoding_GZIP }},
	} {
		m := message("topic", "id", "body")
		one.change(m)
		a, err := c.SendMessage(c.ctx, &v2.SendMessageRequest{Messages: []*v2.Message{m}})
		if err != nil || a.Status.Code != one.want {
			t.Errorf("%v is answered with %v %v", one.want, a.GetStatus(), err)
		}
	}
	if _, got := c.receive("group", "topic", nil); len(got) != 0 {
		t.Errorf("%d of them are stored", len(got))
	}
}

func TestCallsAreRefusedThatLackWhatTheyNeed(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "NORMAL", 1)
	c := s.dial("client")
	a, err := c.Heartbeat(c.ctx, &v2.HeartbeatRequest{})
	s.is("a heartbeat before settings", a.GetStatus(), err, v2.Code_UNRECOGNIZED_CLIENT_TYPE)
	nobody := metadata.NewOutgoingContext(context.Background(), metadata.MD{})
	r, err := c.QueryRoute(nobody, &v2.QueryRouteRequest{Topic: &v2.Resource{Name: "topic"}})
	s.is("a client without an id", r.GetStatus(), err, v2.Code_CLIENT_ID_REQUIRED)
	st, _ := c.receive("group", "topic", func(ask *v2.ReceiveMessageRequest) { ask.InvisibleDuration = durationpb.New(1) })
	s.is("too short a time", st, nil, v2.Code_ILLEGAL_INVISIBLE_TIME)
	st, _ = c.receive("group", "topic", func(ask *v2.ReceiveMessageRequest) {
		ask.FilterExpression = &v2.FilterExpression{Type: v2.FilterType_SQL, Expression: "a >"}
	})
	s.is("a wrong filter", st, nil, v2.Code_ILLEGAL_FILTER_EXPRESSION)
	e, err := c.EndTransaction(c.ctx, &v2.EndTransactionRequest{Topic: &v2.Resource{Name: "topic"}, TransactionId: "x"})
	s.is("a wrong transaction", e.GetStatus(), err, v2.Code_INVALID_TRANSACTION_ID)
	k, err := c.AckMessage(c.ctx, &v2.AckMessageRequest{Topic: &v2.Resource{Name: "topic"}, Group: &v2.Resource{Name: "group"},
		Entries: []*v2.AckMessageEntry{{ReceiptHandle: "x"}, {ReceiptHandle: "0 1 2 0 0 broker-1 0 0 0"}}})
	s.is("wrong receipts", k.GetStatus(), err, v2.Code_INVALID_RECEIPT_HANDLE)
}

func TestAUserByGRPCDoesWhatHisRulesSay(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost, Anonymous: []netip.Prefix{}})
	if err != nil {
		t.Fatal(err)
	}
	s := serveOn(t, b, Options{Gate: g})
	if err := g.Await(s.dial("client").ctx); err != nil {
		t.Fatal(err)
	}
	s.makeTopic("topic", "NORMAL", 1)
	s.makeTopic("secret", "NORMAL", 1)
	for i, body := range []string{`{"password":"ann's own"}`, `{"policies":[{"entries":[
		{"resource":"Topic:topic","actions":["Pub","Sub"],"decision":"Allow"},
		{"resource":"Group:group","actions":["Sub"],"decision":"Allow"}]}]}`} {
		code := []int{wire.CreateUser, wire.CreateACL}[i]
		if a := s.remoting(code, func(w *wire.Writer) {
			w.Str("username", "ann")
			w.Str("subject", "User:ann")
		}, []byte(body)); a.Code != wire.Success {
			t.Fatalf("%d: %d %s", code, a.Code, a.Remark)
		}
	}
	signed := func(user, secret string) *calls {
		c := s.dial("client of " + user + secret)
		const at = "20260101T000000Z"
		h := hmac.New(sha1.New, []byte(secret))
		h.Write([]byte(at))
		c.ctx = metadata.AppendToOutgoingContext(c.ctx, keyTime, at, keyAuthorization, fmt.Sprintf(
			"MQv2-HMAC-SHA1 Credential=%s/region, SignedHeaders=x-mq-date-time, Signature=%X", user, h.Sum(nil)))
		return c
	}
	for _, one := range []struct {
		what string
		c    *calls
		to   string
		want v2.Code
	}{{"nobody", s.dial("client"), "topic", v2.Code_UNAUTHORIZED},
		{"a wrong secret", signed("ann", "a guess"), "topic", v2.Code_UNAUTHORIZED},
		{"a user who is not there", signed("bob", ""), "topic", v2.Code_UNAUTHORIZED},
		{"his topic", signed("ann", "ann's own"), "topic", v2.Code_OK},
		{"another topic", signed("ann", "ann's own"), "secret", v2.Code_FORBIDDEN},
		{"an administrator", signed("guest", "guest"), "secret", v2.Code_OK}} {
		a, err := one.c.SendMessage(one.c.ctx, &v2.SendMessageRequest{Messages: []*v2.Message{message(one.to, "id", "body")}})
		s.is(one.what, a.GetStatus(), err, one.want)
	}
	ann := signed("ann", "ann's own")
	if st, got := ann.receive("group", "topic", nil); len(got) != 1 {
		t.Errorf("in his group: %v", st)
	}
	st, _ := ann.receive("other", "topic", nil)
	s.is("in another group", st, nil, v2.Code_FORBIDDEN)
	s.makeTopic("topic", "LITE", 1)
	s.bind()
	ann.subscribe(v2.Code_OK, "a")
	s.makeTopic("secret", "LITE", 1)
	s.remoting(wire.UpdateGroup, func(*wire.Writer) {}, []byte(`{"groupName":"group","attributes":{"+lite.bind.topic":"secret"}}`))
	st, _ = ann.receive("group", "secret", nil)
	s.is("lite topics of another topic", st, nil, v2.Code_FORBIDDEN)
}
