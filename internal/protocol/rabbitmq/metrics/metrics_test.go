package metrics

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"trine/internal/core"

	"trine/internal/front/socket"
	amqp "trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/service/auth"

	"trine/internal/front/fronttest"
	"trine/internal/front/fronttest/boards"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/counters"
	"trine/internal/service/monitor"
	"trine/internal/util/prom"
)

// stage is a node with a queue of each kind. Each took two messages, and gave one away.
func stage(t *testing.T) *Metrics {
	t.Helper()
	b := fronttest.New(fronttest.RealTime())
	t.Cleanup(b.Close)
	n := counters.New().For("amqp")
	f := amqp.New(b, amqp.Options{Log: slog.New(slog.NewTextHandler(io.Discard, nil)), Traffic: n})
	m := New(f, Options{Release: "1.2.3", Cluster: func() string { return "id" }, Led: monitor.NewLed(b.Log()), Traffic: n,
		Disk: func() (free, least int64) { return 5, 1 }})
	ctx := t.Context()
	d := amqp.OpenLocal(f, auth.Principal{}, "/", socket.Info{})
	defer d.Close()
	for _, kind := range []string{"classic", "quorum", "stream"} {
		_, err := d.Call(ctx, &wire.QueueDeclare{Queue: kind, Durable: true,
			Arguments: wire.Table(nil).PutString("x-queue-type", kind)})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if _, err := d.Publish(ctx, "", kind, wire.Properties{0, 0}, []byte("body")); err != nil {
				t.Fatal(err)
			}
		}
		if kind == "stream" {
			continue
		}
		if _, err := d.Get(ctx, kind, true); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

func page(t *testing.T, s prom.Source, query string) string {
	t.Helper()
	q, err := url.ParseQuery(query)
	if err != nil {
		t.Fatal(err)
	}
	p := &prom.Page{}
	if err := s(context.Background(), q, p); err != nil {
		t.Fatal(err)
	}
	return string(p.Text)
}

// TestRabbitMQBoardsFindAllNames compares the answers with what RabbitMQ's boards ask for.
func TestRabbitMQBoardsFindAllNames(t *testing.T) {
	m := stage(t)
	for board, of := range map[string]struct {
		page  string
		names int
	}{
		"overview": {page(t, m.Sums, ""), 40},
		"rules":    {page(t, m.Sums, ""), 3},
		"raft":     {page(t, m.PerObject, ""), 9},
		"queue":    {page(t, m.Detailed, "family=queue_coarse_metrics&family=queue_consumer_count"), 3},
	} {
		its := boards.Read(t, boards.RabbitMQ, board)
		if len(its) != of.names {
			t.Errorf("%s: the list has %d names, should have %d", board, len(its), of.names)
		}
		for _, bad := range boards.Missing(t, []byte(of.page), its) {
			t.Errorf("%s: %s", board, bad)
		}
	}
}

func TestQueuesAreShownOneByOneAndTogether(t *testing.T) {
	m := stage(t)
	sums, each := page(t, m.Sums, ""), page(t, m.PerObject, "")
	for _, want := range []string{"rabbitmq_queue_messages_ready 4\n", "rabbitmq_queues 3\n",
		`rabbitmq_global_messages_delivered_get_auto_ack_total{protocol="amqp091",queue_type="rabbit_quorum_queue"} 1` + "\n",
		`rabbitmq_global_messages_received_confirm_total{protocol="amqp091"} 6` + "\n",
		`rabbitmq_message_size_bytes_bucket{protocol="amqp091",le="100"} 6` + "\n"} {
		if !strings.Contains(sums, want) {
			t.Errorf("the sums lack %s", want)
		}
	}
	for _, want := range []string{`rabbitmq_queue_messages_ready{vhost="/",queue="classic"} 1`,
		`rabbitmq_queue_messages_ready{vhost="/",queue="stream"} 2`, `rabbitmq_endpoint="per-object"`} {
		if !strings.Contains(each, want) {
			t.Errorf("the objects lack %s", want)
		}
	}
}

// TestDetailedMetricsAreThoseAskedFor asks as users of RabbitMQ do, for what is not there too.
func TestDetailedMetricsAreThoseAskedFor(t *testing.T) {
	m := stage(t)
	const ready = "rabbitmq_detailed_queue_messages_ready{"
	for query, lines := range map[string]int{"": 0, "family=none": 0, "family=queue_coarse_metrics": 3,
		"family=queue_coarse_metrics&queue=^q": 1, "family=queue_coarse_metrics&vhost=none": 0,
		"family=queue_coarse_metrics&vhost=none&vhost=/": 3} {
		got := page(t, m.Detailed, strings.ReplaceAll(query, "^", "%5E"))
		if n := strings.Count(got, ready); n != lines || !strings.Contains(got, "rabbitmq_identity_info{") {
			t.Errorf("%q gives %d queues, should be %d:\n%s", query, n, lines, got)
		}
	}
	if err := m.Detailed(t.Context(), url.Values{"queue": {"["}}, &prom.Page{}); core.KindOf(err) != core.Invalid {
		t.Errorf("a bad expression is answered with %v", err)
	}
	if got := page(t, m.Detailed, "family=vhost_status&family=exchange_bindings"); !strings.Contains(got,
		`rabbitmq_cluster_exchange_bindings{vhost="/",exchange="amq.topic",type="topic"} 0`) ||
		!strings.Contains(got, `rabbitmq_cluster_vhost_status{vhost="/"} 1`) {
		t.Errorf("what the cluster has is missing:\n%s", got)
	}
}

func TestStreamConsumersAndGetsAreCounted(t *testing.T) {
	m := stage(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := socket.Serve(l, socket.Options{Name: "amqp", Open: m.f.Open, Log: slog.New(slog.DiscardHandler)})
	defer server.Shutdown(t.Context())
	conn, err := amqp091.Dial("amqp://guest:guest@" + l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	_, _, getErr := ch.Get("classic", true)
	qosErr := ch.Qos(1, 0, false)
	_, err = ch.Consume("stream", "", false, false, false, false, nil)
	if err := errors.Join(getErr, qosErr, err); err != nil {
		t.Fatal(err)
	}
	sums := page(t, m.Sums, "")
	for _, want := range []string{"rabbitmq_queue_consumers 1", "rabbitmq_channel_get_total 1"} {
		if !strings.Contains(sums, "\n"+want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
}
