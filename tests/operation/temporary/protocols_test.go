//go:build full

package temporary

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/gobwas/ws"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"

	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// checkProtocols uses each listener of a node. It returns an error if one is missing, or if the node has another one.
func checkProtocols(node map[string]string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	const (
		mqttConnect  = "\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01c"
		stompConnect = "CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n\x00"
		// The request PeerProperties with no properties.
		streamHello = "\x00\x00\x00\x0c\x00\x11\x00\x01\x00\x00\x00\x01\x00\x00\x00\x00"
	)
	checks := map[string]func(address string) error{
		"amqp":          checkAMQP,
		"kafka":         func(address string) error { return checkKafka(ctx, address) },
		"nameserver":    func(address string) error { return checkRocketMQ(node["http"], address) },
		"broker":        func(address string) error { return exchange(address, "", "") }, // checkRocketMQ sends to it
		"rocketmq-grpc": func(address string) error { return checkGRPC(ctx, address) },
		"mqtt":          func(address string) error { return exchange(address, mqttConnect, "\x20\x02\x00\x00") },
		"stomp":         func(address string) error { return exchange(address, stompConnect, "CONNECTED") },
		"stream":        func(address string) error { return exchange(address, streamHello, "\x80\x11\x00\x01") },
		"web-mqtt":      func(address string) error { return checkWebSocket(ctx, address, "mqtt") },
		"web-stomp":     func(address string) error { return checkWebSocket(ctx, address, "v12.stomp") },
		"http":          checkReady,
	}
	if len(node) != len(checks) {
		return fmt.Errorf("got the listeners %v, want %d", node, len(checks))
	}
	var failures []error
	for name, check := range checks {
		if err := check(node[name]); err != nil {
			failures = append(failures, fmt.Errorf("%s at %q: %w", name, node[name], err))
		}
	}
	return errors.Join(failures...)
}

func checkAMQP(address string) error {
	conn, err := amqp.Dial("amqp://guest:guest@" + address)
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	// The declaration fails if the test has reached another broker's queue.
	if q, err := ch.QueueDeclare("orders", true, false, false, false, nil); err != nil || q.Messages != 0 {
		return fmt.Errorf("the new queue has %d messages, error %v", q.Messages, err)
	}
	return ch.Publish("", "orders", false, false, amqp.Publishing{Body: []byte("first")})
}

// checkKafka writes the first record of a topic, through the address that the node advertises.
func checkKafka(ctx context.Context, address string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.AllowAutoTopicCreation())
	if err != nil {
		return err
	}
	defer client.Close()
	record, err := client.ProduceSync(ctx, &kgo.Record{Topic: "clicks"}).First()
	if err == nil && record.Offset != 0 {
		return fmt.Errorf("the first record has offset %d", record.Offset)
	}
	return err
}

func checkRocketMQ(api, nameServer string) error {
	if _, err := nodes.Trine("--http", api, "topic", "create", "--protocol", "rocketmq", "payments"); err != nil {
		return err
	}
	producer := rocketclient.NewProducer(rocketclient.Config{NameServers: []string{nameServer}, Topic: "payments", Group: "shop"})
	defer producer.Close()
	_, err := producer.Send(context.Background(), []byte("first"))
	return err
}

func checkGRPC(ctx context.Context, address string) error {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.Connect()
	for state := conn.GetState(); state != connectivity.Ready; state = conn.GetState() {
		if state == connectivity.TransientFailure || !conn.WaitForStateChange(ctx, state) {
			return fmt.Errorf("the connection is in state %v", state)
		}
	}
	return nil
}

func checkWebSocket(ctx context.Context, address, protocol string) error {
	conn, _, _, err := ws.Dialer{Protocols: []string{protocol}}.Dial(ctx, "ws://"+address+"/ws")
	if err != nil {
		return err
	}
	return conn.Close()
}

func checkReady(address string) error {
	response, err := http.Get("http://" + address + "/readyz")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	return nil
}

// exchange sends a request, and reads until the response contains want.
func exchange(address, request, want string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.WriteString(conn, request); err != nil {
		return err
	}
	var response []byte
	for r := bufio.NewReader(conn); !strings.Contains(string(response), want); {
		b, err := r.ReadByte()
		if err != nil {
			return fmt.Errorf("after %q: %w", response, err)
		}
		response = append(response, b)
	}
	return nil
}
