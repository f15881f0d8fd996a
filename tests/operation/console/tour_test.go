//go:build full

package console

import (
	"context"
	"fmt"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	paho "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/tests/support/nodes"
)

// tourSuffix follows the team in the names of its objects. It is long, and has no place at which a line can break.
const tourSuffix = "_order_fulfillment_notifications_for_the_european_warehouses_and_their_carriers_v2"

// TestEveryPageWorksForEveryUser has its own cluster, because it kills two nodes.
func TestEveryPageWorksForEveryUser(t *testing.T) {
	c := nodes.Must(nodes.DevAt("127.0.61.1", t.TempDir(), 3))(t)
	t.Cleanup(c.Stop)
	source := nodes.Must(nodes.DevAt("127.0.62.1", t.TempDir(), 1))(t)
	t.Cleanup(source.Stop)
	createTeams(t, c)
	mustRequest(t, c, "POST", "trine/v1/links",
		fmt.Sprintf(`{"name":"theirs-link","kind":"kafka","from":["kafka://%s:9092"],"topics":["none"]}`, source.Hosts[0]))
	// The layout has a run of its own, because it takes as long as the visits of all users.
	runStories(t, c, "tour.mjs", "TOUR_SUFFIX="+tourSuffix, "TOUR_NODES_DOWN=0", "CONSOLE_STORY=^long names")
	for down := range 3 {
		t.Run(fmt.Sprint(down, " nodes down"), func(t *testing.T) {
			runStories(t, c, "tour.mjs", "TOUR_SUFFIX="+tourSuffix, fmt.Sprint("TOUR_NODES_DOWN=", down), "CONSOLE_STORY=visits")
		})
	}
}

// TestPagesWorkForATeam is the sample of TestEveryPageWorksForEveryUser that runs in CI.
func TestPagesWorkForATeam(t *testing.T) {
	c := sharedCluster(t)
	createTeams(t, c)
	runStories(t, c, "tour.mjs", "TOUR_SUFFIX="+tourSuffix, "TOUR_NODES_DOWN=0", "CONSOLE_STORY=^team |omits")
}

func TestConsoleWorksWithTheKeyboardAlone(t *testing.T) {
	runStories(t, sharedCluster(t), "keyboard.mjs")
}

// createTeams creates two teams with objects and clients of every kind, and users with each tag in the team "ours".
func createTeams(t *testing.T, c *nodes.Cluster) {
	for _, team := range []string{"ours", "theirs"} {
		name := team + tourSuffix
		mustRequest(t, c, "PUT", "vhosts/"+name, `{}`)
		mustRequest(t, c, "POST", "definitions", fmt.Sprintf(`{
			"users": [{"name":%[1]q, "password":"secret", "tags":"management", "limits":{"max-channels":50}}],
			"permissions": [{"user":%[1]q, "vhost":%[1]q, "configure":".*", "write":".*", "read":".*"}],
			"queues": [{"vhost":%[1]q, "name":%[1]q, "durable":true, "arguments":{"x-queue-type":"quorum"}}],
			"exchanges": [{"vhost":%[1]q, "name":%[1]q, "type":"topic", "durable":true}],
			"bindings": [{"vhost":%[1]q, "source":%[1]q, "destination":%[1]q, "destination_type":"queue", "routing_key":%[1]q}],
			"policies": [{"vhost":%[1]q, "name":%[1]q, "pattern":%[1]q, "definition":{"max-length":500}}],
			"parameters": [
				{"vhost":%[1]q, "component":"vhost-limits", "name":"limits", "value":{"max-queues":50}},
				{"vhost":%[1]q, "component":"federation-upstream", "name":%[1]q, "value":{"uri":"amqp://127.0.0.1:1"}}]}`, name))
		mustRequest(t, c, "PUT", "parameters/shovel/"+name+"/"+name, fmt.Sprintf(`{"value":{"src-uri":"amqp:///%[1]s",
			"src-queue":"%[1]s.in", "dest-uri":"amqp:///%[1]s", "dest-queue":%[1]q}}`, name))
		mustRequest(t, c, "POST", "trine/v1/topics", fmt.Sprintf(`{"name":%q,"partitions":3}`, name))
		mustRequest(t, c, "PATCH", "trine/v1/limits?topics="+name+"*", `{"limits":{"max-partitions":50}}`)
		for _, resource := range []string{"topic", "group", "transactional_id"} {
			mustRequest(t, c, "POST", "trine/v1/acls", fmt.Sprintf(`{"effect":"allow","user":[%[1]q],%[2]q:[%[1]q],"operation":["all"]}`, name, resource))
		}
		t.Cleanup(func() {
			if c == shared {
				for _, path := range []string{"vhosts/" + name, "trine/v1/acls?user=" + name} {
					mustRequest(t, c, "DELETE", path, "")
				}
			}
		})
		connectTeam(t, c, name)
	}
	for _, tag := range []string{"monitoring", "policymaker", "management"} {
		mustRequest(t, c, "PUT", "users/ours-"+tag, fmt.Sprintf(`{"password":"secret","tags":%q}`, tag))
		mustRequest(t, c, "PUT", "permissions/ours"+tourSuffix+"/ours-"+tag, `{"configure":"","write":"","read":""}`)
	}
}

