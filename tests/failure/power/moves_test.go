//go:build full

package power

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/launch/machine"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// Each row brings this many messages into a topic that is not flushed for its producers. That is the Kafka topic "target",
// unless the row sets node.rocketTarget.
const messages = 20

const unflushed = "flush.messages=" + nodes.NeverFlush

var moves = map[string]func(*node){
	"dead letter": func(n *node) {
		channel := n.fillQueue(amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target"})
		n.rejectAll(channel)
	},
	"dead letter that a full queue passes on": func(n *node) {
		channel := n.fillQueue(amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "full"})
		nodes.Must(channel.QueueDeclare("full", true, false, false, false, amqp.Table{"x-max-length": 0, "x-overflow": "reject-publish-dlx",
			"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target"}))(n.t)
		n.rejectAll(channel)
	},
	"delayed exchange": func(n *node) {
		channel := n.fillExchange("x-delayed-message", amqp.Table{"x-delayed-type": "fanout"}, amqp.Table{"x-delay": 2000})
		nodes.Check(n.t, channel.QueueBind("target", "", "source", false, nil))
		n.awaitEmptySource()
	},
	"history of an exchange": func(n *node) {
		channel := n.fillExchange("x-recent-history", amqp.Table{"x-recent-history-length": messages}, nil)
		nodes.Check(n.t, channel.QueueBind("target", "", "source", false, nil))
	},
	"RocketMQ delay level":             func(n *node) { n.sendDelayed("DELAY\x012\x02") },
	"RocketMQ timed message":           func(n *node) { n.sendDelayed("TIMER_DELAY_MS\x015000\x02") },
	"RocketMQ transaction":             (*node).commitTransactions,
	"RocketMQ retry":                   func(n *node) { n.sendBack(1, "%RETRY%workers") },
	"RocketMQ retry sent as a message": (*node).sendToRetryTopic,
	"RocketMQ dead letter":             func(n *node) { n.sendBack(-1, "%DLQ%workers") },
	"shovel": func(n *node) {
		n.fillQueue(nil)
		n.Run(n.t, "shovel", "create", "move", "--src-queue", "source", "--dest-queue", "target")
		n.awaitEmptySource()
	},
	"queue move": func(n *node) {
		n.fillQueue(nil)
		n.Run(n.t, "queue", "move", "source", "target")
	},
	"MQTT will": func(n *node) {
		n.createTarget()
		nodes.Check(n.t, n.channel().QueueBind("target", "events", "amq.topic", false, nil))
		for i := range messages {
			conn := nodes.Must(net.Dial("tcp", n.Address(1, "mqtt")))(n.t)
			options := paho.NewClientOptions().AddBroker(n.Address(1, "mqtt")).SetClientID(fmt.Sprint("sensor-", i)).
				SetUsername("guest").SetPassword("guest").SetAutoReconnect(false).SetWill("events", "offline", 1, false).
				SetCustomOpenConnectionFn(func(*url.URL, paho.ClientOptions) (net.Conn, error) { return conn, nil })
			connected := paho.NewClient(options).Connect()
			connected.Wait()
			nodes.Check(n.t, errors.Join(connected.Error(), conn.Close()))
		}
		n.awaitEmptySource()
	},
	"restore": func(n *node) {
		file := filepath.Join(n.t.TempDir(), "backup")
		filledSite(n.t).Run(n.t, "backup", "create", file)
		n.Run(n.t, "backup", "restore", file, "--topic", "target")
	},
	"switch to a standby": func(n *node) {
		primary := site.Start(n.t, site.Options{Nodes: 1})
		primary.Run(n.t, "topic", "create", "target", "--partitions", "1", "--setting", unflushed)
		n.Follow(n.t, primary)
		produce(n.t, primary)
		n.Run(n.t, "link", "switch", site.Link, "--timeout", site.Timeout.String())
	},
	"Kafka cutover": func(n *node) {
		source := filledSite(n.t)
		n.Feed(n.t, "guest\n", "link", "create", site.Link, "--from", "kafka://"+source.Hosts[0], "--from-user", "guest")
		n.AwaitCopied(n.t)
		n.Run(n.t, "link", "cutover", site.Link, "--yes", "--force", "--timeout", site.Timeout.String())
	},
}

