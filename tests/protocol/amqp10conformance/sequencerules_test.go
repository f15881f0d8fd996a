//go:build full

package amqp10conformance

import (
	"regexp"
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

const differencesPage = "docs/reference/RABBITMQ-DIFFERENCES.md"

// mask hides the part of a result that differs on purpose. A step can show several such differences.
type mask struct {
	name       string
	in         sequence.Comparison
	page, text string // the page and its quote, or no page and the rule's reason
	// apply returns the line without that part, or an empty string to hide all of it.
	apply func(t sequence.Transcript, line string) string
}

var (
	firstAcquirer   = regexp.MustCompile(` ?first-acquirer=true`)
	inexactEstimate = regexp.MustCompile(` count=|rabbitmq:stream-filter |properties-filter |stream-offset-spec ulong`)
	departure       = regexp.MustCompile(`^detach |: (end|close|drop)$`)
	availableField  = regexp.MustCompile(` available=\d+`)
	deliveryCount   = regexp.MustCompile(` ?delivery-count=\d+\)`)
	consumerCount   = regexp.MustCompile(`^(\w+) consumer_count=`)
)

var masks = []mask{
	{"waiting-consumers", sequence.Peer, differencesPage,
		"A quorum queue's `consumer_count` includes the consumers that wait to become the single active one.",
		func(t sequence.Transcript, line string) string {
			if m := consumerCount.FindStringSubmatch(line); m != nil && declaredWith(t, m[1], "x-single-active-consumer") {
				return ""
			}
			return line
		}},
	{"active-flow", sequence.Peer, "",
		"The flow that activates a single active consumer has no available field, which is optional.",
		func(t sequence.Transcript, line string) string {
			if strings.Contains(line, "rabbitmq:active=true") && declaredWith(t, queueOf(line), "x-single-active-consumer") {
				return availableField.ReplaceAllString(line, "")
			}
			return line
		}},
	{"earlier-drain", sequence.Peer, "",
		"A flow that reports a change of activity does not repeat the drain flag. The receiver has already had the reply to that drain.",
		func(t sequence.Transcript, line string) string {
			if strings.Contains(line, "rabbitmq:active") && !strings.Contains(t.Last().Command, "drain=true") {
				return strings.Replace(line, " drain=true", "", 1)
			}
			return line
		}},
	{"stream-available", sequence.Peer, differencesPage,
		"For a stream, `available` counts all messages after the receiver's position.",
		func(t sequence.Transcript, line string) string {
			if slices.ContainsFunc(t.Commands(), inexactEstimate.MatchString) && declaredWith(t, queueOf(line), `"stream"`) {
				return availableField.ReplaceAllString(line, "")
			}
			return line
		}},
	{"classic-dead-letter-count", sequence.Peer, differencesPage,
		"A message that a classic queue dead-letters after a rejection has the `delivery-count` of its earlier failures",
		func(t sequence.Transcript, line string) string {
			if strings.Contains(line, `x-last-death-reason="rejected"`) && declaredWith(t, "q", `"classic"`) {
				return deliveryCount.ReplaceAllString(line, ")")
			}
			return line
		}},
}

func sequenceRules() []sequence.Rule {
	rules := []sequence.Rule{
		{Name: "idle-sender", In: sequence.Peer, Matches: idleSenderDetached, Page: differencesPage,
			Quote: "Deleting a queue detaches all its senders."},
		{Name: "interrupted-takeover", In: sequence.Peer, Matches: interruptedTakeover,
			Reason: "RabbitMQ can stop delivering if a receiver leaves before it has taken over. In Trine, the active consumer continues."},
		{Name: "deactivation-after-outcome", In: sequence.Peer, Matches: deactivationAfterOutcome,
			Reason: "RabbitMQ can omit the flow that reports a deactivation if the last outcome returns a message. Trine always sends it."},
		{Name: "echo-at-closed-window", In: sequence.Peer, SameState: true, Matches: echoAtClosedWindow,
			Reason: "A stream replies to echo at once if the session's window is exhausted, and RabbitMQ after the remaining deliveries. Both replies are correct."},
		{Name: "redelivered-after-crash", In: sequence.Faults, SameState: true, Matches: redeliveredAfterCrash, Page: differencesPage,
			Quote: "After a crash, `redelivered` can be set for some messages that were not delivered before."},
	}
	for _, m := range masks {
		rule := sequence.Rule{Name: m.name, In: m.in, Page: m.page, Quote: m.text, SameState: true,
			Matches: func(t sequence.Transcript) bool {
				return agreeWithMasks(t, m.in, "") && !agreeWithMasks(t, m.in, m.name)
			}}
		if m.page == "" {
			rule.Quote, rule.Reason = "", m.text
		}
		rules = append(rules, rule)
	}
	return rules
}

// agreeWithMasks reports whether the last results agree if all masks of a comparison are applied, except one.
func agreeWithMasks(t sequence.Transcript, in sequence.Comparison, except string) bool {
	return slices.Equal(masked(t, t.Last().Want, in, except), masked(t, t.Last().Got, in, except))
}

// maskedStep returns the last results after all masks of a comparison.
func maskedStep(t sequence.Transcript, in sequence.Comparison) sequence.Step {
	return sequence.Step{Want: masked(t, t.Last().Want, in, ""), Got: masked(t, t.Last().Got, in, "")}
}

func masked(t sequence.Transcript, lines []string, in sequence.Comparison, except string) (result []string) {
	for _, line := range lines {
		for _, m := range masks {
			if m.in&in != 0 && m.name != except && line != "" {
				line = m.apply(t, line)
			}
		}
		if line != "" {
			result = append(result, line)
		}
	}
	return result
}

// queueOf returns the queue that a result starts with, or that of its receiver.
func queueOf(line string) string {
	name, _, _ := strings.Cut(line, " ")
	if i := slices.IndexFunc(receiverSpecs, func(r receiverSpec) bool { return r.name == name }); i >= 0 {
		return receiverSpecs[i].queue
	}
	return strings.TrimPrefix(strings.TrimPrefix(name, "rest-"), "drain-")
}

func declaredWith(t sequence.Transcript, queue, argument string) bool {
	return slices.ContainsFunc(t, func(s sequence.Step) bool {
		return strings.HasPrefix(s.Command, "queue ${"+queue+"}") && strings.Contains(s.Command, argument)
	})
}

// idleSenderDetached matches if only Trine detaches the sender of a deleted queue.
func idleSenderDetached(t sequence.Transcript) bool {
	missing, extra := maskedStep(t, sequence.Peer).Differences()
	return t.Last().Command == `DELETE "/queues/${p}"` && len(missing) == 0 &&
		slices.Equal(extra, []string{"to-p detach(closed=true error=error(condition=:amqp:resource-deleted))"})
}

// interruptedTakeover matches if a receiver with a higher priority had to wait for the single active consumer, and a
// link has left since. Only that queue may differ, and Trine must not lack a delivery.
func interruptedTakeover(t sequence.Transcript) bool {
	missing, extra := maskedStep(t, sequence.Peer).Differences()
	differences := slices.Concat(missing, extra)
	if len(differences) == 0 || slices.ContainsFunc(missing, func(line string) bool { return strings.Contains(line, " #") }) {
		return false
	}
	queue := queueOf(differences[0])
	if !declaredWith(t, queue, "x-single-active-consumer") ||
		slices.ContainsFunc(differences, func(line string) bool { return queueOf(line) != queue }) {
		return false
	}
	waiting := slices.IndexFunc(t, func(s sequence.Step) bool {
		return strings.Contains(s.Command, "${"+queue+"}") && strings.Contains(s.Command, "rabbitmq:priority") &&
			len(s.Want) == 0 && len(s.Got) > 0 // Trine counts the consumer, and neither broker activates it
	})
	return waiting >= 0 && slices.ContainsFunc(t[waiting:].Commands(), departure.MatchString)
}

// deactivationAfterOutcome matches if only Trine reports a deactivation after an outcome other than accepted.
func deactivationAfterOutcome(t sequence.Transcript) bool {
	missing, extra := maskedStep(t, sequence.Peer).Differences()
	command := t.Last().Command
	return strings.HasPrefix(command, "resolve ") && !strings.Contains(command, "accepted()") && len(missing) == 0 &&
		len(extra) == 1 && strings.Contains(extra[0], "rabbitmq:active=false")
}

// echoAtClosedWindow matches if a script has narrowed a session's window, and only a stream's reply to an echo differs.
// Trine's reply must lie between two deliveries.
func echoAtClosedWindow(t sequence.Transcript) bool {
	step := t.Last()
	isFlow := func(line string) bool { return strings.Contains(line, " flow(") }
	isDelivery := func(line string) bool { return strings.Contains(line, " #") }
	i := slices.IndexFunc(step.Got, isFlow)
	if i < 1 || i == len(step.Got)-1 || len(step.Want) != len(step.Got) || !isDelivery(step.Got[i-1]) || !isDelivery(step.Got[i+1]) {
		return false
	}
	narrowed := slices.ContainsFunc(t.Commands(), func(command string) bool { return strings.Contains(command, "window ") })
	return narrowed && strings.Contains(step.Command, "echo=true") && !strings.Contains(step.Command, "drain=true") &&
		declaredWith(t, queueOf(step.Got[i]), `"stream"`) &&
		slices.Equal(slices.DeleteFunc(slices.Clone(step.Want), isFlow), slices.Delete(slices.Clone(step.Got), i, i+1))
}

// redeliveredAfterCrash matches if deliveries after a kill only lack first-acquirer.
func redeliveredAfterCrash(t sequence.Transcript) bool {
	return t.Fault() == "kill" && slices.EqualFunc(t.Last().Want, t.Last().Got, func(want, got string) bool {
		return got == want || got == firstAcquirer.ReplaceAllString(want, "")
	})
}
