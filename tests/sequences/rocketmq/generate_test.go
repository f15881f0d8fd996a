//go:build full

package rocketmq

import (
	"fmt"
	"strings"

	"trine/tests/support/sequence"
)

// generator creates the commands of one script. It follows the changes of topics, so that most requests are valid.
type generator struct {
	*sequence.Source
	messages   int
	queues     map[string]int  // by topic: how many are both readable and writable
	readOnly   map[string]bool // by topic
	popFilters map[string]string
}

func generate(source *sequence.Source) []string {
	g := &generator{Source: source, queues: map[string]int{"a": 2, "b": 2}, readOnly: map[string]bool{}}
	g.popFilters = map[string]string{"p": g.filter(), "o": g.filter()} // a group's consumers must have the same filter
	choose := func(weight int, feature, format string, parts ...func() string) sequence.Choice {
		return sequence.Choice{Weight: weight, Feature: feature, Command: func() string {
			var values []any
			for _, part := range parts {
				values = append(values, part())
			}
			return fmt.Sprintf(format, values...)
		}}
	}
	oneOf := func(list string) func() string { return func() string { return g.Pick(list) } }
	option := func(name string, percent int, values string) func() string {
		return func() string { return g.Option(name, percent, values) }
	}
	puller, popper, client := oneOf("g g h"), oneOf("p o"), oneOf("x y")
	index, offset := oneOf("0 0 1 2 5"), oneOf("0 0 0 1 2 3 99")

	script := []string{"topic a read=2 write=2", "topic b read=2 write=2", "group g", "group h", "group p", "group o"}
	script = append(script, g.Commands(g.Between(20, 50), []sequence.Choice{
		choose(14, "", "%s", g.send),
		choose(7, "", "pull %s %s offset=%s%s%s%s", puller, g.queue, offset, option("max", 50, "1 2"), g.filter, option("commit", 30, "0 1 4")),
		choose(2, "polls", "poll %s%s", g.queue, option("tag", 50, "x")),
		choose(4, "transaction", "end %s %s%s", index, oneOf("commit commit rollback"), option("producer", 10, "other")),
		choose(4, "retries", "send-back %s %s%s%s", puller, index, option("level", 50, "-1 1 9"), option("limit", 50, "0 1 2")),
		choose(2, "retries", "pull g %s 0 offset=0", oneOf("%RETRY%g %RETRY%g %DLQ%g")),
		choose(1, "retries", "send %%RETRY%%%s 0 %s reconsumed=%s%s", puller, g.body, oneOf("0 1 2 3"), option("limit", 50, "0 1 2")),
		choose(2, "groups", "group %s retries=%s%s", puller, oneOf("0 1 16"), option("consume", 20, "false")),
		choose(1, "groups", "delete-group %s\ngroup %[1]s", oneOf("g h p o")),
		choose(3, "offsets", "commit %s %s %s", puller, g.queue, offset),
		choose(4, "offsets", "offset %s %s%s", puller, g.queue, option("zero", 70, "false")),
		choose(1, "offsets", "clone g h %s", g.topic),
		choose(1, "offsets", "range %s", g.queue),
		choose(1, "resets", "reset %s %s to=%s", oneOf("g h p o"), g.topic, oneOf("start end")),
		choose(8, "pops", "%s", g.pop),
		choose(5, "pops", "ack %s %s%s", popper, index, option("twice", 20, "true")),
		choose(1, "pops", "extend %s %s", popper, index),
		choose(1, "pops", "release p %s%s", index, func() string { return g.popFilters["p"] }),
		choose(1, "pops", "release o %s%s", index, func() string { return g.popFilters["o"] }),
		choose(3, "locks", "lock %s %s %s %s", client, puller, g.topic, oneOf("0 1 0,1")),
		choose(2, "locks", "unlock %s %s %s %s", client, puller, g.topic, oneOf("0 1 0,1")),
		choose(2, "changes", "%s", g.changeTopic),
		choose(1, "deletions", "%s", g.recreateTopic),
	})...)
	script = append(script, "read a", "read b", "read %RETRY%g", "read %DLQ%g", "read %RETRY%h", "read %DLQ%h")
	return strings.Split(strings.Join(script, "\n"), "\n")
}

func (g *generator) topic() string { return g.Pick("a a a b") }

func (g *generator) queue() string { return g.queueOf(g.topic()) }

func (g *generator) queueOf(topic string) string {
	if g.Feature("invalid") && g.Chance(2) {
		return topic + " 2"
	}
	return fmt.Sprint(topic, " ", max(g.Between(-1, g.queues[topic]-1), 0))
}

func (g *generator) body() string {
	g.messages++
	return fmt.Sprint("m", g.messages)
}

func (g *generator) filter() string {
	if g.Feature("sql") && g.Chance(20) {
		return " sql=" + g.Pick("n>1 n<>2 TAGS<>'x' n_IS_NULL n_BETWEEN_1_AND_2 NOT(n>1)_OR_TAGS_IN('y')")
	}
	return g.Option("tag", 40, "x y x||y")
}

func (g *generator) changeTopic() string {
	topic, read := g.topic(), g.Between(1, maxQueues)
	write, permission := read, g.Option("perm", 20, "2 4")
	if g.Chance(30) {
		write = g.Between(1, maxQueues)
	}
	g.queues[topic], g.readOnly[topic] = min(read, write), permission == " perm=4"
	return fmt.Sprintf("topic %s read=%d write=%d%s", topic, read, write, permission)
}

func (g *generator) recreateTopic() string {
	topic := g.topic()
	refused := []string{"send %s 0 lost", "pull g %s 0 offset=0", "pop p %s -1" + g.popFilters["p"]}[g.IntN(3)]
	g.queues[topic], g.readOnly[topic] = 2, false
	return fmt.Sprintf("delete %s\n%s\ntopic %[1]s read=2 write=2", topic, fmt.Sprintf(refused, topic))
}

func (g *generator) send() string {
	topic := g.topic()
	if g.readOnly[topic] && g.Chance(95) {
		return "range " + g.queueOf(topic)
	}
	command := "send " + g.queueOf(topic) + " " + g.body() + g.Option("tag", 70, "x y z") + g.Option("n", 60, "1 2 3 text") + g.Option("flag", 20, "7")
	for _, kind := range []string{g.Option("batch", 20, "2 3"), g.Option("transaction", 30, "true"), g.Option("level", 10, "1 2"), g.Option("timer", 10, "past soon far")} {
		if kind != "" {
			return command + kind
		}
	}
	return command
}

// pop sets a limit only for a single queue, because chance decides with which of several queues a broker begins.
func (g *generator) pop() string {
	group, source := g.Pick("p o"), g.topic()+" -1"
	if g.Chance(70) {
		source = g.queue() + g.Option("max", 70, "1 2")
	}
	return "pop " + group + " " + source + g.popFilters[group] + g.Option("from", 50, "end")
}
