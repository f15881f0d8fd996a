//go:build full

package rocketmq

import (
	"cmp"
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

// The places of messages that are not in the topics a and b are these prefixes, followed by a topic or a group.
const (
	halfPlace    = "half messages of "
	delayedPlace = "delayed messages of "
	retryPlace   = "retries of " // the group's retry topic, or its dead-letter topic
)

// popPlace returns the place of the messages that a pop group has yet to receive from a topic.
func popPlace(group, topic string) string { return "pops of " + group + " " + topic }

// account requires each confirmed message to be stored at the end, unless its topic was deleted or its transaction was
// rolled back. The groups that pop must also receive it. The session's notes have these forms:
//
//	tagged BODY TAG
//	confirmed BODY PLACE   also for a popped message that has become visible again
//	commit BODY TOPIC
//	rollback BODY TOPIC
//	popped BODY PLACE
func account(t sequence.Transcript, ledger *sequence.Ledger) {
	filters, tags := popFilters(t), map[string]string{}
	confirm := func(place, body string) {
		ledger.Confirm(place, body)
		for _, group := range popGroups {
			if filter, pops := filters[group]; pops && (place == "a" || place == "b") && (filter == "*" || slices.Contains(strings.Split(filter, "||"), tags[body])) {
				ledger.Confirm(popPlace(group, place), body)
			}
		}
	}
	for _, step := range t {
		for _, note := range step.Notes {
			switch words := strings.SplitN(note, " ", 3); words[0] {
			case "tagged":
				tags[words[1]] = words[2]
			case "confirmed":
				confirm(words[2], words[1])
			case "popped":
				ledger.Resolve(words[2], words[1], sequence.Delivered)
			case "commit":
				ledger.Resolve(halfPlace+words[2], words[1], "committed")
				confirm(words[2], words[1])
			case "rollback":
				ledger.Resolve(halfPlace+words[2], words[1], "rolled back")
			}
		}
		switch c := sequence.Parse(step.Command); {
		case c.Verb == "delete" && allMatch("code 0", step.Got...):
			for _, prefix := range []string{"", halfPlace, delayedPlace, popPlace("p", ""), popPlace(orderedGroup, "")} {
				ledger.ResolveAll(prefix+c.Args[0], "deleted with its topic")
			}
		case c.Verb == "pop" && c.Options["from"] == "end", c.Verb == "reset" && c.Options["to"] == "end":
			ledger.ResolveAll(popPlace(c.Args[0], c.Args[1]), "skipped by a group that starts at the end")
		case c.Verb == "read" && step.Drain:
			resolveStored(ledger, placeOf(c.Args[0]), step.Got)
		case c.Verb == "view" && step.Drain:
			resolveStored(ledger, delayedPlace+c.Args[0], step.Got)
		}
	}
}

var popGroups = []string{"p", orderedGroup}

// popFilters returns the tag expression of each group that pops. It omits those with an SQL filter, which the
// accounting does not evaluate.
func popFilters(t sequence.Transcript) map[string]string {
	filters := map[string]string{}
	for _, command := range t.Commands() {
		if c := sequence.Parse(command); c.Verb == "pop" && !c.Has("sql") {
			_, filters[c.Args[0]] = filterOf(c)
		}
	}
	return filters
}

func resolveStored(ledger *sequence.Ledger, place string, results []string) {
	for _, line := range results {
		if body, _, ok := strings.Cut(line, " at "); ok {
			ledger.Resolve(place, body, sequence.Stored)
		}
	}
}

// placeOf returns the place of the messages that a topic stores.
func placeOf(topic string) string {
	if at := strings.LastIndex(topic, "%"); at >= 0 {
		return retryPlace + topic[at+1:]
	}
	return topic
}

// drainCommands commits the open transactions, so that the next round finds their messages.
func drainCommands(t sequence.Transcript, missing []*sequence.Entry) (commands []string) {
	for _, e := range missing {
		if strings.HasPrefix(e.Place, halfPlace) {
			commands = append(commands, "end 0 commit")
		}
	}
	if len(commands) > 0 {
		return commands
	}
	for _, place := range sequence.Places(missing) {
		if topic, ok := strings.CutPrefix(place, delayedPlace); ok {
			commands = append(commands, "view "+topic)
		} else if group, ok := strings.CutPrefix(place, retryPlace); ok {
			commands = append(commands, "read %RETRY%"+group, "read %DLQ%"+group)
		} else if words := strings.Fields(place); len(words) > 1 {
			commands = append(commands, "pop-all "+words[2]+" "+words[3]+" tag="+cmp.Or(popFilters(t)[words[2]], "*"))
		} else {
			commands = append(commands, "read "+place)
		}
	}
	return commands
}
