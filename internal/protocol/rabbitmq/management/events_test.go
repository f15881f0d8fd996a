package management

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/front/fronttest"
	amqp "trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

// eventStage is a stage with a consumer of all events.
type eventStage struct {
	*stage
	audit  *audit.Log
	events <-chan amqp091.Delivery
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newEventStage(t *testing.T) *eventStage {
	b, log := fronttest.New(fronttest.RealTime()), &audit.Log{}
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost, Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	must(t, g.Await(t.Context()))
	s := &eventStage{stage: stageOn(t, b, amqp.Options{Gate: g, Audit: log, Events: model.EventOptions{Enabled: true}}), audit: log}
	ch := s.dial()
	_, err = ch.QueueDeclare("events", true, false, false, false, nil)
	must(t, err)
	s.events, err = ch.Consume("events", "", true, false, false, false, nil)
	must(t, err)
	must(t, ch.QueueBind("events", "#", topology.EventExchange, false, nil))
	s.expect("binding.created source_name=amq.rabbitmq.event destination_name=events destination_kind=queue routing_key=# by=guest")
	return s
}

// expect checks the next events. Each is a routing key followed by HEADER=VALUE pairs, where "by" is the acting user.
func (s *eventStage) expect(events ...string) (last amqp091.Delivery) {
	s.t.Helper()
	for _, want := range events {
		select {
		case last = <-s.events:
		case <-time.After(30 * time.Second):
			s.t.Fatalf("no event %s", want)
		}
		fields := strings.Fields(strings.Replace(want, " by=", " user_who_performed_action=", 1))
		if last.RoutingKey != fields[0] || last.Exchange != topology.EventExchange || strings.Contains(fmt.Sprint(last.Headers), "hunter2") {
			s.t.Fatalf("got %s %v, want %s without a password", last.RoutingKey, last.Headers, want)
		}
		for _, field := range fields[1:] {
			if name, value, _ := strings.Cut(field, "="); fmt.Sprint(last.Headers[name]) != value {
				s.t.Errorf("%s: header %s is %v, want %s", last.RoutingKey, name, last.Headers[name], value)
			}
		}
	}
	return last
}

func TestEventExchangeReportsWhatClientsDo(t *testing.T) {
	s := newEventStage(t)
	conn, err := amqp091.DialConfig("amqp://guest:guest@"+s.at+"/", amqp091.Config{Properties: amqp091.Table{"connection_name": "app"}})
	must(t, err)
	ch, err := conn.Channel()
	must(t, err)
	opened := s.expect("user.authentication.success name=guest auth_mechanism=PLAIN peer_host={127,0,0,1} protocol={0,9,1} ssl=false",
		"connection.created user=guest vhost=/ user_provided_name=app by=guest")
	if ms, _ := opened.Headers["timestamp_in_ms"].(int64); ms == 0 || ms/1000 != opened.Timestamp.Unix() || opened.DeliveryMode != 2 {
		t.Errorf("the event is not persistent or has no timestamp: %+v", opened)
	}
	s.expect(fmt.Sprint("channel.created number=1 connection=", opened.Headers["pid"]))

	for range 2 { // the repetition changes nothing
		_, err = ch.QueueDeclare("q", true, false, false, false, amqp091.Table{"x-max-length": int32(5)})
		must(t, err)
		must(t, ch.ExchangeDeclare("x", "topic", true, true, false, false, nil))
		must(t, ch.QueueBind("q", "k", "x", false, nil))
	}
	created := s.expect("queue.created name=q vhost=/ durable=true exclusive=false type=rabbit_classic_queue by=guest")
	if got := fmt.Sprint(created.Headers["arguments"]); !strings.Contains(got, `{<<"x-max-length">>,signedint,5}`) {
		t.Errorf("got the arguments %s", got)
	}
	s.expect("exchange.created name=x type=topic auto_delete=true by=guest", "binding.created source_name=x destination_name=q")
	_, err = ch.QueueDelete("q", false, false, false)
	must(t, err)
	s.expect("queue.deleted name=q by=guest", "binding.deleted source_name=x routing_key=k", "exchange.deleted name=x")

	_, err = ch.QueueDeclare("auto", true, true, false, false, nil)
	must(t, err)
	_, err = ch.Consume("auto", "tag", false, false, false, false, nil)
	must(t, err)
	must(t, ch.Cancel("tag", false))
	s.expect("queue.created", "consumer.created queue=auto consumer_tag=tag ack_required=true", "consumer.deleted consumer_tag=tag",
		"queue.deleted name=auto by=rmq-internal")

	_, err = ch.QueueDeclare("own", false, false, true, false, nil)
	must(t, err)
	must(t, conn.Close())
	s.expect("queue.created exclusive=true", "channel.closed by=guest", "queue.deleted name=own by=rmq-internal",
		fmt.Sprint("connection.closed pid=", opened.Headers["pid"]))

	s.audit.Add(audit.Record{Operation: audit.Login, User: "eve", Address: "[::1]:9", Outcome: audit.Denied})
	s.expect("user.authentication.failure name=eve peer_host={0,0,0,0,0,0,0,1} peer_port=9")
}

func TestEventExchangeReportsChangesThroughTheAPI(t *testing.T) {
	s := newEventStage(t)
	policy := object{"pattern": "a", "definition": object{"max-length": 1}}
	for _, c := range []struct {
		request string
		body    any
		events  string
	}{
		{"PUT vhosts/v", object{"description": "d"}, "vhost.created name=v description=d by=guest; permission.created user=guest vhost=v"},
		{"PUT vhosts/v", object{"description": "e"}, "vhost.updated name=v description=e"},
		{"PUT users/u", object{"password": "hunter2", "tags": "management"}, "user.created name=u by=guest; user.tags.set tags=[management]"},
		{"PUT users/u", object{"password": "hunter2b", "tags": "management"}, "user.password.changed name=u"},
		{"PUT user-limits/u/max-channels", object{"value": 3}, "user.limits.set username=u max-channels=3"},
		{"PUT permissions/v/u", object{"configure": "a", "write": "b", "read": "c"}, "permission.created user=u vhost=v configure=a write=b read=c"},
		{"PUT topic-permissions/v/u", object{"exchange": "x", "write": "b", "read": "c"}, "topic.permission.created user=u exchange=x read=c"},
		{"DELETE topic-permissions/v/u", nil, "topic.permission.deleted user=u vhost=v"},
		{"DELETE users/u", nil, "permission.deleted user=u vhost=v; user.deleted name=u by=guest"},
		{"PUT policies/v/p", policy, "policy.set name=p vhost=v pattern=a apply-to=all definition=map[max-length:1] by=guest"},
		{"DELETE policies/v/p", nil, "policy.cleared name=p vhost=v"},
		{"PUT operator-policies/v/p", policy, "parameter.set component=operator_policy; policy.set name=p"},
		{"DELETE operator-policies/v/p", nil, "parameter.cleared component=operator_policy; operator.policy.cleared name=p"},
		{"PUT global-parameters/g", object{"value": "amqp://u:hunter2@host"}, "parameter.set component=global name=g"},
		{"DELETE global-parameters/g", nil, "parameter.cleared component=global name=g"},
		{"PUT parameters/federation-upstream-set/v/f", object{"value": []any{}}, "parameter.set component=federation-upstream-set vhost=v name=f"},
		{"PUT vhost-limits/v/max-queues", object{"value": 3}, "parameter.set component=vhost-limits; vhost.limits.set vhost=v max-queues=3"},
		{"PUT queues/v/q", object{"durable": true}, "queue.created name=q vhost=v by=guest"},
		{"DELETE vhosts/v", nil, "queue.deleted name=q by=guest; vhost.deleted name=v by=guest; parameter.cleared; vhost.limits.cleared; " +
			"parameter.cleared name=f; permission.deleted user=guest"},
		{"PUT exchanges/%2F/last", object{"type": "topic"}, "exchange.created name=last by=guest"},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		if status, response, _ := s.ask(method, path, c.body); status >= 300 {
			t.Fatalf("%s: status %d, %v", c.request, status, response)
		}
		s.expect(strings.Split(c.events, ";")...)
	}
}

func TestClientsCannotForgeEvents(t *testing.T) {
	s := newEventStage(t)
	ch := s.dial()
	must(t, ch.ExchangeBind(topology.EventExchange, "", "amq.fanout", false, nil))
	closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
	must(t, ch.Publish("amq.fanout", "user.created", false, false, amqp091.Publishing{}))
	must(t, ch.Publish(topology.EventExchange, "user.created", false, false, amqp091.Publishing{}))
	if err := <-closed; err == nil || err.Code != amqp091.AccessRefused {
		t.Errorf("publishing to the event exchange: got %v, want ACCESS_REFUSED", err)
	}
	s.expect("channel.created", "binding.created", "channel.closed")
}

func TestEventExchangeDoesNotExistByDefault(t *testing.T) {
	newStage(t).want(404, "GET", "exchanges/%2F/"+topology.EventExchange, nil)
}

func TestFloodOfFailedLoginsIsDroppedBeforeChanges(t *testing.T) {
	s := newEventStage(t)
	f := s.api.f
	stalled, resume := make(chan struct{}), make(chan struct{})
	host, published := topology.PutHost(strings.Repeat("v", 2000), topology.HostDoc{}), make(chan error, 1)
	s.core.Cluster().Watch(host.Key, func([]core.Document) { // the event follows in the same turn of the loop
		close(stalled)
		<-resume
	})
	front.UpdateOnLoop(f.ClusterFor("guest"), front.Applying(host), func(err error) { published <- err })
	<-stalled
	dropped := func() uint64 { n, _ := f.DroppedEvents(); return n }
	failure := audit.Record{Operation: audit.Login, User: strings.Repeat("u", 256), Reason: strings.Repeat("r", 512)}
	for i := 0; i < 20_000 && dropped() == 0; i++ {
		s.audit.Add(failure)
	}
	close(resume)
	s.must(<-published)
	if dropped() != 1 {
		t.Errorf("%d events were dropped, want the last failed login only", dropped())
	}
}
