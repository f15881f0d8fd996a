//go:build full

package console

import (
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	paho "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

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
