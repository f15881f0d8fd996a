//go:build full

package amqp091

import (
	"fmt"
	"slices"

	"trine/tests/support/sequence"
)

const queueNames = "q1 q1 q1 q2 q2 q3"

// generator produces the commands of one script.
type generator struct {
	*sequence.Source
	types  map[string]string // of the queues
	urgent int               // the number of messages with a high priority
}

func generate(source *sequence.Source) []string {
	return script(source, source.Comparison == sequence.Faults && source.Chance(25))
}

func generateMirrored(source *sequence.Source) []string { return script(source, true) }

func script(source *sequence.Source, mirrored bool) (commands []string) {
	g := &generator{Source: source, types: map[string]string{}}
	if mirrored {
		commands = append(commands, "mirror")
	}
	for _, queue := range []string{"q1", "q2", "q3"} {
		if g.types[queue] = "classic"; !mirrored && g.Feature("quorum") && g.Chance(80) {
			g.types[queue] = "quorum"
		}
		commands = append(commands, g.declare(queue))
	}
	if g.Feature("exchanges") {
		commands = append(commands, g.exchange("x1"), g.exchange("x2"), g.binding("bind"), g.binding("bind"))
	}
	for _, channel := range []string{"a", "b"} {
		if g.Chance(70) {
			commands = append(commands, g.qos(channel))
		}
	}
	body := g.Commands(g.Between(20, 50), g.choices())
	if g.Comparison != sequence.Faults && g.Chance(2) { // long enough for a replicated queue to become idle
		body = slices.Insert(body, g.IntN(len(body)), "close a", "close b", "purge q1", "pause 14", "publish q1")
	}
	return slices.Concat(commands, body, []string{"close a", "close b", "close t", "drain"})
}

func (g *generator) choices() []sequence.Choice {
	choice := func(weight int, feature string, command func() string) sequence.Choice {
		return sequence.Choice{Weight: weight, Feature: feature, Command: command}
	}
	queue := func() string { return g.Pick(queueNames) }
	delivery := func() string { return fmt.Sprint(g.channel(), " ", g.IntN(4)) }
	return []sequence.Choice{
		choice(20, "", g.publish),
		choice(9, "", func() string { return g.consume(queue()) }),
		choice(8, "", func() string { return "ack " + delivery() + g.Option("multiple", 40, "true") }),
		choice(6, "nack", func() string {
			return "nack " + delivery() + g.Option("multiple", 40, "true") + " requeue=" + g.Pick("true true false")
		}),
		choice(6, "reject", func() string { return "reject " + delivery() + " requeue=" + g.Pick("true true false") }),
		choice(6, "get", func() string { return g.get(g.channel(), queue()) }),
		choice(3, "cancel", func() string { return "cancel " + delivery() }),
		choice(4, "", func() string { return "close " + g.channel() }),
		choice(1, "recover", func() string { return "recover " + g.Pick("a b") }),
		choice(3, "", func() string { return g.qos(g.channel()) }),
		choice(2, "purge", func() string { return "purge " + queue() }),
		choice(1, "delete", func() string {
			return "delete " + queue() + g.Option("if-unused", 40, "true") + g.Option("if-empty", 40, "true")
		}),
		choice(2, "delete", func() string { return g.declare(queue()) }),
		choice(2, "policies", func() string {
			name := queue()
			return "policy " + name + g.settings(name)
		}),
		choice(3, "exchanges", func() string { return g.binding(g.Pick("bind bind unbind")) }),
		choice(1, "exchanges", func() string {
			if g.Chance(30) {
				return "delete-exchange " + g.Pick("x1 x2") + g.Option("if-unused", 50, "true")
			}
			return g.exchange(g.Pick("x1 x2"))
		}),
		choice(4, "transactions", func() string { return g.Pick("commit commit rollback") + " t" }),
	}
}

// optionOf is like Option, for a feature whose name is not that of the option.
func (g *generator) optionOf(feature, name string, percent int, values string) string {
	if !g.Feature(feature) || !g.Chance(percent) {
		return ""
	}
	return " " + name + "=" + g.Pick(values)
}

func (g *generator) channel() string {
	if g.Feature("transactions") && g.Chance(20) {
		return "t"
	}
	return g.Pick("a a b")
}

func (g *generator) singleActive(queue string) bool {
	return g.Feature("single-active-consumer") && g.Feature("single-active-consumer of "+queue)
}