func TestMovedMessagesSurviveAPowerFailure(t *testing.T) {
	for name, move := range moves {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startNode(t)
			if strings.HasPrefix(name, "RocketMQ") {
				n.Run(t, "broker", "alter", "--all", "--flush=false")
			}
			move(n)
			n.cutPower()
			n.awaitTarget() // a source that still has messages moves them again
		})
	}
}

// node is a cluster of one node on a volume of its own.
type node struct {
	*site.Site
	t       *testing.T
	machine *machine.Machine

	rocketTarget string // the RocketMQ topic that receives the messages, if any
}

func startNode(t *testing.T) *node {
	s := site.Start(t, site.Options{Nodes: 1, Enable: []string{"mqtt"}})
	s.Kill()
	m := nodes.Must(machine.New(s.Node(1), "ext4"))(t)
	t.Cleanup(func() {
		s.Kill()
		m.Close()
	})
	m.Attach(s.Nodes[0])
	s.Restart(t)
	return &node{Site: s, t: t, machine: m}
}

func produce(t *testing.T, s *site.Site) {
	s.Feed(t, strings.Repeat("message\n", messages), "produce", "target")
}

// filledSite returns another cluster with the messages in its topic "target".
func filledSite(t *testing.T) *site.Site {
	s := site.Start(t, site.Options{Nodes: 1})
	s.Run(t, "topic", "create", "target", "--partitions", "1", "--setting", unflushed)
	produce(t, s)
	return s
}

func (n *node) createTarget() {
	n.Run(n.t, "topic", "create", "target", "--partitions", "1", "--setting", unflushed)
	n.Run(n.t, "stream", "share", "kafka/target", "--with", "amqp")
}

func (n *node) channel() *amqp.Channel {
	conn := nodes.Must(amqp.Dial("amqp://guest:guest@" + n.Address(1, "amqp")))(n.t)
	n.t.Cleanup(func() { conn.Close() })
	return nodes.Must(conn.Channel())(n.t)
}

// fillQueue creates the target, and the queue "source" with the messages.
func (n *node) fillQueue(arguments amqp.Table) *amqp.Channel {
	n.createTarget()
	channel := n.channel()
	nodes.Must(channel.QueueDeclare("source", true, false, false, false, arguments))(n.t)
	nodes.Publish(n.t, channel, "source", strings.Fields(strings.Repeat("message ", messages)))
	return channel
}

func (n *node) rejectAll(channel *amqp.Channel) {
	for range messages {
		delivery, _, err := channel.Get("source", false)
		nodes.Check(n.t, errors.Join(err, delivery.Reject(false)))
	}
	n.awaitEmptySource()
}

// fillExchange creates the target, and the exchange "source" of a type that stores the messages.
func (n *node) fillExchange(kind string, arguments, headers amqp.Table) *amqp.Channel {
	n.createTarget()
	channel := n.channel()
	nodes.Check(n.t, errors.Join(channel.ExchangeDeclare("source", kind, true, false, false, false, arguments), channel.Confirm(false)))
	var confirms []*amqp.DeferredConfirmation
	for range messages {
		message := amqp.Publishing{Body: []byte("message"), Headers: headers, DeliveryMode: amqp.Persistent}
		confirms = append(confirms, nodes.Must(channel.PublishWithDeferredConfirm("source", "", false, false, message))(n.t))
	}
	for _, confirm := range confirms {
		if !confirm.Wait() {
			n.t.Fatal("the exchange has rejected a message")
		}
	}
	return channel
}

// awaitEmptySource waits until the source has had time to record that its messages are gone.
func (n *node) awaitEmptySource() {
	n.awaitTarget()
	time.Sleep(300 * time.Millisecond)
}

func (n *node) awaitTarget() {
	n.t.Helper()
	if n.rocketTarget != "" {
		n.awaitRocketTarget()
		return
	}
	client := nodes.Must(kgo.NewClient(kgo.SeedBrokers(n.Address(1, "kafka"))))(n.t)
	defer client.Close()
	nodes.Poller{Timeout: 20 * time.Second, Interval: 20 * time.Millisecond}.Eventually(n.t, func() error {
		ends, err := kadm.NewClient(client).ListEndOffsets(n.t.Context(), "target")
		if end, _ := ends.Lookup("target", 0); err == nil && end.Offset < messages {
			err = fmt.Errorf("the target has %d of %d messages", end.Offset, messages)
		}
		return err
	})
}
