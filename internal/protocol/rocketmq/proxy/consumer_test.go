package proxy

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/groupconfig"
	v2 "trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

func TestPrefixedNamesTakePrecedenceOverPlainNames(t *testing.T) {
	s := serve(t, Options{})
	for _, topic := range []string{"plain", "both", "prod%both"} {
		s.makeTopic(topic, "NORMAL", 1)
	}
	for _, group := range []string{"plain", "both", "prod%both"} {
		s.orderly(group)
	}
	in := func(name string) *v2.Resource { return &v2.Resource{ResourceNamespace: "prod", Name: name} }
	for _, c := range [][4]string{{"plain", "plain", "plain", "plain"}, {"both", "plain", "prod%both", "plain"},
		{"new", "plain", "new", "plain"}, {"new", "both", "prod%new", "prod%both"}, {"plain", "both", "plain", "prod%both"}} {
		if group, topic := s.names(in(c[0]), in(c[1])); group != c[2] || topic != c[3] {
			t.Errorf("group %s and topic %s resolve to %s and %s, want %s and %s", c[0], c[1], group, topic, c[2], c[3])
		}
	}
	c := s.dial("client")
	for name, stored := range map[string]string{"plain": "plain", "both": "prod%both"} {
		m := message(name, "id", name)
		m.Topic = in(name)
		c.send(m)
		if ms := c.await("reader", stored); string(ms[0].Body) != name {
			t.Errorf("topic %s has %v", stored, ms)
		}
	}
}

func TestRetryPolicyIsSentInTheFormThatEachSDKReads(t *testing.T) {
	list := groupconfig.RetryPolicy{Type: "CUSTOMIZED", Customized: &groupconfig.CustomizedRetry{Next: []int64{20, 30}}}
	growing := groupconfig.RetryPolicy{Type: "EXPONENTIAL", Exponential: &groupconfig.ExponentialRetry{InitialMs: 10, MaxMs: 50, Multiplier: 3}}
	for _, c := range []struct {
		sdk    string
		policy groupconfig.RetryPolicy
		want   string
	}{{"JAVA", groupconfig.RetryPolicy{}, "[7ms]"}, {"JAVA", list, "[20ms 30ms]"}, {"JAVA", growing, "10ms to 50ms by 3"},
		{"PYTHON", growing, "[10ms 30ms 50ms]"}, {"NODE_JS", list, "20ms to 30ms by 2"}} {
		p := backoff(&groupconfig.Group{RetryPolicy: c.policy}, []int64{7}, languages[c.sdk])
		var delays []time.Duration
		for _, d := range p.GetCustomizedBackoff().GetNext() {
			delays = append(delays, d.AsDuration())
		}
		got := fmt.Sprint(delays)
		if e := p.GetExponentialBackoff(); e != nil {
			got = fmt.Sprint(e.Initial.AsDuration(), " to ", e.Max.AsDuration(), " by ", e.Multiplier)
		}
		if got != c.want {
			t.Errorf("%s gets %s, want %s", c.sdk, got, c.want)
		}
	}
}

func TestPollWithoutTimeoutEndsHalfARequestTimeoutEarly(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	c := &client{settings: &v2.Settings{RequestTimeout: durationpb.New(30 * time.Second)}}
	if wait := c.pollingTime(ctx, &v2.ReceiveMessageRequest{}, pollLeast); wait > 15*time.Second || wait < 10*time.Second {
		t.Errorf("polls for %v, want 15s", wait)
	}
}

