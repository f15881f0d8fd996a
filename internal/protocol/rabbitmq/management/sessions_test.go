package management

import (
	"context"
	"encoding/json"
	"net/url"
	"strings"
	"testing"
	"time"

	goamqp "github.com/Azure/go-amqp"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/amqp10"
	"trine/internal/protocol/rabbitmq/metrics"
)

func TestAMQP10ConnectionsAreListedAndClosed(t *testing.T) {
	s := newStageWithUsers(t)
	s.addUser("app", ".*")
	s.addUser("other", ".*")
	s.want(201, "PUT", "queues/%2F/jobs", object{"durable": true, "arguments": object{"x-single-active-consumer": true}})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	address := s.listen(socket.Options{Open: func(w socket.Wire) socket.Conn { return amqp10.Open(s.api.f.Broker, w) }})
	conn, err := goamqp.Dial(ctx, "amqp://app:app@"+address, &goamqp.ConnOptions{ContainerID: "worker-1"})
	s.must(err)
	defer conn.Close()
	var receivers []*goamqp.Receiver
	var session *goamqp.Session
	for range 2 { // both links get the same handle, which is their consumer tag
		session, err = conn.NewSession(ctx, nil)
		s.must(err)
		receiver, err := session.NewReceiver(ctx, "/queues/jobs", &goamqp.ReceiverOptions{Name: "in", Credit: 5})
		s.must(err)
		receivers = append(receivers, receiver)
	}
	sender, err := session.NewSender(ctx, "/queues/jobs", &goamqp.SenderOptions{Name: "out"})
	s.must(err)
	s.must(sender.Send(ctx, goamqp.NewMessage([]byte("job")), nil))
	_, err = receivers[0].Receive(ctx, nil)
	s.must(err)

	s.await("app", "connections?columns=protocol,container_id,channels", `[{"channels":2,"container_id":"worker-1","protocol":"AMQP 1-0"}]`)
	s.await("app", "consumers?columns=activity_status", `[{"activity_status":"single_active"},{"activity_status":"waiting"}]`)
	s.await("app", "channels", "[]")
	s.await("app", "stream/connections", "[]")
	s.wantMetrics(metrics.Options{}, `global_publishers{protocol="amqp10"} 1`, `global_consumers{protocol="amqp10"} 2`,
		`global_messages_confirmed_total{protocol="amqp10"} 1`, `global_messages_received_total{protocol="amqp091"} 0`,
		`global_messages_delivered_total{protocol="amqp10",queue_type="rabbit_classic_queue"} 1`,
		`message_size_bytes_sum{protocol="amqp10"} 3`)

	path := "connections/" + url.PathEscape(s.get("connections").([]any)[0].(object)["name"].(string))
	sessions, _ := json.Marshal(s.get(path + "/sessions"))
	for _, want := range []string{`"channel_number":1`, `"outgoing_unsettled_deliveries":1`, `"link_name":"out"`,
		`"target_address":"/queues/jobs"`, `"queue_name":"jobs"`} {
		if !strings.Contains(string(sessions), want) {
			t.Errorf("the sessions do not contain %s: %s", want, sessions)
		}
	}
	s.wantAs("other", 404, "GET", path+"/sessions", nil)
	s.wantAs("other", 404, "DELETE", path, nil)
	s.wantAs("app", 204, "DELETE", path, nil)
	select {
	case <-conn.Done():
	case <-ctx.Done():
	}
	if err := conn.Err(); err == nil || !strings.Contains(err.Error(), "Closed via management plugin") {
		t.Errorf("the connection ended with %v", err)
	}
	s.await("app", "queues/%2F/jobs?columns=messages_ready,consumers", `{"consumers":0,"messages_ready":1}`)
}
