package proxy

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

func awaitCondition(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(pollMax - time.Second); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}

func TestDeliveryIsRenewedOnlyWhileItsConsumerHasIt(t *testing.T) {
	for _, test := range []struct {
		name                                              string
		streamEnds, acknowledged, old, closes, callsAgain bool
		pollsAgain                                        string // the topic of the next poll on the first connection
		timedOut, pollsAfterClose                         bool
		want                                              string
	}{
		{name: "telemetry ends", streamEnds: true, want: "dropped"},
		{name: "calls continue without telemetry", streamEnds: true, callsAgain: true, want: "renewed"},
		{name: "killed without telemetry", closes: true, want: "dropped"},
		{name: "reconnects just after the delivery", closes: true, callsAgain: true, want: "left to expire"},
		{name: "reconnects long after the delivery", old: true, closes: true, callsAgain: true, want: "renewed"},
		{name: "reconnects after its next poll", pollsAgain: "topic", closes: true, callsAgain: true, want: "renewed"},
		{name: "polls another topic", pollsAgain: "other", closes: true, callsAgain: true, want: "left to expire"},
		{name: "polls after a timeout", timedOut: true, pollsAgain: "topic", closes: true, callsAgain: true, want: "left to expire"},
		{name: "polls after reconnecting", closes: true, pollsAfterClose: true, want: "left to expire"},
		{name: "acknowledged elsewhere", acknowledged: true, want: "dropped"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := serve(t, Options{})
			s.makeTopic("topic", "NORMAL", 1)
			s.makeTopic("other", "NORMAL", 1)
			conn, err := grpc.NewClient(s.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			c, other := s.dial("client"), s.dial("other")
			c.MessagingServiceClient = v2.NewMessagingServiceClient(conn)
			receive := func(by *calls) (got []*v2.Message) {
				by.send(message("topic", "id", "body"))
				awaitCondition(t, "the message", func() bool {
					got = by.pushed("group", "topic")
					return len(got) > 0
				})
				return got
			}
			got := receive(c)
			first, _ := parseReceipt(got[0].SystemProperties.GetReceiptHandle())
			s.mu.Lock()
			who := s.clients[identity{"client", "", s.clientFrom()}]
			s.mu.Unlock()
			who.mu.Lock()
			used := who.lastConn
			who.mu.Unlock()

			if test.streamEnds {
				who.disconnected(&telemetry{})
			}
			if test.acknowledged {
				other.ack("group", got...)
				receive(other) // the ledger has then applied the acknowledgment
			}
			if test.old {
				used.calledAt.Add(int64(2 * transitMax))
			}
			if test.timedOut {
				who.kept.mu.Lock()
				for _, sent := range who.kept.unconfirmed {
					sent.confirmBy = sent.at
				}
				who.kept.mu.Unlock()
			}
			if test.pollsAgain != "" {
				c.pushed("group", test.pollsAgain)
			}
			if test.closes {
				conn.Close()
				awaitCondition(t, "the end of the connection", func() bool { return used.closedAt.Load() != 0 })
			}
			if test.pollsAfterClose {
				s.dial("client").pushed("group", "topic")
			}
			if test.callsAgain {
				s.dial("client").send(message("topic", "id", "body"))
			}

			awaitCondition(t, "the next millisecond", func() bool { return s.now() > first.PopMs })
			now := s.o.Clock()
			now.Mono += 2 * goneLeast
			now.Wall = core.Stamp(first.PopMs + first.Invisible - 1)
			who.look(now)
			outcome := "renewed"
			if newest, kept := who.kept.get("group", "topic", &first); !kept {
				outcome = "dropped"
			} else if newest == first {
				outcome = "left to expire"
			}
			if outcome != test.want {
				t.Errorf("the delivery was %s, want %s", outcome, test.want)
			}
		})
	}
}

func TestCanceledCallStopsPolling(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "NORMAL", 1)
	polling := func() int64 {
		response := s.remoting(wire.PollingInfo, func(w *wire.Writer) {
			w.Str("consumerGroup", "group")
			w.Str("topic", "topic")
		}, nil)
		return response.Int("pollingNum", -1)
	}
	c := s.dial("client")
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	_, err := c.ReceiveMessage(ctx, &v2.ReceiveMessageRequest{Group: &v2.Resource{Name: "group"}, AutoRenew: true,
		MessageQueue:       &v2.MessageQueue{Topic: &v2.Resource{Name: "topic"}, Broker: &v2.Broker{Name: topology.HomeGroup(1)}},
		LongPollingTimeout: durationpb.New(pollMax)})
	if err != nil {
		t.Fatal(err)
	}
	awaitCondition(t, "the poll", func() bool { return polling() == 1 })
	cancel()
	awaitCondition(t, "the end of the poll", func() bool { return polling() == 0 })
}
