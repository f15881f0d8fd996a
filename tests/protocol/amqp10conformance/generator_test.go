//go:build full

package amqp10conformance

import (
	"fmt"
	"strings"

	"trine/tests/support/sequence"
)

// receiverSpec fixes the connection, queue and priority of a receiver. The receivers of one queue have different
// priorities and connections, so that timing does not decide which of them gets a message.
type receiverSpec struct {
	name, connection, queue string
	priority                int
}

var receiverSpecs = []receiverSpec{{"r1", "b", "q", 0}, {"r2", "c", "q", 1}, {"r3", "b", "p", 2}, {"r4", "c", "p", 0}}

const fromFirstOffset = ` filter={:offset=described(:rabbitmq:stream-offset-spec "first")}`

// generator writes a script for the queues q and p. Connection a publishes, and b and c consume.
type generator struct {
	*sequence.Source
	types    map[string]string // of each queue
	declare  map[string]string // the command that declares it
	attached map[string]bool   // the links that are probably attached
	deleted  bool              // the queue p
	messages int
}

func generate(source *sequence.Source) []string {
	g := &generator{Source: source, types: map[string]string{}, declare: map[string]string{}, attached: map[string]bool{}}
	script := []string{`queue ${dead} {x-queue-type="classic"}`, g.newQueue("q"), g.newQueue("p")}
	script = append(script, g.Commands(g.Between(25, 60), []sequence.Choice{
		{Weight: 12, Command: g.send},
		{Weight: 10, Command: g.onReceiver(g.credit)},
		{Weight: 12, Command: g.onReceiver(g.settle)},
		{Weight: 3, Feature: "detach", Command: g.onReceiver(g.detach)},
		{Weight: 2, Feature: "end", Command: g.end},
		{Weight: 1, Feature: "window", Command: func() string { return g.Pick("b c") + ": window " + g.Pick("1 2 1000") }},
		{Weight: 1, Feature: "management", Command: g.manage},
	})...)
	script = append(script, "b: close", "c: close")
	for _, queue := range []string{"q", "p", "dead"} {
		filter := ""
		if g.types[queue] == "stream" {
			filter = fromFirstOffset
		}
		script = append(script, fmt.Sprintf(`receiver rest-%s source(address="/queues/${%[1]s}"%s) snd-settle-mode=1`, queue, filter),
			fmt.Sprintf("credit rest-%s 500 drain=true", queue))
	}
	return script
}

func (g *generator) newQueue(name string) string {
	g.types[name] = g.Pick("classic classic quorum quorum stream")
	arguments := fmt.Sprintf("x-queue-type=%q", g.types[name])
	if name == "q" && g.types[name] != "stream" && g.Feature("dead letters") {
		arguments += ` x-dead-letter-exchange="" x-dead-letter-routing-key="${dead}"`
	}
	if g.types[name] == "quorum" {
		arguments += g.Option("x-delivery-limit", 60, "0 1 2") + g.Option("x-single-active-consumer", 50, "true")
	}
	g.declare[name] = fmt.Sprintf("queue ${%s} {%s}", name, arguments)
	return g.declare[name]
}

// bursts reports whether the script may publish without waiting. Timing then decides the chunks of a stream, on which
// the offset "last" and RabbitMQ's Bloom filters depend.
func (g *generator) bursts() bool { return g.Feature("bursts") }

func (g *generator) send() string {
	queue := g.Pick("q q p")
	sender, address, to := "to-"+queue, fmt.Sprintf(`"/queues/${%s}"`, queue), ""
	if g.Feature("anonymous sender") && g.Chance(30) {
		sender, address, to = "to-any", "null", " to="+address
	}
	if !g.attached[sender] {
		g.attached[sender] = true
		return fmt.Sprintf("sender %s %s", sender, address)
	}
	g.messages++
	line := fmt.Sprintf("send %s header(durable=%t)", sender, g.Chance(80) || g.Comparison == sequence.Faults)
	if g.types[queue] == "stream" {
		if color := g.Pick("red blue none"); color != "none" {
			line += fmt.Sprintf(" annotations{:x-stream-filter-value=%q}", color)
		}
		line += fmt.Sprintf(" properties(subject=%q%s) application{n=%d}", g.Pick("new paid"), to, g.IntN(3))
	} else if to != "" {
		line += " properties(" + to[1:] + ")"
	}
	line += fmt.Sprintf(` data("m%d")`, g.messages)
	if g.bursts() {
		line += g.Option("count", 30, "2 3 6")
		if g.types[queue] != "stream" { // nothing shows when a stream has stored a settled message
			line += g.Option("settled", 30, "true")
		}
	}
	return line
}

