package proxy

import (
	"log/slog"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/core"
	batches "trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
)

// shareTopic creates a Kafka topic and shares it with RocketMQ.
func (s *served) shareTopic(name string) core.StreamID {
	s.t.Helper()
	st, err := front.Await(s.t.Context(), func(done func(*core.Stream, error)) {
		s.broker.Streams().Define(core.Definition{Name: "kafka/" + name + "/0", Policy: core.Single(core.FlushLazy)}, done)
	})
	if err != nil {
		s.t.Fatal(err)
	}
	told := make(chan error, 1)
	sharing.Open(s.broker, slog.Default()).Share("kafka", name, []sharing.Wish{{With: "rocketmq"}}, func(err error) { told <- err })
	if err := <-told; err != nil {
		s.t.Fatal(err)
	}
	s.broker.Idle()
	return st.ID
}

func TestLargeKafkaRecordArrivesWithItsReservedHeaders(t *testing.T) {
	s := serve(t, Options{})
	id := s.shareTopic("orders")
	c := s.dial("client")
	atShared := func(ask *v2.ReceiveMessageRequest) { ask.MessageQueue.Broker.Name = topology.SharedGroup }
	c.receive("group", "orders", atShared) // where a new group begins
	const size = 17 << 20
	var b batches.Builder
	b.Reset(0, 0, 1)
	b.Add(&core.Record{Value: make([]byte, size), Headers: []core.Header{{Key: "MSG_TYPE", Value: []byte("created")}}})
	s.broker.Log().Append([]core.Append{{Stream: id, Ack: core.AckCommit, Batch: b.Finish()}})
	s.broker.Idle()
	stream, err := c.ReceiveMessage(c.ctx, &v2.ReceiveMessageRequest{Group: &v2.Resource{Name: "group"}, BatchSize: 1,
		MessageQueue: &v2.MessageQueue{Topic: &v2.Resource{Name: "orders"}, Id: -1,
			Broker: &v2.Broker{Name: topology.SharedGroup}}, InvisibleDuration: durationpb.New(time.Minute)})
	if err != nil {
		t.Fatal(err)
	}
	if first, err := stream.Recv(); first.GetStatus().GetCode() != v2.Code_OK {
		t.Fatalf("got %v, %v", first, err)
	}
	second, err := stream.Recv()
	if m := second.GetMessage(); len(m.GetBody()) != size || m.UserProperties["x-trine-header-MSG_TYPE"] != "created" {
		t.Errorf("got %d bytes and the properties %v, %v", len(m.GetBody()), m.GetUserProperties(), err)
	}
}

func TestSharedTopicAcceptsMessageGroups(t *testing.T) {
	s := serve(t, Options{})
	s.shareTopic("orders")
	m, group := message("orders", "id", "body"), "customer-1"
	m.SystemProperties.MessageType, m.SystemProperties.MessageGroup = v2.MessageType_FIFO, &group
	if sent := s.dial("client").send(m); len(sent) != 1 || sent[0].Status.Code != v2.Code_OK {
		t.Errorf("got %v", sent)
	}
}
