//go:build full

package mqttconformance

import (
	"regexp"
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

const mqttPage, choicesPage = "docs/rabbitmq/MQTT.md", "docs/internals/MQTT-CONFORMANCE.md"

// choice is a harmless difference from Mosquitto. Its function removes it from the last step's results.
type choice struct {
	name, quote string
	remove      func(t sequence.Transcript, want, got []string) ([]string, []string)
}

var choices = []choice{
	{"no-subscribers", "| Reason code 0x10 (no matching subscribers) |", func(_ sequence.Transcript, want, got []string) ([]string, []string) {
		if slices.ContainsFunc(got, isPublish) {
			return want, got
		}
		if !slices.ContainsFunc(got, func(line string) bool { return strings.HasSuffix(line, "PUBACK Reason=10") }) {
			want = replace(want, `PUBACK Reason=10`, "PUBACK")
		}
		return want, replace(got, `PUBREC Reason=10`, "PUBREC")
	}},
	{"offline-qos-0", "| QoS 0 message for an offline session | stored | dropped |", func(t sequence.Transcript, want, got []string) ([]string, []string) {
		words := strings.Fields(t.Last().Command)
		stored := func(line string) bool {
			return strings.HasPrefix(line, words[1]+" PUBLISH") && !strings.Contains(line, "QoS=")
		}
		if words[0] == "connect" && !slices.ContainsFunc(want, stored) {
			got = slices.DeleteFunc(got, stored)
		}
		return want, got
	}},
	{"shared-redelivery", "| DUP flag when that member gets the message again | not set | set |", func(_ sequence.Transcript, want, got []string) ([]string, []string) {
		return replace(want, `(PUBLISH s .*) Dup=true`, "$1"), got
	}},
	{"changed-subscription", "| Subscription that changes while a message waits or is unacknowledged |", func(t sequence.Transcript, want, got []string) ([]string, []string) {
		if !resubscribed(t) {
			return want, got
		}
		const options = `(Dup=true.*?)( Retain=true)?( SubscriptionIDs=\S+|( User=\S+)?$)`
		return replace(want, options, "$1$4"), replace(got, options, "$1$4")
	}},
	{"overlapping-subscriptions", "| Overlapping subscriptions in 5.0 | one message | one for each subscription |", mergeOverlaps},
}

var rules = append(choiceRules(), []sequence.Rule{
	{
		Name: "delayed-will", In: sequence.Peer, Page: choicesPage,
		Quote:   "A delayed will is published when its session ends, even if the Will Delay Interval has not passed.",
		Matches: hasWillOfEndedSession,
	},
	{
		Name: "receive-maximum", In: sequence.Peer, Page: choicesPage,
		Quote:   "A client gets no more unacknowledged messages than its Receive Maximum.",
		Matches: exceedsReceiveMaximum,
	},
	{
		Name: "message-for-a-full-client", In: sequence.Peer, Page: choicesPage,
		Quote: "A client gets no more unacknowledged messages than its Receive Maximum.",
		Matches: func(t sequence.Transcript) bool {
			missing, extra := t.Last().Differences()
			return len(extra) == 0 && len(missing) > 0 && len(matching(missing, " PUBLISH .*QoS=")) == len(missing) &&
				!slices.ContainsFunc(missing, func(line string) bool { return !atReceiveMaximum(t, strings.Fields(line)[0]) })
		},
	},
	{
		Name: "queued-before-unsubscribe", In: sequence.Release,
		Reason: "Releases before 0.14.0 discard the messages that wait for a removed subscription.",
		Matches: func(t sequence.Transcript) bool {
			client := sequence.Parse(t.Last().Command).Args[0]
			_, extra := t.Last().Differences()
			return len(filtersOf(t, "unsubscribe", client)) > 0 && len(matching(extra, "^"+client+" PUBLISH t")) > 0
		},
	},
	{
		Name: "changed-subscription-of-waiting-message", In: sequence.Peer, Page: choicesPage,
		Quote: "| Subscription that changes while a message waits or is unacknowledged |",
		Matches: func(t sequence.Transcript) bool {
			c := sequence.Parse(t.Last().Command)
			missing, extra := t.Last().Differences()
			extra = slices.DeleteFunc(extra, func(line string) bool { // the QoS 0 messages that an offline session has stored
				return c.Verb == "connect" && strings.HasPrefix(line, c.Args[0]+" PUBLISH t") && !strings.Contains(line, "QoS=")
			})
			lines, pattern := slices.Concat(missing, extra), "^"+c.Args[0]+" PUBLISH s "
			if len(matching(t.Commands(), "^connect "+c.Args[0]+" .*Manual.*ReceiveMaximum")) > 0 {
				pattern = "^" + c.Args[0] + " PUB(LISH|REL)"
			}
			return (c.Verb == "connect" || c.Verb == "ack") && resubscribed(t) && len(missing) > 0 && len(matching(lines, pattern)) == len(lines)
		},
	},
	{
		Name: "release-of-expired-message", In: sequence.Peer, Page: choicesPage,
		Quote: "A resumed session gets an unanswered PUBREL again, even if its message has expired.",
		Matches: func(t sequence.Transcript) bool {
			missing, extra := t.Last().Differences()
			expired := matching(t.Commands(), `^publish .*QoS=2.*MessageExpiry=1\b`)
			return strings.HasPrefix(t.Last().Command, "connect ") && len(expired) > 0 && len(missing) == 0 &&
				len(extra) > 0 && len(matching(extra, " PUBREL$")) == len(extra)
		},
	},
	{
		Name: "expired-message-and-receive-maximum", In: sequence.Peer, Page: choicesPage,
		Quote:   "A message that expires before it is sent does not count toward the Receive Maximum.",
		Matches: replacesExpiredMessage,
	},
	{
		Name: "order-of-shared-redelivery", In: sequence.Peer, Page: choicesPage,
		Quote:   "| Position of that message among the session's other unacknowledged messages | can change |",
		Matches: acknowledgedAnotherRedelivery,
	},
	{
		Name: "dup-after-crash", In: sequence.Faults, Page: mqttPage, SameState: true,
		Quote: "After a crash, messages that were not sent before can also have the DUP flag.",
		Matches: func(t sequence.Transcript) bool {
			got := replace(slices.Clone(t.Last().Got), ` \(not sent before with this ID\)(.*) Dup=true`, "$1")
			return t.Fault() == "kill" && slices.Equal(t.Last().Want, got)
		},
	},
	{
		Name: "repeated-will", In: sequence.Faults, Page: mqttPage,
		Quote: "Wills are published at least once.",
		Matches: func(t sequence.Transcript) bool {
			missing, extra := t.Last().Differences()
			return t.Fault() != "" && len(missing) == 0 && len(extra) > 0 && !slices.ContainsFunc(extra, func(line string) bool {
				repeated := isPublish(line) && !strings.Contains(line, "QoS=2") && slices.ContainsFunc(t, func(s sequence.Step) bool { return slices.Contains(s.Want, line) })
				return !repeated || len(matching(t.Commands(), "Will.Payload="+strings.Fields(line)[3]+" ")) == 0
			})
		},
	},
}...)

// replacesExpiredMessage reports whether only Trine has sent a resumed session the messages that follow an expired one,
// within the client's Receive Maximum.
func replacesExpiredMessage(t sequence.Transcript) bool {
	c := sequence.Parse(t.Last().Command)
	expired := slices.IndexFunc(t.Commands(), regexp.MustCompile(`^publish .*QoS=[12].*MessageExpiry=1\b`).MatchString)
	if c.Verb != "connect" || !c.Has("ReceiveMaximum") || expired < 0 {
		return false
	}
	missing, extra := t.Last().Differences()
	for _, line := range matching(extra, " PUBLISH ") {
		payload := regexp.QuoteMeta(strings.Fields(line)[3])
		deliveries := 0
		for _, step := range t {
			deliveries += len(matching(step.Got, "^"+c.Args[0]+` PUBLISH \S+ `+payload+`\b`))
		}
		if deliveries > 1 || len(matching(t[:expired].Commands(), `^publish \S+ \S+ `+payload+`\b`)) > 0 {
			return false
		}
	}
	unexpired := slices.DeleteFunc(matching(extra, "^"+c.Args[0]+" PUB(LISH|REL)"), func(line string) bool {
		return strings.Contains(line, "MessageExpiry=short")
	})
	withinLimit := !c.Bool("Manual") || len(matching(t.Last().Got, "^"+c.Args[0]+" PUBLISH .*QoS=")) <= c.Int("ReceiveMaximum", 0)
	return len(missing) == 0 && len(extra) > 0 && len(unexpired) == len(extra) && withinLimit
}

// acknowledgedAnotherRedelivery reports whether a client has acknowledged only the first of several redeliveries, which
// was the shared subscription's message on one broker and another message on the other.
func acknowledgedAnotherRedelivery(t sequence.Transcript) bool {
	c := sequence.Parse(t.Last().Command)
	client := c.Args[0]
	last := t.Last()
	last.Want = replace(slices.Clone(last.Want), `(PUBLISH s .*) Dup=true`, "$1")
	missing, extra := last.Differences()
	swapped := matching(slices.Concat(missing, extra), "^"+client+" PUBLISH ")
	if c.Verb != "connect" || len(missing) != 1 || len(extra) != 1 || len(swapped) != 2 || len(matching(swapped, " PUBLISH s ")) != 1 {
		return false
	}
	either := "^" + client + ` PUBLISH \S+ (` + strings.Fields(swapped[0])[3] + "|" + strings.Fields(swapped[1])[3] + ") "
	for i, step := range t {
		if strings.HasPrefix(step.Command, "connect "+client+" ") && len(matching(step.Got, either)) == 2 {
			return slices.Contains(t[i:].Commands(), "ack "+client+" 1")
		}
	}
	return false
}

// hasWillOfEndedSession reports whether only Trine has delivered a delayed will whose session has ended.
func hasWillOfEndedSession(t sequence.Transcript) bool {
	_, extra := t.Last().Differences()
	for i, step := range t {
		c := sequence.Parse(step.Command)
		if !c.Has("Will.WillDelay") || len(matching(extra, `PUBLISH \S+ `+c.Options["Will.Payload"]+`\b`)) == 0 {
			continue
		}
		later := matching(t[i+1:].Commands(), "^(connect "+c.Args[0]+" |disconnect "+c.Args[0]+" .*SessionExpiry=0)")
		return c.Int("SessionExpiry", 0) <= 1 || len(later) > 0 && !strings.Contains(later[0], "CleanStart=false")
	}
	return false
}

func matching(lines []string, pattern string) []string {
	expression := regexp.MustCompile(pattern)
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !expression.MatchString(line) })
}

