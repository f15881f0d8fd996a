//go:build full

package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	paho "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/service/monitor"
	"trine/internal/service/operation"
	"trine/tests/support/nodes"
)

func TestMessagesBacklogsAndClientsAreShownAsTheyAre(t *testing.T) {
	c := sharedCluster(t)
	mustRequest(t, c, "POST", "trine/v1/topics", `{"name":"inspect.records","partitions":1,"settings":{"retention.ms":"216000000"}}`)
	mustRequest(t, c, "POST", "trine/v1/topics", `{"name":"inspect.lagging","partitions":1}`)
	mustRequest(t, c, "POST", "trine/v1/shared?name=kafka/inspect.lagging", `{"with":["amqp/inspect.shared"]}`)
	large := make([]byte, 100_000)
	for i := range large {
		large[i] = byte(i % 251)
	}
	headers := []kgo.RecordHeader{{Key: "trace", Value: []byte("a  1")}, {Key: "trace", Value: []byte("b2")}}
	records := []*kgo.Record{{Value: []byte(`{"a":  1.50}`), Headers: headers}, {Value: large}, {Key: []byte("gone")}, {Value: []byte{}}}
	for range 5 {
		records = append(records, &kgo.Record{Topic: "inspect.lagging", Value: []byte("x")})
	}
	nodes.Check(t, searchProducer(t, c, kgo.DefaultProduceTopic("inspect.records")).ProduceSync(t.Context(), records...).FirstErr())
	reader := searchProducer(t, c, kgo.ClientID("inspect-reader"), kgo.ConsumerGroup("inspect.group"), kgo.ConsumeTopics("inspect.lagging"),
		kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	nodes.Check(t, reader.CommitRecords(t.Context(), reader.PollRecords(t.Context(), 2).Records()...))

	ch := channel(t, c)
	nodes.Check(t, ch.Confirm(false))
	fillDeadLetterQueue(t, c, ch, "inspect.dead")
	nodes.Must(ch.QueueDeclare("inspect.stream", true, false, false, false, amqp.Table{"x-queue-type": "stream"}))(t)
	publishConfirmed(t, ch, "inspect.stream", "one", "two")
	holdMQTTMessages(t, c, 30)

	runStories(t, c, "inspection.mjs")
	checkReturned(t, ch, "inspect.dead")
}

func TestOneCommandReturnsDeadLetters(t *testing.T) {
	c := sharedCluster(t)
	ch := channel(t, c)
	nodes.Check(t, ch.Confirm(false))
	fillDeadLetterQueue(t, c, ch, "command.dead")
	out, err := nodes.Trine("queue", "move", "command.dead", "--to-origin", "--http", c.Address(1, "http"))
	for _, want := range []string{"moved 3 messages", "1 message (not a dead letter)", `"command.dead.deleted" does not exist`, `"command.dead.full" is full`} {
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("the command printed %q, want a failure with %q", out, want)
		}
	}
	checkReturned(t, ch, "command.dead")
}

func TestMoveDoesNotRepeatMessagesThatAreDeadLetteredAgain(t *testing.T) {
	c := sharedCluster(t)
	ch := channel(t, c)
	nodes.Check(t, ch.Confirm(false))
	const count = 100 // several batches, so that the first is back before the move ends
	nodes.Must(ch.QueueDeclare("again.dead", true, false, false, false, nil))(t)
	nodes.Must(ch.QueueDeclare("again", true, false, false, false,
		amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "again.dead"}))(t)
	publishConfirmed(t, ch, "again", slices.Repeat([]string{"expires"}, count)...)
	for _, destination := range []string{"--to-origin", "again"} {
		awaitReady(t, ch, "again.dead", count)
		out, err := nodes.Trine("queue", "move", "again.dead", destination, "--http", c.Address(1, "http"))
		if err != nil || !strings.Contains(out, "Moved 100 messages") {
			t.Errorf("the move to %s printed %q (%v), want %d moved messages", destination, out, err, count)
		}
	}
}

func TestReturnInSeveralRequestsDoesNotRepeatMessages(t *testing.T) {
	c := sharedCluster(t)
	ch := channel(t, c)
	nodes.Check(t, ch.Confirm(false))
	nodes.Must(ch.QueueDeclare("batched.dead", true, false, false, false, nil))(t)
	nodes.Must(ch.QueueDeclare("batched", true, false, false, false,
		amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "batched.dead"}))(t)
	publishConfirmed(t, ch, "batched.dead", "not a dead letter")
	publishConfirmed(t, ch, "batched", slices.Repeat([]string{"expires"}, 10)...)
	awaitReady(t, ch, "batched.dead", 11)

	// The first request ends early, as if its time were up, and its messages are back before the second one.
	var first sync.Once
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: c.Address(1, "http")}) }}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		forward := true
		if strings.HasSuffix(r.URL.Path, "/api/trine/v1/move-messages") {
			first.Do(func() {
				forward = false
				var result monitor.MovedMessages
				if err := c.API("POST", "guest:guest", "trine/v1/move-messages?max_messages=5", `{"from":"batched.dead","to_origin":true}`, &result); err != nil {
					t.Error(err)
				}
				awaitReady(t, ch, "batched.dead", 11)
				result.Left = 6
				_ = json.NewEncoder(w).Encode(result)
			})
		}
		if forward {
			proxy.ServeHTTP(w, r)
		}
	}))
	defer server.Close()
	out, _ := nodes.Trine("queue", "move", "batched.dead", "--to-origin", "--http", server.Listener.Addr().String())
	if !strings.Contains(out, "moved 10 messages") {
		t.Errorf("the command printed %q, want 10 moved messages", out)
	}
}