// autoDeletes excludes dead letters, because RabbitMQ deletes such a queue before it applies limits to requeued messages.
func (g *generator) autoDeletes(queue string) bool {
	return g.types[queue] == "classic" && g.Feature("auto-delete") && g.Feature("auto-delete of "+queue) && (queue == "q3" || !g.Feature("dead-letter"))
}

// get avoids unacknowledged messages beside a shared limit, which RabbitMQ can count permanently.
func (g *generator) get(channel, queue string) string {
	if g.sharesLimit(channel) {
		return "get " + channel + " " + queue + " no-ack=true"
	}
	return "get " + channel + " " + queue + g.Option("no-ack", 30, "true")
}

// sharesLimit reports whether a channel uses basic.qos with the flag global, which quorum queues refuse. In RabbitMQ, a
// limit for consumers removes such a limit, so a channel has only one kind.
func (g *generator) sharesLimit(channel string) bool {
	return !g.Feature("quorum") && g.Feature("global limit of "+channel)
}

func (g *generator) consume(queue string) string {
	exclusive := 25
	if g.types[queue] == "quorum" && !g.singleActive(queue) {
		exclusive = 1 // a known difference
	}
	return "consume " + g.channel() + " " + queue + g.Option("no-ack", 20, "true") + g.Option("exclusive", exclusive, "true") +
		g.optionOf("consumer-priority", "priority", 50, "-1 0 5")
}

func (g *generator) qos(channel string) string {
	command := fmt.Sprint("qos ", channel, " ", g.Pick("1 1 2 3 10 0"))
	if g.sharesLimit(channel) {
		command += " global=true"
	}
	return command
}

func (g *generator) declare(queue string) string {
	command := "declare " + queue + " type=" + g.types[queue] + g.settings(queue)
	if g.singleActive(queue) {
		command += " single-active-consumer=true"
	}
	if g.types[queue] == "classic" {
		command += g.optionOf("priorities", "max-priority", 80, "3 9")
	}
	if g.autoDeletes(queue) {
		command += " auto-delete=true"
	}
	return command
}

// settings returns what both arguments and policies can specify. Dead letters go to a later queue, so they form no cycle.
func (g *generator) settings(queue string) string {
	settings := g.Option("max-length", 50, "0 1 2 3 5") + g.Option("message-ttl", 20, "0 3600000")
	if g.types[queue] == "classic" {
		settings += g.Option("max-length-bytes", 30, "15 40 100") + g.Option("overflow", 60, "reject-publish reject-publish-dlx drop-head")
	} else {
		settings += g.Option("delivery-limit", 60, "0 1 2")
	}
	if targets := map[string]string{"q1": "q2 q3", "q2": "q3"}[queue]; targets != "" {
		settings += g.Option("dead-letter", 80, targets)
	}
	return settings
}

func (g *generator) exchange(name string) string {
	command := "exchange " + name + " type=" + g.Pick("direct fanout topic") + g.Option("auto-delete", 20, "true")
	if name == "x1" {
		command += g.Option("alternate", 50, "x2")
	}
	return command
}

func (g *generator) binding(verb string) string {
	return verb + " " + g.Pick("q1 q1 q2 q3 x1 x2") + " " + g.Pick("x1 x1 x2") + " " + g.Pick("a a a.b # a.*")
}

func (g *generator) publish() string {
	target := g.Pick(queueNames)
	if g.Feature("exchanges") && g.Chance(40) {
		target = g.Pick("x1 x1 x2") + " key=" + g.Pick("a a a.b b")
	}
	command := "publish " + target
	switch {
	case g.Feature("transactions") && g.Chance(25): // timing decides how priorities order the messages of a commit
		command += g.Option("count", 35, "2 3") + " channel=t"
	case isExchange(target) && g.Feature("dead-letter"): // and how a burst mixes with its own dead letters
	case !g.Feature("quorum"):
		command += g.Option("count", 35, "2 3 8") + g.optionOf("priorities", "priority", 70, "1 1 9")
	case g.Feature("priorities") && g.urgent < 2 && g.Chance(30): // RabbitMQ 4.2 and 4.3 agree on up to two urgent messages
		g.urgent++
		command += " priority=9"
	default:
		command += g.Option("count", 35, "2 3 8")
	}
	if g.Feature("message-ttl") {
		command += g.Option("expiration", 8, "0 3600000 3600000")
	}
	return command + g.optionOf("max-length-bytes", "size", 50, "20 50") + g.Option("mandatory", 40, "true")
}