// choiceRules returns a rule for each choice. One step can show several, so a rule also removes the preceding ones.
func choiceRules() (rules []sequence.Rule) {
	for i, c := range choices {
		matches := func(t sequence.Transcript) bool {
			want, got := slices.Clone(t.Last().Want), slices.Clone(t.Last().Got)
			for _, c := range choices[:i+1] {
				want, got = c.remove(t, want, got)
			}
			return slices.Equal(want, got)
		}
		rules = append(rules, sequence.Rule{Name: c.name, In: sequence.Peer, Page: choicesPage, Quote: c.quote, SameState: true, Matches: matches})
	}
	return rules
}

// exceedsReceiveMaximum reports whether only Mosquitto has sent a client more messages than it can take.
func exceedsReceiveMaximum(t sequence.Transcript) bool {
	c := sequence.Parse(t.Last().Command)
	connects := matching(t.Commands(), "^connect "+c.Args[0]+" ")
	if c.Verb != "connect" && c.Verb != "ack" || len(connects) == 0 {
		return false
	}
	connect := sequence.Parse(connects[len(connects)-1])
	free, pattern := connect.Int("ReceiveMaximum", 0), " PUB(LISH .*QoS=|REL)"
	if c.Verb == "ack" {
		pattern = " PUBLISH .*QoS="
		if c.Args[1] == "1" {
			free = min(free, 1)
		}
		free -= len(matching(t.Last().Got, " PUBREL")) // these packet IDs are still in use
	}
	sent := func(lines []string) int { return len(matching(lines, "^"+c.Args[0]+pattern)) }
	return connect.Bool("Manual") && connect.Has("ReceiveMaximum") && sent(t.Last().Want) > free && sent(t.Last().Got) <= free
}