// TestEveryCallIsForbiddenToAUserWithoutRules also fails if a call is added to the service but not to this test.
func TestEveryCallIsForbiddenToAUserWithoutRules(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost, Anonymous: []netip.Prefix{}})
	if err != nil {
		t.Fatal(err)
	}
	s := serveOn(t, b, Options{Gate: g})
	c := s.dial("client")
	if err := g.Await(c.ctx); err != nil {
		t.Fatal(err)
	}
	s.makeTopic("topic", "NORMAL", 1)
	s.remoting(wire.CreateUser, func(w *wire.Writer) { w.Str("username", "ann") }, []byte(`{"password":"password"}`))
	h := hmac.New(sha1.New, []byte("password"))
	h.Write([]byte("now"))
	c.ctx = metadata.AppendToOutgoingContext(c.ctx, keyTime, "now", keyAuthorization, fmt.Sprintf("MQv2 Credential=ann, Signature=%X", h.Sum(nil)))
	// EndTransaction is authorized by its message's topic, which package rocket tests. The others are not implemented.
	covered := []string{"EndTransaction", "PullMessage", "UpdateOffset", "GetOffset", "QueryOffset"}
	forbidden := func(call string) func(interface{ GetStatus() *v2.Status }, error) {
		return func(a interface{ GetStatus() *v2.Status }, err error) {
			if covered = append(covered, call); err != nil || a.GetStatus().GetCode() != v2.Code_FORBIDDEN {
				t.Errorf("%s: %v %v", call, a.GetStatus(), err)
			}
		}
	}
	group, handle := &v2.Resource{Name: "group"}, (&receipt{PopMs: s.now(), Invisible: 1 << 30, Broker: "broker-1"}).String()
	for _, topic := range []*v2.Resource{{Name: "topic"}, {Name: "missing"}} {
		forbidden("QueryRoute")(c.QueryRoute(c.ctx, &v2.QueryRouteRequest{Topic: topic}))
		forbidden("QueryAssignment")(c.QueryAssignment(c.ctx, &v2.QueryAssignmentRequest{Topic: topic, Group: group}))
		forbidden("Heartbeat")(c.Heartbeat(c.ctx, &v2.HeartbeatRequest{Group: group}))
		forbidden("SendMessage")(c.SendMessage(c.ctx, &v2.SendMessageRequest{Messages: []*v2.Message{message(topic.Name, "id", "x")}}))
		forbidden("RecallMessage")(c.RecallMessage(c.ctx, &v2.RecallMessageRequest{Topic: topic}))
		st, _ := c.receive("group", topic.Name, nil)
		forbidden("ReceiveMessage")(&v2.HeartbeatResponse{Status: st}, nil)
		forbidden("AckMessage")(c.AckMessage(c.ctx, &v2.AckMessageRequest{Topic: topic, Group: group,
			Entries: []*v2.AckMessageEntry{{ReceiptHandle: handle}}}))
		forbidden("ChangeInvisibleDuration")(c.ChangeInvisibleDuration(c.ctx,
			&v2.ChangeInvisibleDurationRequest{Topic: topic, Group: group, ReceiptHandle: handle}))
		forbidden("ForwardMessageToDeadLetterQueue")(c.ForwardMessageToDeadLetterQueue(c.ctx,
			&v2.ForwardMessageToDeadLetterQueueRequest{Topic: topic, Group: group, ReceiptHandle: handle}))
		forbidden("SyncLiteSubscription")(c.SyncLiteSubscription(c.ctx, &v2.SyncLiteSubscriptionRequest{Topic: topic, Group: group}))
		forbidden("NotifyClientTermination")(c.NotifyClientTermination(c.ctx, &v2.NotifyClientTerminationRequest{Group: group}))
		stream, err := c.Telemetry(c.ctx)
		if err != nil {
			t.Fatal(err)
		}
		_ = stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: &v2.Settings{
			PubSub: &v2.Settings_Publishing{Publishing: &v2.Publishing{Topics: []*v2.Resource{topic}}}}}}) // Recv reports a failure
		forbidden("Telemetry")(stream.Recv())
		_ = stream.CloseSend()
	}
	methods := v2.MessagingService_ServiceDesc
	for _, m := range methods.Methods {
		if !slices.Contains(covered, m.MethodName) {
			t.Errorf("%s is not tested", m.MethodName)
		}
	}
	for _, m := range methods.Streams {
		if !slices.Contains(covered, m.StreamName) {
			t.Errorf("%s is not tested", m.StreamName)
		}
	}
}

func TestLiteMessageBecomesOneDeadLetterDespiteAShortInvisibleTime(t *testing.T) {
	c := serveLite(t)
	lite := func(code int, pollMs int64) int {
		return c.remoting(code, func(w *wire.Writer) {
			w.Str("consumerGroup", "group")
			w.Str("topic", "topic")
			w.Str("clientId", "client")
			w.Int("invisibleTime", 1)
			w.Int("pollTime", pollMs)
		}, nil).Code
	}
	c.subscribe(v2.Code_OK, "a")
	c.sendLite("a", "poison")
	for n := range 2 {
		if code := lite(wire.PopLite, 10_000); code != wire.Success {
			t.Fatalf("delivery %d: code %d", n+1, code)
		}
	}
	if code := lite(wire.PopLite, 600); code != wire.PollingTimeout {
		t.Errorf("third delivery: code %d", code)
	}
	if ms := c.await("other", "%DLQ%group"); len(ms) != 1 {
		t.Errorf("%d dead letters", len(ms))
	}
}