// connectTeam connects clients of several protocols to the first node. Everything that they use has the same name.
func connectTeam(t *testing.T, c *nodes.Cluster, name string) {
	address := fmt.Sprintf("amqp://%s:secret@%s", name, c.Hosts[0])
	conn := nodes.Must(amqp.DialConfig(address+"/"+name, amqp.Config{Properties: amqp.Table{"connection_name": name}}))(t)
	t.Cleanup(func() { conn.Close() })
	ch := nodes.Must(conn.Channel())(t)
	nodes.Check(t, ch.Confirm(false))
	nodes.Check(t, ch.Qos(1, 0, false))
	publishConfirmed(t, ch, name, name, name, name)
	nodes.Must(ch.Consume(name, name, false, false, false, false, nil))(t)

	conn10 := nodes.Must(amqp10.Dial(t.Context(), address, &amqp10.ConnOptions{ContainerID: name, HostName: "vhost:" + name}))(t)
	t.Cleanup(func() { conn10.Close() })
	nodes.Must(nodes.Must(conn10.NewSession(t.Context(), nil))(t).NewSender(t.Context(), "/queues/"+name, nil))(t)

	device := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + c.Address(1, "mqtt")).SetClientID(name).
		SetUsername(name + ":" + name).SetPassword("secret").SetProtocolVersion(4).SetKeepAlive(0).SetCleanSession(false).
		SetAutoReconnect(false).SetConnectTimeout(time.Minute))
	awaitMQTT(t, device.Connect())
	t.Cleanup(func() { device.Disconnect(0) })
	awaitMQTT(t, device.Publish(name, 1, true, name))

	login := kgo.SASL(plain.Auth{User: name, Pass: "secret"}.AsMechanism())
	reader := searchProducer(t, c, login, kgo.ClientID(name), kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.DisableAutoCommit())
	nodes.Check(t, reader.ProduceSync(t.Context(), &kgo.Record{Topic: name, Key: []byte(name), Value: []byte(name)}).FirstErr())
	nodes.Check(t, reader.CommitRecords(t.Context(), reader.PollRecords(t.Context(), 1).Records()...))
	writer := searchProducer(t, c, login, kgo.ClientID(name), kgo.TransactionalID(name), kgo.TransactionTimeout(storiesTimeout))
	nodes.Check(t, writer.BeginTransaction())
	nodes.Check(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: name}).FirstErr())
	t.Cleanup(func() {
		if c == shared { // other tests expect no open transaction
			nodes.Check(t, writer.EndTransaction(context.Background(), kgo.TryAbort))
		}
	})
}

func awaitMQTT(t *testing.T, token paho.Token) {
	t.Helper()
	if !token.WaitTimeout(time.Minute) || token.Error() != nil {
		t.Fatalf("MQTT request failed or timed out: %v", token.Error())
	}
}
