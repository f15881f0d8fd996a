package amqp10

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	goamqp "github.com/Azure/go-amqp"

	"trine/internal/protocol/rabbitmq/model"
)

func TestGoClient(t *testing.T) {
	s := newServer(t, model.Options{})
	ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
	defer cancel()
	conn, err := goamqp.Dial(ctx, "amqp://"+s.addr, &goamqp.ConnOptions{SASLType: goamqp.SASLTypeAnonymous(), MaxFrameSize: 4096})
	must(t, err)
	defer func() { must(t, conn.Close()) }()
	session, err := conn.NewSession(ctx, nil)
	must(t, err)
	receive := func(t *testing.T, r *goamqp.Receiver, want string) *goamqp.Message {
		t.Helper()
		m, err := r.Receive(ctx, nil)
		must(t, err)
		if string(m.GetData()) != want {
			t.Fatalf("received %.40q, want %.40q", m.GetData(), want)
		}
		return m
	}

	for _, kind := range []string{"classic", "quorum", "stream"} {
		t.Run("messages pass through a "+kind+" queue in order", func(t *testing.T) {
			s.declare(kind, kind)
			r, err := session.NewReceiver(ctx, "/queues/"+kind, &goamqp.ReceiverOptions{Credit: 50})
			must(t, err)
			sender, err := session.NewSender(ctx, "/queues/"+kind, nil)
			must(t, err)
			bodies := []string{"", strings.Repeat("large ", 100_000)}
			for i := range 500 { // more than the link's credit and the session's window
				bodies = append(bodies, fmt.Sprint(i))
			}
			for i, body := range bodies {
				must(t, sender.Send(ctx, goamqp.NewMessage([]byte(body)), &goamqp.SendOptions{Settled: i%8 != 0}))
			}
			for _, body := range bodies {
				must(t, r.AcceptMessage(ctx, receive(t, r, body)))
			}
			must(t, errors.Join(r.Close(ctx), sender.Close(ctx)))
			if n := s.connect().ready(kind); kind != "stream" && n != 0 {
				t.Errorf("%d messages are left", n)
			}
		})
	}
	t.Run("a missing queue refuses only the link", func(t *testing.T) {
		_, err := session.NewReceiver(ctx, "/queues/missing", nil)
		if e := (*goamqp.Error)(nil); !errors.As(err, &e) || e.Condition != goamqp.ErrCondNotFound {
			t.Errorf("error %v, want amqp:not-found", err)
		}
	})
	for _, capability := range []string{temporaryQueue, volatileQueue} {
		t.Run("replies reach a "+capability, func(t *testing.T) {
			r, err := session.NewReceiver(ctx, "", &goamqp.ReceiverOptions{DynamicAddress: true,
				SourceCapabilities: []string{capability}, SourceExpiryPolicy: goamqp.ExpiryPolicyLinkDetach,
				RequestedSenderSettleMode: goamqp.SenderSettleModeSettled.Ptr()})
			must(t, err)
			relay, err := session.NewSender(ctx, "", nil)
			must(t, err)
			reply := goamqp.NewMessage([]byte("reply"))
			reply.Properties = &goamqp.MessageProperties{To: new(r.Address())}
			must(t, relay.Send(ctx, reply, nil))
			receive(t, r, "reply")
			must(t, r.Close(ctx))
			receipt, err := relay.SendWithReceipt(ctx, reply, nil)
			must(t, err)
			state, err := receipt.Wait(ctx)
			if _, released := state.(*goamqp.StateReleased); !released {
				t.Errorf("outcome after the queue's link was closed: %v, %v; want released", state, err)
			}
		})
	}
	t.Run("a selector that is not applied is refused", func(t *testing.T) {
		s.declare("selected-queue", "classic")
		s.declare("selected-stream", "stream")
		for _, c := range []struct {
			queue   string
			filter  goamqp.LinkFilter
			refused bool
		}{
			{"selected-queue", goamqp.NewSelectorFilter("region = 'eu'"), true},
			{"selected-stream", goamqp.NewSelectorFilter("region = 'eu'"), true},
			{"selected-queue", goamqp.NewLinkFilter("sql-filter", 0x120, "n = 1"), true},
			{"selected-stream", goamqp.NewLinkFilter("sql-filter", 0x120, "n ="), true},
			{"selected-queue", goamqp.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first"), false},
		} {
			_, err := session.NewReceiver(ctx, "/queues/"+c.queue, &goamqp.ReceiverOptions{Filters: []goamqp.LinkFilter{c.filter}})
			if refused := err != nil && strings.Contains(err.Error(), "amqp:not-implemented"); refused != c.refused {
				t.Errorf("%s: got the error %v, want a refusal: %v", c.queue, err, c.refused)
			}
		}
	})
	t.Run("a stream is read from an offset with a filter", func(t *testing.T) {
		s.declare("log", "stream")
		sender, err := session.NewSender(ctx, "/queues/log", nil)
		must(t, err)
		for i := range 6 {
			m := goamqp.NewMessage(fmt.Append(nil, i))
			m.ApplicationProperties = map[string]any{"n": i}
			must(t, sender.Send(ctx, m, nil))
		}
		r, err := session.NewReceiver(ctx, "/queues/log", &goamqp.ReceiverOptions{Filters: []goamqp.LinkFilter{
			goamqp.NewLinkFilter("rabbitmq:stream-offset-spec", 0, uint64(2)),
			goamqp.NewLinkFilter("sql-filter", 0x120, "n % 2 = 1"),
		}})
		must(t, err)
		receive(t, r, "3")
	})
}
