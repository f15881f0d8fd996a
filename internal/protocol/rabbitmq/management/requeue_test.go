package management

import (
	"testing"
	"time"

	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/metrics"
)

func TestGetWithRequeueIsNotAFailedDelivery(t *testing.T) {
	s := newStage(t)
	s.want(201, "PUT", "queues/%2F/q", object{"durable": true, "arguments": object{"x-queue-type": "quorum",
		"x-delivery-limit": 1, "x-delayed-retry-type": "all", "x-delayed-retry-min": 3_600_000}})
	s.want(200, "POST", "exchanges/%2F/amq.default/publish",
		object{"routing_key": "q", "payload": "m", "payload_encoding": "string", "properties": object{}})
	for i, mode := range []string{"ack_requeue_true", "reject_requeue_true", "ack_requeue_true", "reject_requeue_true"} {
		_, v, body := s.ask("POST", "queues/%2F/q/get", object{"count": 2, "ackmode": mode, "encoding": "auto"})
		if got, _ := v.([]any); len(got) != 1 || got[0].(object)["redelivered"] != (i > 0) {
			t.Fatalf("request %d returned %s", i, body)
		}
	}
	s.want(201, "PUT", "queues/%2F/full", object{"durable": true, "arguments": object{"x-max-length": 0, "x-overflow": "reject-publish"}})
	front := s.api.f
	for range 2 {
		conn := amqp091.OpenLocal(front, operator("guest").Principal, "/", operator("guest").From)
		moved, err := conn.Move(t.Context(), "q", "full", 1, time.Now().Add(time.Minute))
		if conn.Close(); moved != 0 || err == nil {
			t.Fatalf("moved %d messages to a full queue: %v", moved, err)
		}
		conn = amqp091.OpenLocal(front, operator("guest").Principal, "/", operator("guest").From)
		if m, err := conn.Get(t.Context(), "q", false); m == nil {
			t.Fatalf("the failed move has hidden the message: %v", err)
		}
		conn.Close() // with the message unacknowledged
		s.await("guest", "queues/%2F/q?columns=messages_ready", `{"messages_ready":1}`)
	}
	d, _, err := s.dial().Get("q", false)
	s.must(err)
	if len(d.Headers) > 0 {
		t.Errorf("the message has the headers %v", d.Headers)
	}
	s.must(d.Reject(true))
	s.await("guest", "queues/%2F/q?columns=messages_delayed", `{"messages_delayed":1}`)
	s.wantMetrics(metrics.Options{}, `queue_messages_delayed{vhost="/",queue="q"} 1`)
}
