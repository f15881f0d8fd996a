package management

import (
	"context"
	"fmt"
	"math"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

func TestStreamQueuesShowTheirMessagesAndConsumers(t *testing.T) {
	s := newStage(t)
	ch := s.dial()
	_, err := ch.QueueDeclare("log", true, false, false, false, amqp091.Table{"x-queue-type": "stream"})
	s.must(err)
	s.must(ch.Confirm(false))
	for range 3 {
		c, err := ch.PublishWithDeferredConfirm("", "log", false, false, amqp091.Publishing{Body: []byte("line")})
		s.must(err)
		c.Wait()
	}
	s.must(ch.Qos(5, 0, false))
	_, err = ch.Consume("log", "reader", false, false, false, false, nil)
	s.must(err)
	for _, path := range []string{"queues/%2F/log", "queues"} {
		o, ok := s.get(path).(object)
		if !ok {
			o = s.get(path).([]any)[0].(object)
		}
		got := fmt.Sprint(o["messages"], o["messages_ready"], o["messages_unacknowledged"], o["consumers"])
		if got != "3 3 0 1" {
			t.Errorf("%s: messages, ready, unacknowledged and consumers are %s, should be 3 3 0 1", path, got)
		}
	}
	if n := dotted(s.get("overview").(object), "queue_totals.messages"); fmt.Sprint(n) != "3" {
		t.Errorf("all queues have %v messages, should have 3", n)
	}
	if code, _, _ := s.ask("PUT", "vhosts/other", object{}); code != 201 {
		t.Fatalf("making a virtual host: status %d", code)
	}
	for host, want := range map[string]string{"%2F": "3 3", "other": "0 0"} {
		o := s.get("vhosts/" + host).(object)
		if got := fmt.Sprint(o["messages"], o["messages_ready"]); got != want {
			t.Errorf("virtual host %s has %s messages, should have %s", host, got, want)
		}
	}
}

// operator is the user who is there as installed, or another one.
func operator(name string) monitor.User {
	r := httptest.NewRequest("GET", "/", nil)
	r.RemoteAddr, r.Host = "127.0.0.1:9", "localhost"
	return monitor.User{Principal: auth.Principal{User: name}, From: auth.InfoOf(r)}
}

func TestMessagesMoveToAnotherQueue(t *testing.T) {
	s := newStage(t)
	ch := s.dial()
	for _, name := range []string{"dead", "orders"} {
		_, err := ch.QueueDeclare(name, true, false, false, false, nil)
		s.must(err)
	}
	const n = 40
	for i := range n {
		s.publishTo("dead", fmt.Sprint(i), object{"content_type": "text/plain", "headers": object{"n": i, "x-trine-key": "k"}})
	}
	moved, left, err := s.move("dead", "orders")
	if moved != n || left != 0 || err != nil {
		t.Fatalf("%d moved, %d left, %v; should be %d and 0", moved, left, err, n)
	}
	for i := range n {
		m, there, err := ch.Get("orders", true)
		if !there || err != nil || string(m.Body) != fmt.Sprint(i) || m.ContentType != "text/plain" ||
			fmt.Sprint(m.Headers["n"]) != fmt.Sprint(i) || m.Headers["x-trine-key"] != "k" {
			t.Fatalf("message %d is %q with %v: %v %v", i, m.Body, m.Headers, there, err)
		}
	}
}

func TestWhatTheOtherQueueRefusesStays(t *testing.T) {
	s := newStage(t)
	ch := s.dial()
	_, err := ch.QueueDeclare("from", true, false, false, false, nil)
	s.must(err)
	_, err = ch.QueueDeclare("small", true, false, false, false, amqp091.Table{"x-max-length": 3, "x-overflow": "reject-publish"})
	s.must(err)
	ctx, by := t.Context(), operator("guest")
	for range 5 {
		s.publishTo("from", "m", object{})
	}
	moved, left, err := s.move("from", "small")
	if moved != 3 || left != 2 || core.KindOf(err) != core.Full || strings.Contains(err.Error(), "replicas") {
		t.Errorf("%d moved, %d left, %v", moved, left, err)
	}
	if n, err := applied(s.api.PlanPurge(ctx, by, "/", "from")); n.Purged != 2 || err != nil {
		t.Errorf("%d purged, %v, should be 2", n, err)
	}
	if _, _, err := s.move("small", "none"); core.KindOf(err) != core.NotExist {
		t.Errorf("moved to a queue that is not there: %v", err)
	}
}

func TestMoveDisplacesNoMessageFromALimitedQueue(t *testing.T) {
	for _, limit := range []amqp091.Table{{"x-max-length": 10}, {"x-max-length-bytes": 21}, {"x-max-length": 10, "x-queue-type": "quorum"}} {
		s := newStage(t)
		ch := s.dial()
		_, err := ch.QueueDeclare("from", true, false, false, false, nil)
		s.must(err)
		_, err = ch.QueueDeclare("small", true, false, false, false, limit)
		s.must(err)
		ctx, by := t.Context(), operator("guest")
		for _, queue := range append(slices.Repeat([]string{"from"}, 30), "small") {
			s.publishTo(queue, "mm", object{})
		}
		moved, left, err := s.move("from", "small")
		if moved != 9 || left != 21 || core.KindOf(err) != core.Full {
			t.Errorf("%v: moved %d and left %d (%v), want 9, 21 and a refusal", limit, moved, left, err)
		}
		if n, err := applied(s.api.PlanPurge(ctx, by, "/", "from")); n.Purged != 21 || err != nil {
			t.Errorf("%v: the source has %d messages (%v), want 21", limit, n, err)
		}
	}
}

func TestOnlyAnExplicitDeliveryLimitDropsMessages(t *testing.T) {
	for name, c := range map[string]struct {
		arguments amqp091.Table
		policy    bool
		kept      int64
	}{
		"default":          {arguments: amqp091.Table{}, kept: 1},
		"missing exchange": {arguments: amqp091.Table{"x-dead-letter-exchange": "missing"}, kept: 1},
		"argument":         {arguments: amqp091.Table{"x-delivery-limit": 20}},
		"policy":           {arguments: amqp091.Table{}, policy: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			if c.policy {
				s.want(201, "PUT", "policies/%2F/limit", object{"pattern": "", "definition": object{"delivery-limit": 20}})
			}
			ch, ctx, by := s.dial(), t.Context(), operator("guest")
			c.arguments["x-queue-type"] = "quorum"
			_, err := ch.QueueDeclare("jobs", true, false, false, false, c.arguments)
			s.must(err)
			s.publishTo("jobs", "poison", object{})
			for i := range 21 {
				m, found, err := ch.Get("jobs", false)
				if !found || err != nil {
					t.Fatalf("delivery %d is missing: %v", i, err)
				}
				s.must(m.Reject(true))
			}
			if _, found, err := ch.Get("jobs", false); found || err != nil {
				t.Fatalf("the message was delivered beyond the limit (%v)", err)
			}
			requeued, err := applied(s.api.PlanRequeue(ctx, by, "/", "jobs"))
			for deadline := time.Now().Add(30 * time.Second); requeued.Requeued < c.kept && err == nil && time.Now().Before(deadline); {
				requeued, err = applied(s.api.PlanRequeue(ctx, by, "/", "jobs")) // the attempt to dead-letter it comes first
			}
			if _, found, _ := ch.Get("jobs", true); requeued.Requeued != c.kept || found != (c.kept > 0) || err != nil {
				t.Errorf("requeued %d messages (%v), want %d; delivered again: %v", requeued, err, c.kept, found)
			}
		})
	}
}

var _ monitor.Queues = (*Server)(nil)

func applied[R any](op *operation.Op[R], err error) (result R, _ error) {
	if err != nil {
		return result, err
	}
	err = op.Apply(context.Background())
	return op.Result, err
}

func (s *stage) move(from, to string) (moved, left int64, err error) {
	result, err := applied(s.api.PlanMove(s.t.Context(), operator("guest"), "/", from, to, monitor.MoveLimit{Time: time.Minute, Messages: math.MaxInt64}))
	return result.Moved, result.Left, err
}

func (s *stage) publishTo(queue, body string, properties object) {
	s.t.Helper()
	s.want(200, "POST", "exchanges/%2F/amq.default/publish",
		object{"routing_key": queue, "payload": body, "payload_encoding": "string", "properties": properties})
}
