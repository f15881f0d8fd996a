//go:build full

package rocketmq

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

const (
	manual      = "docs/rocketmq/COMPATIBILITY.md"
	differences = "docs/reference/ROCKETMQ-DIFFERENCES.md"
)

var rules = []sequence.Rule{
	{
		Name: "missing-queue", In: sequence.Peer, Page: differences, SameState: true,
		Quote:   "A request for a queue that does not exist fails with SYSTEM_ERROR or TOPIC_NOT_EXIST.",
		Matches: anyOf(differs("send|pull|pop", "code (16|29)", "code (1|17)"), differs("offset|range", "code (22|0 offset=0)", "code (1|17)")),
	},
	{
		Name: "commit-to-missing-queue", In: sequence.Peer, Page: differences,
		Quote:   "RocketMQ returns INVALID_PARAMETER for a send or a pull, and accepts requests for offsets.",
		Matches: differs("commit", "code 0", "code 1"),
	},
	{
		Name: "missing-retry-topic", In: sequence.Peer, SameState: true,
		Reason:  "RocketMQ also creates a group's retry topic with its first dead letter. A pull finds no message on either broker.",
		Matches: differs(`pull . %\w+%.`, "code (16|19 nextBeginOffset=0 minOffset=0 maxOffset=0)", "code 17"),
	},
	{
		Name: "removed-queue", In: sequence.Peer, Page: differences,
		Quote:   "A consumer can still pull, pop and acknowledge the messages of a queue beyond `readQueueNums`.",
		Matches: anyOf(differs("pull|pop", "code 29", `code (0|19|21|210)\b.*|[mw]\d.*|committed \d`), differs("ack|extend|release", "code 13", `code 0|[mw]\d.*`)),
	},
	{
		Name: "pop-from-removed-queue", In: sequence.Peer, Page: manual,
		Quote: "A pop from all queues also reads those beyond `readQueueNums`",
		Matches: func(t sequence.Transcript) bool {
			missing, extra := t.Last().Differences()
			return allMatch(`pop . . -1.*|release .*`, t.Last().Command) && hasUnreadableQueue(t) &&
				allMatch(`[mw]\S+ reconsumed=\d|code 0`, extra...) && (len(missing) == 0 || allMatch("code 210", missing...))
		},
	},
	{
		Name: "read-only-topic", In: sequence.Peer, Page: manual,
		Quote:   "A send to a topic without write permission fails with NO_PERMISSION.",
		Matches: differs("send", "code (0|29)|queue .*|transaction .*", "code 16"),
	},
	{
		Name: "no-match-at-the-end", In: sequence.Peer, Page: differences, SameState: true,
		Quote:   "If a filter skips all remaining messages of a queue, a pull returns PULL_NOT_FOUND instead of PULL_RETRY_IMMEDIATELY.",
		Matches: equalAfter("pull", replacement{`^code 20 `, "code 19 "}),
	},
	{
		Name: "offset-in-empty-queue", In: sequence.Peer, SameState: true,
		Reason: "A group without an offset gets 0 in an empty queue, and QUERY_NOT_FOUND in RocketMQ. Consumers start at the same message.",
		Matches: func(t sequence.Transcript) bool {
			return !strings.Contains(t.Last().Command, "zero=false") && differs("offset", "code 22", "code 0 offset=0")(t)
		},
	},
	{
		Name: "properties-of-committed-message", In: sequence.Peer, SameState: true,
		Reason:  "RocketMQ leaves its internal properties REAL_TOPIC and REAL_QID in the message. They repeat its topic and queue.",
		Matches: equalAfter("pull|read", realTopic),
	},
	{
		Name: "highest-delay-level", In: sequence.Peer, Page: differences, SameState: true,
		Quote:   "the message's property `DELAY` keeps the requested level",
		Matches: equalAfter("pull|read", realTopic, highestLevel),
	},
	{
		Name: "time-of-dead-letter", In: sequence.Peer, Page: differences, SameState: true,
		Quote:   "The dead letter of a scheduled message does not have the property `TIMER_DELIVER_MS`.",
		Matches: equalAfter("pull|read", realTopic, highestLevel, replacement{`(at %DLQ%.*) TIMER_DELIVER_MS`, "$1"}),
	},
	{
		Name: "message-for-removed-queue", In: sequence.Peer, Page: manual,
		Quote: "Delayed messages and open transactions use the remaining queues.",
		Matches: func(t sequence.Transcript) bool {
			missing, extra := t.Last().Differences()
			if len(missing) != 1 || len(extra) != 1 || !allMatch(`queue [ab]/\d ends at \d+`, missing[0], extra[0]) {
				return false
			}
			topic, queue, _ := strings.Cut(strings.Fields(missing[0])[1], "/")
			writeQueues := 0
			for _, step := range t {
				if c := sequence.Parse(step.Command); c.Verb == "topic" && c.Args[0] == topic {
					writeQueues = c.Int("write", 0)
				}
			}
			return number(queue) >= writeQueues
		},
	},
	{
		// The session cannot receive the announcement right after the reset if the group may not pull.
		Name: "unannounced-reset", In: sequence.Peer | sequence.Release, Page: differences,
		Quote: "A pull from the new offset succeeds, whereas RocketMQ 5 responds with PULL_OFFSET_MOVED.",
		Matches: func(t sequence.Transcript) bool {
			c := sequence.Parse(t.Last().Command)
			moved := c.Verb == "pull" && strings.HasPrefix(t.Last().Want[0], "code 21") || c.Verb == "offset"
			return moved && hasCommands(t, `(group `+c.Args[0]+` .*consume=false|topic `+c.Args[1]+` .*perm=2)`, "reset "+c.Args[0]+" "+c.Args[1]+" .*")
		},
	},
	{
		Name: "delivery-count-restarts", In: sequence.Peer, Page: differences,
		Quote: "After a deletion or an offset reset, an ordered pop group counts a message's deliveries from zero.",
		Matches: func(t sequence.Transcript) bool {
			return equalAfter("pop o|release o", replacement{`reconsumed=\d`, ""})(t) && hasCommands(t, "pop o .*", "delete .|delete-group o|reset o .*")
		},
	},
	{
		Name: "pop-after-deletion", In: sequence.Peer, Page: differences,
		Quote: "RocketMQ keeps ordered queues blocked and redelivers retries if the name is used again.",
		Matches: func(t sequence.Transcript) bool {
			c := sequence.Parse(t.Last().Command)
			if c.Verb != "pop" && c.Verb != "release" {
				return false
			}
			missing, extra := t.Last().Differences()
			blocked := c.Args[0] == orderedGroup && len(extra) > 0 && (len(missing) == 0 || allMatch("code 210", missing...))
			retried := c.Args[0] != orderedGroup && allMatch(`\S+ reconsumed=[1-9]|code 0`, missing...) && (len(extra) == 0 || allMatch("code 210", extra...))
			return (blocked || retried) && hasCommands(t, "pop "+c.Args[0]+" .*", "delete .|delete-group "+c.Args[0])
		},
	},
	{
		Name: "redeliveries-before-new-messages", In: sequence.Peer,
		Reason: "An unordered pop returns either redeliveries or new messages, and RocketMQ both. The others follow in the next pop.",
		Matches: func(t sequence.Transcript) bool {
			c := sequence.Parse(t.Last().Command)
			missing, extra := t.Last().Differences()
			redelivered := slices.ContainsFunc(t.Last().Got, func(line string) bool { return allMatch(`\S+ reconsumed=[1-9]`, line) })
			return c.Verb == "pop" && c.Args[0] != orderedGroup && redelivered && len(extra) == 0 && allMatch(`\S+ reconsumed=0`, missing...)
		},
	},
}

