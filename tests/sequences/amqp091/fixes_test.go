//go:build full

package amqp091

import (
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

const changelog = "CHANGELOG.md"

// fixes accepts the results that this build has corrected since the previous release.
var fixes = []sequence.Rule{
	{Name: "get-beside-exclusive-consumer", In: sequence.Release, Page: changelog, Quote: "`basic.get` failed on a queue with an exclusive consumer.",
		Matches: func(t sequence.Transcript) bool {
			c := sequence.Parse(t.Last().Command)
			return c.Verb == "get" && noLongerRefused(t.Last()) && containsLine(t.Commands(), "consume ", " "+c.Args[1]+" ", "exclusive=true")
		}},
	{Name: "exclusive-active-consumer", In: sequence.Release, Page: changelog, Quote: "refused consumers with the flag `exclusive`",
		Matches: func(t sequence.Transcript) bool {
			c := sequence.Parse(t.Last().Command)
			return c.Verb == "consume" && c.Bool("exclusive") && noLongerRefused(t.Last()) &&
				configured(t, c.Args[1], "type=quorum", "single-active-consumer")
		}},
	{Name: "messages-of-a-full-channel", In: sequence.Release, Page: changelog, Quote: "at its global prefetch kept further messages from idle consumers",
		Matches: func(t sequence.Transcript) bool {
			return slices.ContainsFunc([]string{"a", "b", "t"}, func(channel string) bool {
				return containsLine(t.Commands(), "qos "+channel, "global=true") && slices.ContainsFunc(differingQueues(t.Last()), func(queue string) bool {
					return containsLine(t.Commands(), "consume "+channel+" "+queue)
				})
			})
		}},
	{Name: "burst-for-a-waiting-consumer", In: sequence.Release, Page: changelog, Quote: "refused most of a burst although its consumers had room",
		Matches: func(t sequence.Transcript) bool {
			missing, extra := t.Last().Differences()
			return strings.Contains(t.Last().Command, " count=") && containsLine(missing, "refused ") && !containsLine(extra, "refused ") &&
				anyConfigured(t, queuesOf(extra, ""), "overflow=reject-publish")
		}},
	{Name: "order-of-returned-messages", In: sequence.Release, Page: changelog, Quote: "its messages returned in the order of publishing",
		Matches: func(t sequence.Transcript) bool {
			queue, want, got := firstReordered(t.Last())
			return queue != "" && returnedByClose(t, want) && returnedByClose(t, got)
		}},
}

func noLongerRefused(step sequence.Step) bool {
	return containsLine(step.Want, "closed with 403") && !containsLine(step.Got, "closed with ")
}

// returnedByClose reports whether a quorum queue had delivered the message of a delivery before a channel closed.
func returnedByClose(t sequence.Transcript, delivery string) bool {
	delivered := false
	for _, step := range t {
		if delivered && (sequence.Parse(step.Command).Verb == "close" || step.Command == "drain" || containsLine(step.Want, " closed with ")) {
			return true
		}
		delivered = delivered || slices.ContainsFunc(step.Want, func(line string) bool {
			return anyConfigured(t, queuesOf([]string{line}, ""), "type=quorum") && messageOf(line) == messageOf(delivery)
		})
	}
	return false
}