func TestPlanForClosingConnectionsListsAllQueuesThatEnd(t *testing.T) {
	c := sharedCluster(t)
	mustRequest(t, c, "PUT", "users/closed", `{"password":"secret","tags":""}`)
	mustRequest(t, c, "PUT", "permissions/%2F/closed", `{"configure":".*","write":".*","read":".*"}`)
	for i := range 2 {
		conn := nodes.Must(amqp.Dial("amqp://closed:secret@" + c.Hosts[i]))(t)
		defer conn.Close()
		ch := nodes.Must(conn.Channel())(t)
		nodes.Check(t, ch.Confirm(false))
		unconsumed := nodes.Must(ch.QueueDeclare(fmt.Sprint("closed.exclusive", i), false, false, true, false, nil))(t)
		publishConfirmed(t, ch, unconsumed.Name, "a", "b")
		nodes.Must(ch.QueueDeclare("closed.common", true, true, false, false, nil))(t)
		nodes.Must(ch.Consume("closed.common", "", false, false, false, false, nil))(t)
	}
	var plan operation.Plan
	nodes.Check(t, c.API("DELETE", "guest:guest", "trine/plan/trine/v1/client?user=closed", nil, &plan))
	var deleted []string
	for _, change := range plan.Changes {
		if change.Kind == "queue" {
			deleted = append(deleted, change.Name)
		}
	}
	if want := []string{"closed.common", "closed.exclusive0", "closed.exclusive1"}; !slices.Equal(deleted, want) || plan.Messages != 4 {
		t.Errorf("the plan deletes %q with %d messages, want %q with 4", deleted, plan.Messages, want)
	}
}

// awaitReady waits until a queue has at least count ready messages.
func awaitReady(t *testing.T, ch *amqp.Channel, queue string, count int) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); nodes.Must(ch.QueueDeclarePassive(queue, true, false, false, false, nil))(t).Messages < count; {
		if time.Sleep(10 * time.Millisecond); time.Now().After(deadline) {
			t.Fatalf("queue %s has fewer than %d messages", queue, count)
		}
	}
}

func publishConfirmed(t *testing.T, ch *amqp.Channel, queue string, bodies ...string) {
	t.Helper()
	for _, body := range bodies {
		if !nodes.Must(ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: []byte(body)}))(t).Wait() {
			t.Fatalf("queue %s rejected %q", queue, body)
		}
	}
}

// fillDeadLetterQueue adds three dead letters that can be returned to a queue, behind three messages that cannot.
func fillDeadLetterQueue(t *testing.T, c *nodes.Cluster, ch *amqp.Channel, dead string) {
	t.Helper()
	nodes.Must(ch.QueueDeclare(dead, true, false, false, false, nil))(t)
	publishConfirmed(t, ch, dead, "plain")
	for i, origin := range []string{"deleted", "full", "a", "b", "a"} {
		queue := dead + "." + origin
		arguments := amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead}
		if origin == "full" {
			arguments["x-max-length"] = 1
		}
		nodes.Must(ch.QueueDeclare(queue, true, false, false, false, arguments))(t)
		if origin == "b" { // its history is stored in annotations instead of headers
			conn := nodes.Must(amqp10.Dial(t.Context(), "amqp://guest:guest@"+c.Hosts[0], nil))(t)
			sender := nodes.Must(nodes.Must(conn.NewSession(t.Context(), nil))(t).NewSender(t.Context(), "/queues/"+queue, nil))(t)
			nodes.Check(t, sender.Send(t.Context(), amqp10.NewMessage([]byte(origin)), nil))
			conn.Close()
		} else {
			publishConfirmed(t, ch, queue, origin)
		}
		d, _, err := ch.Get(queue, false)
		nodes.Check(t, err)
		nodes.Check(t, d.Reject(false))
		awaitReady(t, ch, dead, i+2)
	}
	nodes.Must(ch.QueueDelete(dead+".deleted", false, false, false))(t)
	publishConfirmed(t, ch, dead+".full", "newer")
}

// checkReturned consumes the queues of fillDeadLetterQueue.
func checkReturned(t *testing.T, ch *amqp.Channel, dead string) {
	t.Helper()
	for suffix, want := range map[string][]string{"": {"plain", "deleted", "full"}, ".a": {"a", "a"}, ".b": {"b"}, ".full": {"newer"}} {
		var got []string
		for {
			d, ok, err := ch.Get(dead+suffix, true)
			if nodes.Check(t, err); !ok {
				break
			}
			got = append(got, string(d.Body))
		}
		if !slices.Equal(got, want) {
			t.Errorf("queue %s has %q, want %q", dead+suffix, got, want)
		}
	}
}

// holdMQTTMessages connects a client with a clean session, which receives some messages and acknowledges none.
func holdMQTTMessages(t *testing.T, c *nodes.Cluster, count int) {
	t.Helper()
	await := func(token paho.Token) {
		t.Helper()
		if !token.WaitTimeout(time.Minute) || token.Error() != nil {
			t.Fatalf("MQTT request failed or timed out: %v", token.Error())
		}
	}
	client := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + c.Address(2, "mqtt")).SetClientID("inspect-device").
		SetProtocolVersion(4).SetKeepAlive(0).SetAutoReconnect(false).SetAutoAckDisabled(true))
	await(client.Connect())
	t.Cleanup(func() { client.Disconnect(0) })
	await(client.Subscribe("inspect/held", 1, func(paho.Client, paho.Message) {}))
	for range count {
		await(client.Publish("inspect/held", 1, false, "x"))
	}
}