// replacement is a regular expression, and the text that replaces its matches.
type replacement struct{ pattern, text string }

var (
	realTopic    = replacement{`REAL_QID=\d REAL_TOPIC=[ab] (.*TRAN_MSG=)`, "$1"}
	highestLevel = replacement{`DELAY=[3-9]`, "DELAY=highest"}
)

// hasCommands reports whether the script has commands that match the patterns, in this order.
func hasCommands(t sequence.Transcript, patterns ...string) bool {
	for _, step := range t {
		if len(patterns) > 0 && allMatch(patterns[0], step.Command) {
			patterns = patterns[1:]
		}
	}
	return len(patterns) == 0
}

// hasUnreadableQueue reports whether a topic now has fewer read queues than it has ever had queues.
func hasUnreadableQueue(t sequence.Transcript) bool {
	read, most := map[string]int{}, map[string]int{}
	for _, step := range t {
		if c := sequence.Parse(step.Command); c.Verb == "topic" {
			topic := c.Args[0]
			read[topic] = c.Int("read", 0)
			most[topic] = max(most[topic], read[topic], c.Int("write", 0))
		}
	}
	return !maps.Equal(read, most)
}

type matcher = func(sequence.Transcript) bool

func anyOf(matchers ...matcher) matcher {
	return func(t sequence.Transcript) bool {
		return slices.ContainsFunc(matchers, func(matches matcher) bool { return matches(t) })
	}
}

// allMatch reports whether there are lines, and the pattern matches the whole of each.
func allMatch(pattern string, lines ...string) bool {
	whole := regexp.MustCompile("^(" + pattern + ")$")
	return len(lines) > 0 && !slices.ContainsFunc(lines, func(line string) bool { return !whole.MatchString(line) })
}

// differs matches a command for which all results of the reference and of Trine have the given patterns.
func differs(command, want, got string) matcher {
	return func(t sequence.Transcript) bool {
		step := t.Last()
		return allMatch("("+command+") .*", step.Command) && allMatch(want, step.Want...) && allMatch(got, step.Got...)
	}
}

// equalAfter matches a command whose results agree after the replacements.
func equalAfter(command string, replacements ...replacement) matcher {
	normalize := func(lines []string) string {
		text := strings.Join(lines, "\n")
		for _, r := range replacements {
			text = regexp.MustCompile(r.pattern).ReplaceAllString(text, r.text)
		}
		return text
	}
	return func(t sequence.Transcript) bool {
		step := t.Last()
		return allMatch("("+command+") .*", step.Command) && normalize(step.Want) == normalize(step.Got)
	}
}