// atReceiveMaximum reports whether a manual client has as many unanswered packets from Trine as its Receive Maximum.
func atReceiveMaximum(t sequence.Transcript, client string) bool {
	limit, unanswered := 0, 0
	for _, step := range t {
		switch c := sequence.Parse(step.Command); {
		case c.Args[0] != client:
		case c.Verb == "connect":
			limit, unanswered = 0, 0
			if c.Bool("Manual") {
				limit = c.Int("ReceiveMaximum", 0)
			}
		case c.Verb == "ack" && c.Args[1] == "1":
			unanswered = max(unanswered-1, 0)
		case c.Verb == "ack":
			unanswered = 0
		}
		unanswered += len(matching(step.Got, "^"+client+" PUB(LISH .*QoS=|REL)"))
	}
	return limit > 0 && unanswered == limit
}

func isPublish(line string) bool { return strings.Contains(line, " PUBLISH ") }

func replace(lines []string, pattern, replacement string) []string {
	expression := regexp.MustCompile(pattern)
	for i, line := range lines {
		lines[i] = expression.ReplaceAllString(line, replacement)
	}
	return lines
}

// filtersOf returns the filters of a client's commands with a verb.
func filtersOf(t sequence.Transcript, verb, client string) (filters []string) {
	for _, step := range t {
		if c := sequence.Parse(step.Command); c.Verb == verb && c.Args[0] == client {
			filters = append(filters, c.Args[1])
		}
	}
	return filters
}

