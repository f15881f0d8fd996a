//go:build full

package streams

import (
	"fmt"
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

// generator writes a script for the streams s and t, or for s and the partitions of the super stream x.
//
// Two features restrict the rest of a script, so that the brokers' results are comparable:
//
//   - With "bursts", timing decides the chunks. The script then omits what depends on them: the offset last,
//     statistics, filters that the client does not apply again, and credit that runs out.
//   - With "stored offsets", RabbitMQ leaves gaps between the offsets of messages, so a script for that broker
//     does not use them.
type generator struct {
	*sequence.Source
	streams  []string
	used     map[string]bool // the publishers and subscriptions that probably exist, as "VERB CONNECTION ID"
	missing  []string        // the commands that create the deleted streams again
	highest  int             // publishing ID
	messages int
}

func generate(source *sequence.Source) []string {
	g := &generator{Source: source, streams: []string{"s", "s", "s", "t"}, used: map[string]bool{}}
	script := []string{"create a s", "create a t"}
	if g.Feature("super stream") {
		g.streams, script[1] = []string{"s", "x-0", "x-1", "x-1", "x-1", "x-2"}, "createSuper a x 3"
	}
	script = append(script, g.Commands(g.Between(25, 60), []sequence.Choice{
		{Weight: 16, Command: g.publish},
		{Weight: 7, Command: g.subscribe},
		{Weight: 7, Feature: "groups", Command: g.join},
		{Weight: 3, Command: func() string { return "credit " + g.existing("subscribe") + " " + g.Pick("1 1 2 10") }},
		{Weight: 3, Command: func() string { return g.remove("unsubscribe", "subscribe") }},
		{Weight: 1, Command: func() string { return g.remove("deletePublisher", "publisher") }},
		{Weight: 2, Feature: "names", Command: func() string { return g.on("sequence", g.stream(), g.Pick("p p q")) }},
		{Weight: 3, Feature: "stored offsets", Command: func() string { return g.on("store", g.stream(), g.Pick("m m n"), g.Pick("0 1 2 7 1000")) }},
		{Weight: 3, Feature: "stored offsets", Command: func() string { return g.on("query", g.stream(), g.Pick("m m n")) }},
		{Weight: 1, Feature: "times", Command: func() string { return "mark a" }},
		{Weight: 2, Feature: "disconnects", Command: g.disconnect},
		{Weight: 2, Feature: "management", Command: g.manage},
		{Weight: 2, Command: g.inspect},
	})...)
	for i, stream := range slices.Compact(g.streams) {
		script = append(script, fmt.Sprintf("subscribe z %d %s from=first credit=10%s", i, stream, g.offsetsOption()))
	}
	return script
}

// gaps reports whether one of the brokers may skip offsets.
func (g *generator) gaps() bool { return g.Feature("stored offsets") && g.Comparison == sequence.Peer }

func (g *generator) stream() string { return g.streams[g.IntN(len(g.streams))] }

// on returns a command for any connection.
func (g *generator) on(verb string, args ...string) string {
	return verb + " " + g.Pick("a b c") + " " + strings.Join(args, " ")
}

// existing usually returns the connection and ID of a publisher or subscription that exists.
func (g *generator) existing(verb string) string {
	var all []string
	for key, used := range g.used {
		if id, ok := strings.CutPrefix(key, verb+" "); ok && used {
			all = append(all, id)
		}
	}
	if len(all) == 0 || g.Chance(5) {
		return g.Pick("a b c") + " " + g.Pick("0 1")
	}
	slices.Sort(all)
	return all[g.IntN(len(all))]
}

func (g *generator) remove(verb, createdBy string) string {
	id := g.existing(createdBy)
	g.used[createdBy+" "+id] = false
	return verb + " " + id
}

func (g *generator) publish() string {
	id := g.Pick("a a a b") + " " + g.Pick("0 0 1")
	if declare := "publisher " + id; !g.used[declare] && g.Chance(95) || g.Chance(3) {
		g.used[declare] = true
		if g.Feature("names") && g.Chance(70) {
			return declare + " " + g.stream() + " name=" + g.Pick("p p q")
		}
		return declare + " " + g.stream()
	}
	ids := []string{g.publishingID()}
	for g.Feature("bursts") && g.Chance(55) {
		ids = append(ids, g.publishingID())
	}
	g.messages++
	line := fmt.Sprintf("publish %s m%d ids=%s", id, g.messages, strings.Join(ids, ","))
	if filter := g.Option("filter", 70, "red blue"); filter != "" {
		return line + filter
	}
	return line + g.Option("batch", 25, "1 2 3")
}

// publishingID usually returns a new ID, and otherwise one that a named publisher may have used.
func (g *generator) publishingID() string {
	if g.Chance(25) {
		return fmt.Sprint(max(g.highest-g.IntN(5), 0))
	}
	g.highest += g.Between(1, 2)
	return fmt.Sprint(g.highest - 1)
}

func (g *generator) start() string {
	starts := "first first next"
	if !g.Feature("bursts") && !g.gaps() {
		starts += " last last"
	}
	if !g.gaps() {
		starts += " 0 1 3 6"
	}
	if g.Feature("times") {
		starts += " past mark mark future"
	}
	return g.Pick(starts)
}

func (g *generator) offsetsOption() string {
	if g.gaps() {
		return " offsets=false"
	}
	return ""
}

func (g *generator) subscribe() string {
	line := "subscribe " + g.Pick("a b b c") + " " + g.Pick("0 1 2")
	g.used[line] = true
	start, credit := g.start(), g.Pick("0 1 1 2 10")
	line += fmt.Sprintf(" %s from=%s credit=%s%s", g.stream(), start, credit, g.offsetsOption())
	if filter := g.Option("filter", 60, "red blue red,blue"); filter != "" {
		line += filter + g.Option("unfiltered", 50, "true")
		if g.Feature("bursts") {
			line += " refilter=true"
		}
	} else if start == "next" && !g.Feature("bursts") && (credit == "1" || g.Comparison != sequence.Peer) {
		line += " manual=true" // each message is a chunk, but RabbitMQ pauses when half of the credit is left
	}
	return line
}

// join adds a single active consumer. Its ID depends on the stream, so that a connection has only one member of a
// group. Otherwise, timing would decide which members are activated while that connection closes.
func (g *generator) join() string {
	stream := g.stream()
	line := fmt.Sprintf("subscribe %s %d", g.Pick("a b c"), 10+slices.Index(g.streams, stream))
	g.used[line] = true
	line += fmt.Sprintf(" %s from=%s credit=%s group=g%s", stream, g.start(), g.Pick("1 2 10"), g.offsetsOption())
	if strings.HasPrefix(stream, "x-") {
		line += " super=x"
	}
	if g.Chance(50) {
		line += " resume=" + g.Pick(g.start()+" "+g.start()+" none")
	}
	return line
}

func (g *generator) disconnect() string {
	connection := g.Pick("a b c")
	for key := range g.used {
		if strings.Fields(key)[1] == connection {
			g.used[key] = false
		}
	}
	return g.Pick("close drop") + " " + connection
}

func (g *generator) manage() string {
	if len(g.missing) > 0 && g.Chance(70) {
		line := g.missing[0]
		g.missing = g.missing[1:]
		clear(g.used)
		return line
	}
	switch stream := g.stream(); {
	case g.Chance(30):
		return g.on("create", "s") + g.Option("max-age", 50, "1h 2D soon") + g.Option("max-length-bytes", 50, "1000000000 -1")
	case g.Feature("super stream") && g.Chance(20):
		return g.on("createSuper", "x", g.Pick("2 3"))
	case strings.HasPrefix(stream, "x-") && !g.Feature("delete partitions"):
		g.missing = append(g.missing, "createSuper a x 3")
		return g.on("deleteSuper", "x")
	default:
		g.missing = append(g.missing, "create a "+stream)
		return g.on("delete", stream)
	}
}

func (g *generator) inspect() string {
	switch {
	case g.Feature("super stream") && g.Chance(30):
		return g.on("partitions", g.Pick("x x s"))
	case g.Feature("super stream") && g.Chance(40):
		return g.on("route", g.Pick("x x s"), g.Pick("0 1 2"))
	case !g.Feature("bursts") && !g.gaps() && g.Chance(70):
		return g.on("stats", g.stream())
	}
	return g.on("metadata", g.stream())
}
