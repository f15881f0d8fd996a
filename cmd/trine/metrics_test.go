package main

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// page asks for metrics without a login.
func page(t *testing.T, at, path string) (status int, text string) {
	t.Helper()
	a, err := http.Get("http://" + at + path)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	b, err := io.ReadAll(a.Body)
	if err != nil {
		t.Fatal(err)
	}
	return a.StatusCode, string(b)
}

// TestMetricsAreTheSameForAllProtocols: each protocol's clients send two messages, and a group of Kafka's has read one.
func TestMetricsAreTheSameForAllProtocols(t *testing.T) {
	const host = "127.0.93.1"
	p := startOn(t, host, "--metrics", host+":15692", "--metrics-kafka", host+":9308", "--metrics-rocketmq", host+":5557")
	ctx, cancel := context.WithTimeout(t.Context(), scriptMax)
	defer cancel()
	sent := &confirmed{}
	p.publish(t, ctx, "a", bytes.Repeat([]byte("x"), 1000), sent)
	p.send(t, ctx, "b", bytes.Repeat([]byte("x"), 1000), sent)
	c, err := kgo.NewClient(kgo.SeedBrokers(p.at["kafka"]), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	r := &kgo.Record{Topic: "crowd", Value: []byte("x")}
	if err := c.ProduceSync(ctx, r, &kgo.Record{Topic: "crowd", Value: []byte("y")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	read := kadm.Offsets{}
	read.AddOffset("crowd", r.Partition, 1, -1)
	if _, err := kadm.NewClient(c).CommitOffsets(ctx, "readers", read); err != nil {
		t.Fatal(err)
	}
	throw(t, p.at["amqp"], []byte("GET / HTTP/1.1\r\n\r\n")) // is refused
	for _, want := range []struct{ at, path, line string }{
		{":15692", "/metrics", `trine_messages_in_total{protocol="amqp"} 2`},
		{":15692", "/metrics", `trine_messages_in_total{protocol="kafka"} 2`},
		{":15692", "/metrics", `trine_messages_in_total{protocol="rocketmq"} 2`},
		{":15692", "/metrics", `trine_bytes_in_total{protocol="amqp"} 2000`},
		{":15692", "/metrics", `trine_waiting_messages{protocol="amqp"} 2`},
		{":15692", "/metrics", `trine_waiting_messages{protocol="kafka"} 1`},
		{":15692", "/metrics", `trine_connections{protocol="amqp"} 0`},
		{":15692", "/metrics", `trine_connections_opened_total{protocol="amqp"} 2`},
		{":15692", "/metrics", `trine_refusals_total{protocol="amqp"} 1`},
		{":15692", "/metrics", `trine_streams_by_state{protocol="amqp",state="ok"} 1`},
		{":15692", "/metrics/streams", `trine_stream_waiting_messages{protocol="amqp",vhost="/",name="crowd"} 2`},
		{":15692", "/metrics/streams", `trine_stream_messages_in_total{protocol="rocketmq",name="crowd"} 2`},
		{":15692", "/metrics/streams?protocol=kafka&name=%5Ecr", `trine_group_lag_messages{protocol="kafka",group="readers",name="crowd"} 1`},
		{":9308", "/metrics", `kafka_consumergroup_lag_sum{consumergroup="readers",topic="crowd"} 1`},
		{":5557", "/metrics", `rocketmq_producer_offset{cluster="DefaultCluster",broker="broker-5",topic="crowd"} 2`},
		{":15672", "/metrics", `trine_node_serving 1`},
		{":15692", "/metrics", `# TYPE trine_control_steps_total counter`},
	} {
		for {
			status, text := page(t, host+want.at, want.path)
			if strings.Contains(text, "\n"+want.line+"\n") {
				break
			}
			if ctx.Err() != nil || status != http.StatusOK {
				name, _, _ := strings.Cut(want.line, "{")
				t.Fatalf("%s%s, %d, lacks %s: it has %q", want.at, want.path, status, want.line, regexp.MustCompile("(?m)^"+name+".*$").FindAllString(text, -1))
			}
			time.Sleep(200 * time.Millisecond) // figures are of the last seconds
		}
	}
	for _, no := range []struct {
		at, path string
		status   int
	}{{":15672", "/metrics/streams", 401}, {":15672", "/metrics/kafka", 401}, {":15692", "/api/overview", 404}, {":15692", "/metrics/none", 404},
		{":15692", "/metrics/streams?name=%5B", 400}} {
		if status, text := page(t, host+no.at, no.path); status != no.status {
			t.Errorf("%s%s is answered with %d, not %d: %.200s", no.at, no.path, status, no.status, text)
		}
	}
}
