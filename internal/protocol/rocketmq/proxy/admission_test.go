package proxy

import (
	"bytes"
	"compress/gzip"
	"context"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	grpccodes "google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/auth"
)

func (s *served) connect() *grpc.ClientConn {
	cc, err := grpc.NewClient(s.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { cc.Close() })
	return cc
}

func serveWithLogin(t *testing.T) *served {
	b := fronttest.New(fronttest.RealTime())
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost, Anonymous: []netip.Prefix{}})
	if err != nil {
		t.Fatal(err)
	}
	s := serveOn(t, b, Options{Gate: g})
	if err := g.Await(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

// awaitUsed waits until the memory in use satisfies ok.
func awaitUsed(t *testing.T, budget *socket.Budget, what string, ok func(used int64) bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(budget.Account().Total()); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%s: %d bytes of the budget are used", what, budget.Account().Total())
		}
	}
}

func TestEveryMethodRefusesAnUnauthenticatedCallBeforeItsRequest(t *testing.T) {
	s := serveWithLogin(t)
	ctx := s.dial("client").ctx
	for _, d := range s.service().Streams {
		stream, err := s.connect().NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true},
			"/"+v2.MessagingService_ServiceDesc.ServiceName+"/"+d.StreamName)
		if err != nil {
			t.Fatal(err)
		}
		response := describe(d).response.New().Interface()
		err = stream.RecvMsg(response) // no request was sent
		s.is(d.StreamName, response.(interface{ GetStatus() *v2.Status }).GetStatus(), err, v2.Code_UNAUTHORIZED)
	}
}

func TestUnauthenticatedConnectionGetsALimitedNumberOfStreams(t *testing.T) {
	c := serveWithLogin(t).dial("client")
	large := &v2.SendMessageRequest{Messages: []*v2.Message{message("topic", "id", strings.Repeat("x", 4<<20))}}
	sent, err := c.SendMessage(c.ctx, large)
	c.is("large request", sent.GetStatus(), err, v2.Code_UNAUTHORIZED)
	for range refusedCallsMax - 1 {
		a, err := c.Heartbeat(c.ctx, &v2.HeartbeatRequest{})
		c.is("small request", a.GetStatus(), err, v2.Code_UNAUTHORIZED)
	}
	if _, err := c.Heartbeat(c.ctx, &v2.HeartbeatRequest{}); grpcstatus.Code(err) != grpccodes.Unauthenticated {
		t.Errorf("call after %d refusals: %v", refusedCallsMax, err)
	}
}

func TestRequestsThatWouldTakeTooMuchMemoryAreRefused(t *testing.T) {
	budget := socket.NewBudget(64 << 20)
	s := serve(t, Options{Budget: budget})
	s.makeTopic("topic", "NORMAL", 1)
	c := s.dial("client")
	keys, properties := message("topic", "id", "body"), message("topic", "id", "body")
	keys.SystemProperties.Keys = make([]string, elementsMax)
	properties.UserProperties = map[string]string{}
	for i := range int64(elementsMax) {
		properties.UserProperties[itoa(i)] = ""
	}
	for what, one := range map[string]struct {
		method  string
		request proto.Message
	}{
		"messages":   {"SendMessage", &v2.SendMessageRequest{Messages: make([]*v2.Message, elementsMax+1)}},
		"keys":       {"SendMessage", &v2.SendMessageRequest{Messages: []*v2.Message{keys}}},
		"properties": {"SendMessage", &v2.SendMessageRequest{Messages: []*v2.Message{properties}}},
		"receipts":   {"AckMessage", &v2.AckMessageRequest{Entries: make([]*v2.AckMessageEntry, elementsMax+1)}},
		"route":      {"QueryRoute", &v2.QueryRouteRequest{Topic: &v2.Resource{Name: strings.Repeat("x", routeRequestBytesMax)}}},
		"bytes":      {"RecallMessage", &v2.RecallMessageRequest{RecallHandle: strings.Repeat("x", requestBytesMax)}},
	} {
		err := s.connect().Invoke(c.ctx, "/"+v2.MessagingService_ServiceDesc.ServiceName+"/"+one.method, one.request,
			&v2.HeartbeatResponse{})
		if grpcstatus.Code(err) != grpccodes.ResourceExhausted {
			t.Errorf("%s: %v", what, err)
		}
	}
	headers := metadata.AppendToOutgoingContext(c.ctx, "padding", strings.Repeat("x", headerBytesMax))
	if _, err := c.Heartbeat(headers, &v2.HeartbeatRequest{}); err == nil {
		t.Error("oversized headers are accepted")
	}
	batch := make([]*v2.Message, 1000)
	for i := range batch {
		batch[i] = message("topic", itoa(int64(i)), "body")
	}
	c.send(batch...)
	awaitUsed(t, budget, "after the calls", func(used int64) bool { return used == 0 })
}

