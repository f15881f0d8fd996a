//go:build full

package mqttconformance

import (
	"fmt"
	"strings"

	"trine/tests/support/sequence"
)

const sequenceTopics = "~t/a ~t/a ~t/b ~t/a/b ~t ~t/ ~t/a.b"

// disjointFilters has sets of filters in which no topic matches more than one.
var disjointFilters = []string{"~t/a ~t/b ~t/a/b ~t/a.b", "~t ~t/+ ~t/+/+", "~t/#", "~t/a/# ~t/b ~t/", "~t/a ~t/+/b ~t/b/#"}

// generator creates the commands of one script.
type generator struct {
	*sequence.Source
	versions map[string]string // by client
	options  map[string]string // of subscriptions, by client and filter
	filters  string
	messages int
}

func generate(source *sequence.Source) []string {
	g := &generator{Source: source, versions: map[string]string{}, options: map[string]string{}, filters: disjointFilters[source.IntN(len(disjointFilters))]}
	if g.overlaps() {
		g.filters = strings.Join(disjointFilters, " ")
	}
	var script []string
	for _, name := range clientNames {
		g.versions[name] = g.Pick("4 5 5")
		script = append(script, g.connect(name), g.subscribe(name))
	}
	by := func(command func(name string) string) func() string {
		return func() string { return command(clientNames[g.IntN(len(clientNames))]) }
	}
	script = append(script, g.Commands(g.Between(20, 50), []sequence.Choice{
		{Weight: 14, Command: by(g.publish)},
		{Weight: 7, Command: by(g.connect)},
		{Weight: 6, Command: by(g.subscribe)},
		{Weight: 2, Command: by(func(name string) string { return "unsubscribe " + name + " " + g.filter(name) })},
		{Weight: 2, Command: by(func(name string) string { return "drop " + name })},
		{Weight: 2, Command: by(g.disconnect)},
		{Weight: 4, Feature: "Manual", Command: by(g.ack)},
	})...)
	for _, name := range clientNames { // to read what the sessions still have
		script = append(script, fmt.Sprintf("connect %s Version=%s CleanStart=false", name, g.versions[name]))
	}
	return append(script, "connect a Version=5", "subscribe a ~t/# QoS=2")
}

// overlaps reports whether several of a client's subscriptions can match one topic. Mosquitto then sends more messages
// than Trine, so such scripts acknowledge them all at once.
func (g *generator) overlaps() bool { return !g.Feature("Manual") && g.Feature("overlaps") }

// limited reports whether clients set a Receive Maximum. That would show the order of retained messages, which is
// unspecified.
func (g *generator) limited() bool { return !g.Feature("Retain") && g.Feature("ReceiveMaximum") }

// qos omits 0 if there is a Receive Maximum, because a server may let such a message overtake those that wait.
func (g *generator) qos() string {
	if g.limited() && g.Comparison == sequence.Peer {
		return g.Pick("1 2")
	}
	return g.Pick("0 1 1 2")
}

// v5 returns an option of MQTT 5.0, or an empty string if the client has an older version.
func (g *generator) v5(client, name string, percent int, values string) string {
	if g.versions[client] != "5" {
		return ""
	}
	return g.Option(name, percent, values)
}

// intervals returns the choices for an interval in seconds. A short one ends within its step, which requires a
// responsive machine and would end a session during a fault.
func (g *generator) intervals() string {
	if g.Comparison != sequence.Faults && g.Feature("expiry") && g.Chance(20) {
		return "1"
	}
	return "3600"
}

func (g *generator) payload() string {
	g.messages++
	return fmt.Sprint("m", g.messages)
}

func (g *generator) filter(client string) string {
	if g.Feature("shared") && g.Chance(25) {
		return "$share/~" + client + "/~s" // chance would decide between several members
	}
	return g.Pick(g.filters)
}

func (g *generator) connect(client string) string {
	if g.Feature("upgrades") && g.Chance(20) {
		g.versions[client] = g.Pick("4 5")
	}
	command := fmt.Sprintf("connect %s Version=%s CleanStart=%t", client, g.versions[client], g.Chance(25))
	if g.versions[client] == "5" && g.Chance(80) {
		command += " SessionExpiry=" + g.intervals()
	}
	command += g.Option("Manual", 70, "true") + g.v5(client, "TopicAliasMaximum", 50, "1 2")
	if g.limited() {
		command += g.v5(client, "ReceiveMaximum", 40, "1 2")
	}
	if g.Feature("wills") && g.Chance(50) {
		command += fmt.Sprintf(" Will.Topic=%s Will.Payload=%s Will.QoS=%s", g.Pick(sequenceTopics), g.payload(), g.qos())
		command += g.v5(client, "Will.WillDelay", 50, g.intervals()) + g.v5(client, "Will.User", 30, "k:v")
		if g.Feature("Retain") && g.Chance(30) {
			command += " Will.Retain"
		}
	}
	return command
}

// ack answers all packets if there can be retained messages, because their order is unspecified.
func (g *generator) ack(client string) string {
	if g.Feature("Retain") {
		return "ack " + client + " 99"
	}
	return "ack " + client + " " + g.Pick("1 1 99")
}

func (g *generator) disconnect(client string) string {
	return "disconnect " + client + g.v5(client, "Reason", 30, "04") + g.v5(client, "SessionExpiry", 30, "0 7200")
}

func (g *generator) subscribe(client string) string {
	filter := g.filter(client)
	command := "subscribe " + client + g.v5(client, "SubscriptionIDs", 60, "1 2 3") + " " + filter
	if filter[0] == '$' {
		return command + " QoS=" + g.Pick("0 1") // Trine grants no more
	}
	// Mosquitto 2.0.11 keeps these options when a subscription is replaced, against MQTT-3.8.4-3.
	if _, used := g.options[client+filter]; g.Comparison != sequence.Peer || !used && !g.Feature("upgrades") {
		g.options[client+filter] = g.v5(client, "NoLocal", 30, "true") + g.v5(client, "RetainAsPublished", 50, "true")
	}
	return command + " QoS=" + g.qos() + g.options[client+filter] + g.v5(client, "RetainHandling", 50, "1 2")
}

func (g *generator) publish(client string) string {
	topic, payload := g.Pick(sequenceTopics), g.payload()
	retain := g.Option("Retain", 40, "true")
	if g.Feature("shared") && g.Chance(20) {
		topic, retain = "~s", "" // Mosquitto 2.0.11 sends retained messages to shared subscriptions, against the standard
	}
	if retain != "" && g.Chance(20) {
		payload = `""`
	}
	return fmt.Sprintf("publish %s %s %s QoS=%s", client, topic, payload, g.qos()) + retain +
		g.Option("Burst", 10, "3") + g.Option("Dup", 20, "true") + g.v5(client, "MessageExpiry", 30, g.intervals()) +
		g.v5(client, "User", 30, "k:v k:v,k:w") + g.v5(client, "ResponseTopic", 20, "~r") + g.v5(client, "CorrelationData", 20, "7")
}
