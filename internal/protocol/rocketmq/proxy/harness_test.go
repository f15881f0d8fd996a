package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// served is a server over the seam in memory.
type served struct {
	*Server
	t      *testing.T
	broker *fronttest.Broker
}

func serve(t *testing.T, o Options) *served {
	t.Helper()
	return serveOn(t, fronttest.New(fronttest.RealTime()), o)
}

func serveOn(t *testing.T, b *fronttest.Broker, o Options) *served {
	t.Helper()
	return serveBroker(t, b, o, rocketmq.Options{Gate: o.Gate})
}

func serveBroker(t *testing.T, b *fronttest.Broker, o Options, broker rocketmq.Options) *served {
	t.Helper()
	nodes := b.Cluster().Nodes()
	for i := range nodes {
		nodes[i].Addresses = map[string]string{topology.AddressName: fmt.Sprintf("127.0.0.%d:10911", i+1)}
	}
	b.SetNodes(nodes)
	f := rocketmq.New(b, broker)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if o.Clock == nil {
		o.Clock = b.Now
	}
	if o.Budget == nil {
		o.Budget = socket.NewBudget(64 << 20)
	}
	o.pollLeast = pollFor
	s, err := Serve(f.Gateway, l, o)
	if err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	var ticking sync.WaitGroup
	ticking.Go(func() {
		for tick := time.NewTicker(20 * time.Millisecond); ; {
			select {
			case <-stop:
				tick.Stop()
				return
			case <-tick.C:
				f.Tick(b.Now())
			}
		}
	})
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		if err := s.Shutdown(ctx); err != nil && !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
		close(stop)
		ticking.Wait()
		f.Close()
		b.Close()
	})
	return &served{s, t, b}
}

// calls is a client of the protocol's, with a context that names it.
type calls struct {
	v2.MessagingServiceClient
	*served
	ctx context.Context
	id  string
}

func (s *served) dial(id string) *calls { return s.dialAt(s.Addr().String(), id) }

func (s *served) dialAt(address, id string) *calls {
	s.t.Helper()
	cc, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { cc.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	s.t.Cleanup(cancel)
	return &calls{v2.NewMessagingServiceClient(cc), s, metadata.AppendToOutgoingContext(ctx, keyClient, id,
		keyLanguage, "GO"), id}
}

// remoting sends a request of the other protocol, as a client of its own.
func (s *served) remoting(code int, fields func(w *wire.Writer), body []byte) wire.Command {
	s.t.Helper()
	who := identity{id: "remoting"}
	if s.o.Gate != nil {
		who.user, who.from = "guest", netip.MustParseAddr("127.0.0.1")
	}
	c, refused := s.client(who, socket.Info{Local: s.Addr(), Remote: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}, "JAVA")
	if refused != nil {
		s.t.Fatal(refused)
	}
	session := c.remote()
	r := session.request(code)
	fields(&r.w)
	r.w.Body()
	r.w.B = append(r.w.B, body...)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := session.ask(ctx, r); err != nil {
		s.t.Fatal(err)
	}
	return r.answer
}

func (s *served) makeTopic(name, kind string, queues int) {
	s.t.Helper()
	s.makeTopicAt(topology.HomeGroup(1), name, kind, queues)
}

func (s *served) makeTopicAt(broker, name, kind string, queues int) {
	s.t.Helper()
	a := s.remoting(wire.CreateTopic, func(w *wire.Writer) {
		w.Str("bname", broker)
		w.Str("topic", name)
		w.Int("readQueueNums", int64(queues))
		w.Int("writeQueueNums", int64(queues))
		w.Int("perm", wire.PermRead|wire.PermWrite)
		w.Str("topicFilterType", "SINGLE_TAG")
		w.Str("attributes", "+message.type="+kind)
	}, nil)
	if a.Code != wire.Success {
		s.t.Fatalf("topic %s: %d %s", name, a.Code, a.Remark)
	}
}

// is fails the test where a status is another one.
func (s *served) is(what string, st *v2.Status, err error, want v2.Code) {
	s.t.Helper()
	if err != nil || st.GetCode() != want {
		s.t.Fatalf("%s: %v %v, not %v", what, st, err, want)
	}
}

func message(topic, id, body string) *v2.Message {
	return &v2.Message{Topic: &v2.Resource{Name: topic}, Body: []byte(body),
		SystemProperties: &v2.SystemProperties{MessageId: id, MessageType: v2.MessageType_NORMAL}}
}

// send sends messages that must be taken.
func (c *calls) send(ms ...*v2.Message) []*v2.SendResultEntry {
	c.t.Helper()
	a, err := c.SendMessage(c.ctx, &v2.SendMessageRequest{Messages: ms})
	c.is("send", a.GetStatus(), err, v2.Code_OK)
	return a.Entries
}

// pollFor is how long tests wait for a message where there may be none.
const pollFor = 300 * time.Millisecond

// receive takes what there is for a group within pollFor.
func (c *calls) receive(group, topic string, change func(ask *v2.ReceiveMessageRequest)) (*v2.Status, []*v2.Message) {
	c.t.Helper()
	ask := &v2.ReceiveMessageRequest{Group: &v2.Resource{Name: group}, BatchSize: 32,
		MessageQueue: &v2.MessageQueue{Topic: &v2.Resource{Name: topic}, Id: -1,
			Broker: &v2.Broker{Name: topology.HomeGroup(1)}},
		InvisibleDuration: durationpb.New(invisibleLeast), LongPollingTimeout: durationpb.New(pollFor)}
	if change != nil {
		change(ask)
	}
	stream, err := c.ReceiveMessage(c.ctx, ask)
	if err != nil {
		c.t.Fatal(err)
	}
	var st *v2.Status
	var ms []*v2.Message
	for {
		a, err := stream.Recv()
		if err != nil {
			return st, ms
		}
		switch what := a.Content.(type) {
		case *v2.ReceiveMessageResponse_Status:
			st = what.Status
		case *v2.ReceiveMessageResponse_Message:
			ms = append(ms, what.Message)
		}
	}
}

func (c *calls) ack(group string, ms ...*v2.Message) *v2.AckMessageResponse {
	c.t.Helper()
	ask := &v2.AckMessageRequest{Group: &v2.Resource{Name: group}, Topic: ms[0].Topic}
	for _, m := range ms {
		ask.Entries = append(ask.Entries, &v2.AckMessageEntry{MessageId: m.SystemProperties.MessageId,
			ReceiptHandle: m.SystemProperties.GetReceiptHandle()})
	}
	a, err := c.AckMessage(c.ctx, ask)
	if err != nil {
		c.t.Fatal(err)
	}
	return a
}

// clientFrom is where the tests' clients come from.
func (s *served) clientFrom() netip.Addr { return s.Addr().(*net.TCPAddr).AddrPort().Addr().Unmap() }

// orderly has a consumer group take messages in order.
func (s *served) orderly(group string) {
	s.t.Helper()
	if a := s.remoting(wire.UpdateGroup, func(*wire.Writer) {}, []byte(`{"groupName":"`+group+
		`","consumeMessageOrderly":true}`)); a.Code != wire.Success {
		s.t.Fatalf("group %s: %d %s", group, a.Code, a.Remark)
	}
}