func TestCompressedBodiesOfOneRequestAreLimitedTogether(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "NORMAL", 1)
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	z.Write(make([]byte, 1<<20))
	z.Close()
	m := message("topic", "id", packed.String())
	m.SystemProperties.BodyEncoding = v2.Encoding_GZIP
	c, request := s.dial("client"), &v2.SendMessageRequest{}
	for range 1000 {
		request.Messages = append(request.Messages, m)
	}
	a, err := c.SendMessage(c.ctx, request)
	s.is("1000 MiB", a.GetStatus(), err, v2.Code_MESSAGE_BODY_TOO_LARGE)
	c.send(m, m)
	awaitUsed(t, s.o.Budget, "after the calls", func(used int64) bool { return used == 0 })
}

func TestLargeRequestsOfOneConnectionWaitForMemoryOrAreToldToRetry(t *testing.T) {
	budget := socket.NewBudget(64 << 20)
	s := serve(t, Options{Budget: budget})
	s.makeTopic("topic", "NORMAL", 1)
	c := s.dial("client")
	c.send(message("topic", "first", "body"))
	s.memory.bufferedMax = 8 * streamWindow
	request := &v2.SendMessageRequest{Messages: []*v2.Message{message("topic", "id", strings.Repeat("x", 2<<20))}}
	var mu sync.Mutex
	var all sync.WaitGroup
	answers := map[v2.Code]int{}
	for range 40 {
		all.Go(func() {
			a, err := c.SendMessage(c.ctx, request)
			mu.Lock()
			defer mu.Unlock()
			if answers[a.GetStatus().GetCode()]++; err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if len(answers) != 2 || answers[v2.Code_OK] < 8 || answers[v2.Code_TOO_MANY_REQUESTS] == 0 {
		t.Errorf("answers: %v", answers)
	}
	awaitUsed(t, budget, "after the calls", func(used int64) bool { return used == 0 })
}

func TestDecodedRequestCountsInTheBudgetUntilItsCallEnds(t *testing.T) {
	budget := socket.NewBudget(64 << 20)
	c := serve(t, Options{Budget: budget}).dial("client")
	c.makeTopic("topic", "NORMAL", 1)
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	const addresses = 2000
	_, err := c.ReceiveMessage(ctx, &v2.ReceiveMessageRequest{Group: &v2.Resource{Name: "group"}, BatchSize: 1, AutoRenew: true,
		MessageQueue: &v2.MessageQueue{Topic: &v2.Resource{Name: "topic"}, Id: -1,
			Broker: &v2.Broker{Name: topology.HomeGroup(1), Endpoints: &v2.Endpoints{Addresses: make([]*v2.Address, addresses)}}}})
	if err != nil {
		t.Fatal(err)
	}
	awaitUsed(t, budget, "during the poll", func(used int64) bool { return used >= addresses*elementBytes })
	cancel()
	awaitUsed(t, budget, "after the poll", func(used int64) bool { return used == 0 })
}