// onReceiver returns a choice that picks a receiver, and attaches it if necessary.
func (g *generator) onReceiver(command func(receiverSpec) string) func() string {
	return func() string {
		r := receiverSpecs[[]int{0, 0, 0, 1, 1, 2, 2, 3}[g.IntN(8)]]
		if !g.Feature("competing receivers") && r.connection == "c" {
			r = receiverSpecs[0]
		}
		if g.attached[r.name] {
			return command(r)
		}
		g.attached[r.name] = true
		line := fmt.Sprintf(`%s: receiver %s source(address="/queues/${%s}"`, r.connection, r.name, r.queue)
		if g.types[r.queue] == "stream" {
			line += " filter={" + g.streamFilters() + "}"
		}
		line += ")" + g.Option("snd-settle-mode", 25, "1")
		if r.priority != 0 {
			line += fmt.Sprintf(" properties={:rabbitmq:priority=int(%d)}", r.priority)
		}
		return line
	}
}

func (g *generator) streamFilters() string {
	offsets := `"first" "first" "next" ulong(0) ulong(2) ulong(5) timestamp(0) timestamp(4000000000000) "1h"`
	if !g.bursts() {
		offsets += ` "last" "last"`
	}
	var filters []string
	add := func(percent int, name, descriptor, value string) bool {
		chosen := g.Chance(percent)
		if chosen {
			filters = append(filters, fmt.Sprintf(":%s=described(:%s %s)", name, descriptor, value))
		}
		return chosen
	}
	add(90, "offset", "rabbitmq:stream-offset-spec", g.Pick(offsets))
	if !g.Feature("filters") {
		return strings.Join(filters, " ")
	}
	if !g.bursts() && add(40, "values", "rabbitmq:stream-filter", g.Pick(`"red" ["blue"] ["red""blue"]`)) {
		add(50, "unfiltered", "rabbitmq:stream-match-unfiltered", g.Pick("true false"))
	}
	if !add(30, "sql-filter", "amqp:sql-filter", fmt.Sprintf(`"n %s 1 %s p.subject = 'new'"`, g.Pick("< = <>"), g.Pick("AND OR"))) {
		add(30, "subject", "amqp:properties-filter", "{:subject="+g.Pick(`"new" "&p:pa"`)+"}")
		add(30, "n", "amqp:application-properties-filter", "{n=1}")
	}
	return strings.Join(filters, " ")
}

func (g *generator) credit(r receiverSpec) string {
	return "credit " + r.name + " " + g.Pick("0 1 1 2 3 5 20") + g.Option("drain", 35, "true") + g.Option("echo", 35, "true")
}

func (g *generator) settle(r receiverSpec) string {
	outcome := g.Pick("accepted accepted released rejected modified modified")
	if !g.Feature(outcome) {
		outcome = "accepted"
	}
	fields := ""
	if outcome == "modified" {
		fields = g.Option("delivery-failed", 60, "true") + g.Option("undeliverable-here", 30, "true") +
			g.Option("message-annotations", 50, `{:x-opt-a=1} {:x-opt-a=2} {:x-opt-b="text"}`)
	}
	line := fmt.Sprintf("resolve %s %d %s(%s)", r.name, g.IntN(4), outcome, strings.TrimSpace(fields))
	return line + g.Option("span", 40, "2 3 10") + g.Option("settled", 20, "false")
}

func (g *generator) detach(r receiverSpec) string {
	g.attached[r.name] = false
	return "detach " + r.name
}

func (g *generator) end() string {
	connection := g.Pick("b b c")
	for _, r := range receiverSpecs {
		if r.connection == connection {
			g.attached[r.name] = false
		}
	}
	return connection + ": " + g.Pick("end end close drop")
}

// manage purges a queue, deletes it, or declares it again.
func (g *generator) manage() string {
	queue := g.Pick("q p")
	switch {
	case g.deleted:
		g.deleted, g.attached["r3"], g.attached["r4"], g.attached["to-p"] = false, false, false, false
		return g.declare["p"]
	case queue == "p" && g.Feature("delete"):
		g.deleted = true
		return `DELETE "/queues/${p}"`
	}
	return fmt.Sprintf(`DELETE "/queues/${%s}/messages"`, queue)
}
