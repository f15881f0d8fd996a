//go:build full

package mqttclients

import (
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

// plant is a Sparkplug system: an edge node, a host application with MQTT, and a historian with AMQP.
type plant struct {
	edge, host *client
	historian  <-chan amqp.Delivery
	commands   *amqp.Channel // of the historian
	namespace  string        // as the historian spells it
}

const (
	deathTopic   = "spBv1.0/plant/NDEATH/edge"
	commandTopic = "spBv1.0/plant/NCMD/edge"
)

// namespaceKey returns the first words of Sparkplug's routing keys for a value of mqtt.sparkplug.
func namespaceKey(sparkplug bool) string {
	if sparkplug {
		return "spBv1___0"
	}
	return "spBv1.0"
}

// expectReport checks that both applications receive a message of the edge node.
func (p *plant) expectReport(t *testing.T, kind, payload string) {
	t.Helper()
	equal(t, "topic", p.host.expect(payload).Topic, "spBv1.0/plant/"+kind+"/edge")
	d := take(t, p.historian)
	equal(t, "key and body", d.RoutingKey+" "+string(d.Body), p.namespace+".plant."+kind+".edge "+payload)
}

// run sends a birth certificate, data, and a command from each application. It then ends the edge node's connection.
func (p *plant) run(t *testing.T) {
	t.Helper()
	for _, kind := range []string{"NBIRTH", "NDATA"} {
		p.edge.publish(0, "spBv1.0/plant/"+kind+"/edge", kind)
		p.expectReport(t, kind, kind)
	}
	p.host.publish(0, commandTopic, "rebirth")
	expectTopic([]*client{p.edge}, "rebirth", commandTopic)
	publishAMQP(t, p.commands, "amq.topic", p.namespace+".plant.NCMD.edge", persistentText("set"))
	expectTopic([]*client{p.edge}, "set", commandTopic)
	p.edge.crash()
	p.expectReport(t, "NDEATH", "offline")
}

// consumeReports returns the historian's messages. It consumes everything from the edge node, but no commands.
func (v *vhost) consumeReports(t *testing.T, namespace string) <-chan amqp.Delivery {
	for _, kind := range []string{"NBIRTH", "NDATA", "NDEATH"} {
		v.bindQueue(t, "historian", "amq.topic", namespace+".*."+kind+".#", nil)
	}
	return nodes.Must(v.channel(t).Consume("historian", "", true, false, false, false, nil))(t)
}

var reportFilters = []string{"spBv1.0/+/NBIRTH/#", "spBv1.0/+/NDATA/#", "spBv1.0/+/NDEATH/#"}

func (v *vhost) uri() string { return "amqp://guest:guest@" + v.hosts[0] + "/" + v.name }

// runFederatedPlant connects the edge node to the field, and the applications to the office. The two federate each other.
func runFederatedPlant(t *testing.T, field, office *vhost, namespace string) {
	p := &plant{namespace: namespace, historian: office.consumeReports(t, namespace), commands: office.channel(t),
		edge: field.connect(t, "edge", withWill(deathTopic, "offline")).subscribe(1, commandTopic),
		host: office.connect(t, "host", persistent).subscribe(1, reportFilters...)}
	field.federate(t, office.uri())
	office.federate(t, field.uri())
	field.awaitBinding(t, namespace+".*.NBIRTH.#", namespace+".*.NDATA.#", namespace+".*.NDEATH.#")
	office.awaitBinding(t, "spBv1%2E0.plant.NCMD.edge")
	p.run(t)
}

// The clusters have different settings, so each spelling of the namespace crosses a link in each direction.
func TestSparkplugWorksAcrossClustersAndProtocols(t *testing.T) {
	t.Parallel()
	clusters := map[bool]*broker{}
	for _, sparkplug := range []bool{false, true} {
		clusters[sparkplug] = newBroker(t, newHosts(1)...)
		start(t, clusters[sparkplug].prepareTrine(t, []string{fmt.Sprint("mqtt.sparkplug=", sparkplug)}))
	}
	for sparkplug, field := range clusters {
		name := fmt.Sprint("sparkplug-", sparkplug)
		t.Run(name, func(t *testing.T) {
			runFederatedPlant(t, field.createVhost(t, name), clusters[!sparkplug].createVhost(t, name), namespaceKey(sparkplug))
		})
	}
}
