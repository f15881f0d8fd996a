//go:build full

package mqttclients

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"trine/tests/support/nodes"
)

func TestSparkplugMigratesFromRabbitMQ(t *testing.T) {
	for _, sparkplug := range []bool{false, true} {
		setting, namespace := fmt.Sprint("mqtt.sparkplug=", sparkplug), namespaceKey(sparkplug)
		t.Run(setting, func(t *testing.T) {
			source := startRabbitMQVersion(t, "4.2", "mqtt,event_exchange", "verify_peer", setting)
			target := newBroker(t, newHosts(1)...)
			start(t, target.prepareTrine(t, []string{setting}))
			t.Run("migration", func(t *testing.T) {
				migratePlant(t, source.createVhost(t, "plant"), target.createVhost(t, "plant"), namespace)
			})
			t.Run("events", func(t *testing.T) { expectConnectionEvent(t, source.createVhost(t, "events")) })
			t.Run("federation", func(t *testing.T) {
				from, to := source.createVhost(t, "federated"), target.createVhost(t, "federated")
				host := []*client{to.connect(t, "host").subscribe(0, "spBv1.0/#")}
				to.federate(t, from.uri())
				from.awaitBinding(t, namespace+".#")
				from.connect(t, "edge").publish(1, "spBv1.0/plant/NDATA/edge", "data")
				expectTopic(host, "data", "spBv1.0/plant/NDATA/edge")
			})
		})
	}
}

// migratePlant moves sessions with both QoS levels and a backlog. No client subscribes again.
func migratePlant(t *testing.T, from, to *vhost, namespace string) {
	const dataTopic, birthTopic = "spBv1.0/plant/NDATA/edge", "spBv1.0/plant/NBIRTH/edge"
	from.connect(t, "host", persistent).subscribe(0, "spBv1.0/+/NDATA/#").subscribe(1, "spBv1.0/+/NBIRTH/#", "spBv1.0/+/NDEATH/#").disconnect()
	old := connect3(t, from.options3("tcp", "edge").SetCleanSession(false)) // its bindings have no options
	old.subscribe(0, commandTopic)
	old.disconnect()
	from.connect(t, "late", persistent).subscribe(0, dataTopic).subscribe(1, "fw/v1.2/+").disconnect()
	for _, kind := range []string{"NBIRTH", "NDATA", "NDEATH"} {
		from.bindQueue(t, "historian", "amq.topic", namespace+".*."+kind+".#", nil)
	}
	publisher := from.connect(t, "publisher")
	publisher.publish(1, dataTopic, "old data")
	publisher.publish(1, commandTopic, "old command")
	publisher.publish(1, "fw/v1.2/image", "old firmware")

	trine := func(args ...string) {
		t.Helper()
		nodes.Must(nodes.Trine(append(args, "--http", to.hosts[0])...))(t)
	}
	password := filepath.Join(t.TempDir(), "password")
	check(t, os.WriteFile(password, []byte("guest"), 0o600))
	trine("link", "create", "plant", "--from", "amqp://"+from.hosts[0], "--vhost", from.name, "--from-user", "guest",
		"--from-password-file", password)
	trine("link", "status", "plant", "--wait", timeout.String())

	// The consumers move first, and the link moves their messages on demand.
	p := &plant{namespace: namespace, commands: to.channel(t), host: to.resume(t, "host"),
		edge:      to.resume(t, "edge", withWill(deathTopic, "offline")),
		historian: nodes.Must(to.channel(t).Consume("historian", "", true, false, false, false, nil))(t)}
	p.expectReport(t, "NDATA", "old data")
	expectTopic([]*client{p.edge}, "old command", commandTopic)
	publisher.publish(1, birthTopic, "birth on the source")
	p.expectReport(t, "NBIRTH", "birth on the source")
	publisher.disconnect()
	trine("link", "cutover", "plant", "--yes", "--force", "--timeout", timeout.String())

	late := []*client{to.resume(t, "late")}
	expectTopic(late, "old data", dataTopic)
	expectTopic(late, "old firmware", "fw/v1/2/image") // RabbitMQ has not stored the dot
	p.run(t)
	expectTopic(late, "NDATA", dataTopic)
	p.host.publish(1, "fw/v1.2/image", "new firmware")
	expectTopic(late, "new firmware", "fw/v1.2/image")
}
