//go:build full

package httpauth

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/eclipse/paho.mqtt.golang/packets"
	streamamqp "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/tests/support/nodes"
)

func (s site) testAMQP10(t *testing.T) {
	expect, ctx := s.sink(t, "v10"), deadline(t)
	c := nodes.Must(amqp10.Dial(ctx, "amqp://"+s.host, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("dave", password)}))(t)
	defer c.Close()
	session := nodes.Must(c.NewSession(ctx, nil))(t)
	sender := nodes.Must(session.NewSender(ctx, "", nil))(t)
	send := func(key, body string) amqp10.SendReceipt {
		m := amqp10.NewMessage([]byte(body))
		m.Properties = &amqp10.MessageProperties{To: new("/exchanges/amq.topic/" + key)}
		return nodes.Must(sender.SendWithReceipt(ctx, m, nil))(t)
	}
	release := s.hold(t, "routing_key=v10.slow")
	for i, key := range pipeline("v10") {
		send(key, pipelineBodies[i])
	}
	s.await(t, "routing_key=v10.slow")
	release("allow")
	expect(pipelineBodies...)
	nodes.Must(session.NewSender(ctx, "/exchanges/amq.fanout", nil))(t)
	denied := send("v10.secret", "denied")
	_, err := denied.Wait(ctx)
	expectError(t, err, "refused for user 'dave'")
	_, err = nodes.Must(c.NewSession(ctx, nil))(t).NewReceiver(ctx, "/queues/secret", nil)
	expectError(t, err, "refused for user 'dave'")
}

func (s site) testStreams(t *testing.T) {
	connect := func(user string) *stream.Environment {
		env := nodes.Must(stream.NewEnvironment(stream.NewEnvironmentOptions().SetHost(s.host).SetUser(user).SetPassword(password).
			SetRPCTimeout(timeout)))(t)
		t.Cleanup(func() { _ = env.Close() })
		return env
	}
	env := connect("erin")
	check(t, env.DeclareStream("events", nil))
	check(t, env.DeclareSuperStream("orders", stream.NewPartitionsOptions(3)))
	if err := env.DeclareStream("secret", nil); !errors.Is(err, stream.CodeAccessRefused) {
		t.Errorf("creating a denied stream: %v", err)
	}
	if err := env.DeclareSuperStream("some", stream.NewBindingsOptions([]string{"open", "secret"})); !errors.Is(err, stream.CodeAccessRefused) {
		t.Errorf("creating a super stream with a denied partition: %v", err)
	}

	env = connect("frank")
	if partitions := nodes.Must(env.QueryPartitions("orders"))(t); len(partitions) != 3 {
		t.Errorf("got the partitions %v", partitions)
	}
	check(t, env.DeleteSuperStream("orders"))
	producer := nodes.Must(env.NewProducer("events", stream.NewProducerOptions().SetConfirmationTimeOut(timeout)))(t)
	defer producer.Close()
	check(t, producer.Send(streamamqp.NewMessage([]byte("event"))))
	bodies := make(chan string, 1)
	consumer := nodes.Must(env.NewConsumer("events", func(_ stream.ConsumerContext, m *streamamqp.Message) { bodies <- string(m.GetData()) },
		stream.NewConsumerOptions().SetOffset(stream.OffsetSpecification{}.First())))(t)
	defer consumer.Close()
	if body := receive(t, bodies); body != "event" {
		t.Errorf("got message %q", body)
	}
	s.await(t, "username=frank&resource=queue&name=events&permission=write")
	s.await(t, "username=frank&resource=queue&name=events&permission=read")
}