// resubscribed reports whether the client of the last command has replaced or removed a subscription.
func resubscribed(t sequence.Transcript) bool {
	client := sequence.Parse(t.Last().Command).Args[0]
	filters := slices.Concat(filtersOf(t, "subscribe", client), filtersOf(t, "unsubscribe", client))
	return len(slices.Compact(slices.Sorted(slices.Values(filters)))) < len(filters)
}

// mergeOverlaps removes the deliveries to clients whose filters overlap, if Trine has sent each message once, and with
// at least the QoS of Mosquitto's copies. Mosquitto may have dropped a message for an offline session as one with QoS 0.
func mergeOverlaps(t sequence.Transcript, want, got []string) ([]string, []string) {
	qos := func(line string) int { return sequence.Parse(line).Int("QoS", 0) }
	for _, client := range clientNames {
		if !overlap(filtersOf(t, "subscribe", client)) {
			continue
		}
		merged := []string{client + " PUBREL"}
		for _, line := range matching(got, "^"+client+" PUBLISH ") {
			message := "^" + regexp.QuoteMeta(strings.Join(strings.Fields(line)[:4], " ")) + "( |$)"
			copies, own := matching(want, message), matching(got, message)
			expected := len(copies) > 0 || strings.HasPrefix(t.Last().Command, "connect "+client)
			once := len(own) == 1 || strings.Contains(line, `""`) // empty messages cannot be told apart
			if expected && once {
				merged = append(append(merged, line), slices.DeleteFunc(copies, func(other string) bool { return qos(other) > qos(line) })...)
			}
		}
		isMerged := func(line string) bool { return slices.Contains(merged, line) }
		want, got = slices.DeleteFunc(want, isMerged), slices.DeleteFunc(got, isMerged)
	}
	return want, got
}

// overlap reports whether the filters are not all from one of the disjoint sets.
func overlap(filters []string) bool {
	return !slices.ContainsFunc(disjointFilters, func(set string) bool {
		return !slices.ContainsFunc(filters, func(filter string) bool { return filter[0] != '$' && !slices.Contains(strings.Fields(set), filter) })
	})
}
