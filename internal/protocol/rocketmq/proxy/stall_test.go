package proxy

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/util/memory"
)

func TestStalledConsumerLosesItsMemoryWhenOthersWaitForIt(t *testing.T) {
	const size = 512 << 10
	c := serve(t, Options{stallTimeout: time.Millisecond}).dial("client")
	c.makeTopic("topic", "NORMAL", 1)
	c.send(message("topic", "id", strings.Repeat("x", size)))
	conn, err := grpc.NewClient(c.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(streamWindow))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, err = v2.NewMessagingServiceClient(conn).ReceiveMessage(c.ctx, &v2.ReceiveMessageRequest{
		Group: &v2.Resource{Name: "group"}, BatchSize: 1, AutoRenew: true,
		MessageQueue: &v2.MessageQueue{Topic: &v2.Resource{Name: "topic"}, Id: -1, Broker: &v2.Broker{Name: topology.HomeGroup(1)}}})
	if err != nil {
		t.Fatal(err)
	}
	account := c.o.Budget.Account()
	waitUntil(t, "the call holds the message", func() bool { return account.Used(memory.Responses) >= size })
	waitUntil(t, "its memory is released", func() bool {
		account.ReportStarved()
		return account.Used(memory.Responses) == 0
	})
	waitUntil(t, "the report has expired", func() bool { return !account.ResponsesAwaited() })
	if got := len(c.await("group", "topic")[0].Body); got != size {
		t.Errorf("the redelivered body has %d bytes, want %d", got, size)
	}
}