func (s site) testSTOMP(t *testing.T) {
	expect, release := s.sink(t, "stomp"), s.hold(t, "routing_key=stomp.slow")
	c := nodes.Must(net.Dial("tcp", s.host+":61613"))(t)
	defer c.Close()
	check(t, c.SetDeadline(time.Now().Add(timeout)))
	frames := "CONNECT\naccept-version:1.2\nlogin:grace\npasscode:" + password + "\n\n\x00"
	for i, key := range pipeline("stomp") {
		frames += fmt.Sprintf("SEND\ndestination:/topic/%s\n\n%d\x00", key, i)
	}
	frames += "BEGIN\ntransaction:t\n\n\x00SEND\ndestination:/topic/stomp.tx\ntransaction:t\n\ntx\x00COMMIT\ntransaction:t\n\n\x00" +
		"SUBSCRIBE\nid:1\ndestination:/queue/stomp\nreceipt:subscribed\n\n\x00SEND\ndestination:/topic/stomp.secret\n\n\x00"
	nodes.Must(c.Write([]byte(frames)))(t)
	s.await(t, "routing_key=stomp.slow")
	release("allow")
	expect(append(slices.Clone(pipelineBodies), "tx")...)
	replies := bufio.NewReader(c)
	for _, want := range []string{"CONNECTED", "receipt-id:subscribed", "refused for user 'grace'"} {
		if got := nodes.Must(replies.ReadString(0))(t); !strings.Contains(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func (s site) testMQTT(t *testing.T) {
	wait := func(token mqtt.Token) error {
		receive(t, token.Done())
		return token.Error()
	}
	lost := make(chan error, 1)
	connect := func(id, will string) (mqtt.Client, *mqtt.ConnectToken) {
		c := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://"+s.host+":1883").SetClientID(id).SetUsername("heidi").
			SetPassword(password).SetProtocolVersion(4).SetCleanSession(false).SetAutoReconnect(false).SetWill(will, "", 0, false).
			SetConnectionLostHandler(func(_ mqtt.Client, err error) { lost <- err }))
		return c, c.Connect().(*mqtt.ConnectToken)
	}
	_, token := connect("refused", "secret")
	expectError(t, wait(token), "not Authorized")

	c, token := connect("device", "will")
	check(t, wait(token))
	expect, release := s.sink(t, "mqtt"), s.hold(t, "routing_key=mqtt.slow")
	check(t, wait(c.Publish("news/today", 1, true, "retained")))
	bodies := make(chan string, 1)
	check(t, wait(c.Subscribe("news/+", 0, func(_ mqtt.Client, m mqtt.Message) { bodies <- string(m.Payload()) })))
	if body := receive(t, bodies); body != "retained" {
		t.Errorf("got message %q", body)
	}
	check(t, wait(c.Subscribe("jobs", 1, nil)))
	var last mqtt.Token
	for i, key := range pipeline("mqtt") {
		last = c.Publish(strings.ReplaceAll(key, ".", "/"), 1, false, pipelineBodies[i])
	}
	s.await(t, "routing_key=mqtt.slow")
	release("allow")
	expect(pipelineBodies...)
	check(t, wait(last))
	for _, query := range []string{"path=/user&vhost=/&client_id=device", "path=/vhost&client_id=device",
		"path=/resource&client_id=device", "permission=read&routing_key=news.*&variable_map.client_id=device"} {
		s.await(t, query)
	}

	c.Publish("mqtt/secret", 0, false, "denied")
	receive(t, lost)
	c, token = connect("device", "will")
	if check(t, wait(token)); !token.SessionPresent() {
		t.Error("the session was not resumed")
	}
	check(t, wait(c.Publish("mqtt/known", 1, false, "resumed")))
	expect("resumed")

	s.hold(t, "routing_key=mqtt.undecided")("oops")
	undecided := c.Publish("mqtt/undecided", 1, false, "undecided")
	receive(t, lost)
	if undecided.WaitTimeout(time.Millisecond) && undecided.Error() == nil {
		t.Error("a message was acknowledged without a decision")
	}
}

// testMQTTLastMessage checks that a message that waits for a decision survives the end of the client's input.
func (s site) testMQTTLastMessage(t *testing.T) {
	expect := s.sink(t, "last")
	c := nodes.Must(net.Dial("tcp", s.host+":1883"))(t)
	defer c.Close()
	check(t, c.SetDeadline(time.Now().Add(timeout)))
	connect := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
	connect.ProtocolName, connect.ProtocolVersion, connect.CleanSession = "MQTT", 4, true
	connect.UsernameFlag, connect.Username, connect.PasswordFlag, connect.Password = true, "judy", true, []byte(password)
	check(t, connect.Write(c))
	nodes.Must(packets.ReadPacket(c))(t)

	release := s.hold(t, "username=judy&path=/resource")
	message := packets.NewControlPacket(packets.Publish).(*packets.PublishPacket)
	message.TopicName, message.Payload = "last/words", []byte("goodbye")
	check(t, errors.Join(message.Write(c), c.(*net.TCPConn).CloseWrite()))
	s.await(t, "username=judy&path=/resource")
	release("allow")
	expect("goodbye")
}

func (s site) testKafka(t *testing.T) {
	trine := func(args ...string) string {
		t.Helper()
		out, err := nodes.Trine(append(args, "--http", s.host+":15672")...)
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return out
	}
	c := nodes.Must(kgo.NewClient(kgo.SeedBrokers(s.host+":9092"), kgo.SASL(plain.Auth{User: "ivan", Pass: password}.AsMechanism())))(t)
	defer c.Close()
	create := func() error {
		_, err := kadm.NewClient(c).CreateTopic(deadline(t), 1, 1, nil, "clicks")
		return err
	}
	trine("acl", "allow", "ivan", "--topic", "clicks", "--operation", "create")
	expectError(t, create(), "TOPIC_AUTHORIZATION_FAILED")
	for _, command := range []string{"allow", "check"} {
		if out := trine("acl", command, "http:ivan", "--topic", "clicks", "--operation", "create"); strings.Contains(out, "does not exist") {
			t.Errorf("acl %s: %s", command, out)
		}
	}
	check(t, create())

	file := filepath.Join(t.TempDir(), "password")
	check(t, os.WriteFile(file, []byte(password), 0o600))
	trine("acl", "check", "ivan", "--login-password-file", file, "--queue", "never-asked")
	out, err := nodes.Trine("acl", "check", "ivan", "--login-password-file", file, "--topic", "other", "--producer", "--http", s.host+":15672")
	expectError(t, fmt.Errorf("%w: %s", err, out), `no access rule for "http:ivan"`)
}
