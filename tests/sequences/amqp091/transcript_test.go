//go:build full

package amqp091

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"trine/tests/support/sequence"
)

// The rules use these functions to examine a transcript.

func replace(lines []string, pattern *regexp.Regexp, replacement string) (replaced []string) {
	for _, line := range lines {
		replaced = append(replaced, pattern.ReplaceAllString(line, replacement))
	}
	return replaced
}

// equalExcept reports whether the results of both brokers are equal once a pattern is replaced.
func equalExcept(step sequence.Step, pattern *regexp.Regexp, replacement string) bool {
	return slices.Equal(replace(step.Want, pattern, replacement), replace(step.Got, pattern, replacement))
}

// onlyReasonsDiffer reports whether a script has a TTL of 0, and a step's results differ only in whether dead letters
// have expired or exceeded a limit.
func onlyReasonsDiffer(t sequence.Transcript, step sequence.Step) bool {
	return (containsLine(t.Commands(), "message-ttl=0") || containsLine(t.Commands(), "expiration=0")) && equalExcept(step, limitOrExpiry, "")
}

// containsLine reports whether one of the lines contains all parts.
func containsLine(lines []string, parts ...string) bool {
	return slices.ContainsFunc(lines, func(line string) bool {
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) })
	})
}

// configured reports whether a declaration or a policy of a queue has had all these options.
func configured(t sequence.Transcript, queue string, options ...string) bool {
	return containsLine(t.Commands(), append(options, "declare "+queue)...) || containsLine(t.Commands(), append(options, "policy "+queue)...)
}

func anyConfigured(t sequence.Transcript, queues []string, options ...string) bool {
	return slices.ContainsFunc(queues, func(queue string) bool { return configured(t, queue, options...) })
}

// queuesOf returns the queue of each delivery that contains a text.
func queuesOf(results []string, text string) (queues []string) {
	for _, line := range results {
		if queue, _, ok := strings.Cut(line, "/"); ok && len(queue) == 2 && strings.Contains(line, text) {
			queues = append(queues, queue)
		}
	}
	return queues
}

// ready returns the numbers of ready messages in the last of a step's results.
func ready(results []string) map[string]string {
	counts := map[string]string{}
	if len(results) == 0 {
		return counts
	}
	for queue, state := range sequence.Parse(results[len(results)-1]).Options {
		counts[queue], _, _ = strings.Cut(state, "/")
	}
	return counts
}

// differingQueues returns the queues whose deliveries or lengths differ in a step.
func differingQueues(step sequence.Step) []string {
	missing, extra := step.Differences()
	queues := queuesOf(append(missing, extra...), "")
	for queue, count := range ready(step.Want) {
		if ready(step.Got)[queue] != count {
			queues = append(queues, queue)
		}
	}
	return queues
}

// firstReordered returns the first results that differ, if they are deliveries of different messages from one queue.
func firstReordered(step sequence.Step) (queue, want, got string) {
	for i := range min(len(step.Want), len(step.Got)) {
		want, got = step.Want[i], step.Got[i]
		queues := queuesOf([]string{want, got}, "")
		if len(queues) == 2 && queues[0] == queues[1] && messageOf(want) != messageOf(got) {
			return queues[0], want, got
		} else if want != got && len(queues) < 2 {
			break
		}
	}
	return "", "", ""
}

func messageOf(delivery string) string { return strings.Fields(delivery)[1] }

// lastConsumer returns who received the message of a delivery before the last step.
func lastConsumer(t sequence.Transcript, queue, delivery string) (consumer string) {
	for _, step := range t[:len(t)-1] {
		for _, line := range step.Want {
			if strings.HasPrefix(line, queue+"/") && messageOf(line) == messageOf(delivery) {
				consumer = strings.Fields(line)[0]
			}
		}
	}
	return consumer
}

// closedWithSeveralConsumers reports whether a channel has closed after it had received messages from a queue through
// several consumers. Each basic.get counts as one.
func closedWithSeveralConsumers(t sequence.Transcript, queue string) bool {
	for _, channel := range []string{"a", "b", "t"} {
		consumers := map[string]bool{}
		for i, step := range t {
			if step.Command == "close "+channel || containsLine(step.Want, channel+" channel closed") {
				if len(consumers) > 1 {
					return true
				}
				clear(consumers)
			}
			for _, line := range step.Want {
				if name := strings.Fields(line)[0]; strings.HasPrefix(name, queue+"/"+channel) && !strings.HasSuffix(name, "-auto") {
					consumers[name] = true
				} else if name == queue+"/get" && step.Command == "get "+channel+" "+queue {
					consumers[strconv.Itoa(i)] = true
				}
			}
		}
	}
	return false
}

// differsWithConsumerPriorities reports whether the last step differs for a queue of the given type that has a single
// active consumer, and consumers with priorities.
func differsWithConsumerPriorities(t sequence.Transcript, queueType string) bool {
	return slices.ContainsFunc(differingQueues(t.Last()), func(queue string) bool {
		return configured(t, queue, queueType, "single-active-consumer") && containsLine(t.Commands(), "consume ", " "+queue+" ", "priority=")
	})
}

// requeues reports whether a step can return messages to their queues.
func requeues(step sequence.Step) bool {
	verb := sequence.Parse(step.Command).Verb
	return slices.Contains([]string{"nack", "reject", "recover", "close", "commit"}, verb) || containsLine(step.Want, " closed with ")
}

// expiresBehindOthers reports whether a step lets messages expire at once, while RabbitMQ has others before them.
func expiresBehindOthers(previous, step sequence.Step) bool {
	c := sequence.Parse(step.Command)
	if c.Options["expiration"] != "0" && (c.Verb != "policy" || c.Options["message-ttl"] != "0") {
		return false
	}
	for queue, count := range ready(previous.Want) {
		if count != "0" && (queue == c.Args[0] || isExchange(c.Args[0])) {
			return true
		}
	}
	return c.Has("channel") // the commit comes later
}

// expiresBehindOlderMessages reports whether the last step publishes to a queue whose TTL is 0, and only RabbitMQ keeps
// the messages. That queue must have ready messages from before its policy.
func expiresBehindOlderMessages(t sequence.Transcript) bool {
	step := t.Last()
	if !strings.HasPrefix(step.Command, "publish ") {
		return false
	}
	return slices.ContainsFunc(differingQueues(step), func(queue string) bool {
		before := ready(t[len(t)-2].Want)[queue]
		return containsLine(t.Commands(), "policy "+queue, "message-ttl=0") && before != "0" && ready(step.Got)[queue] == before
	})
}

// receivedFromDeletedQueue reports whether a channel is still open that had received a message to acknowledge from a
// queue before that was deleted.
func receivedFromDeletedQueue(t sequence.Transcript, channel string) (deleted bool) {
	var queues []string
	for _, step := range t {
		c := sequence.Parse(step.Command)
		if step.Command == "close "+channel || containsLine(step.Want, channel+" channel closed") {
			queues, deleted = nil, false
		} else if c.Verb == "delete" && containsLine(step.Want, "deleted ") && slices.Contains(queues, c.Args[0]) {
			deleted = true
		}
		for _, line := range step.Want {
			if !strings.Contains(line, "-auto ") && !strings.HasSuffix(line, " canceled") {
				queues = append(queues, queuesOf([]string{line}, "/"+channel)...)
			}
		}
	}
	return deleted
}

// automaticConsumerTookTurn reports whether two consumers of one queue share a global prefetch, and a message went to a
// different one on each broker. If only one of them acknowledges, that decides how many further messages fit.
func automaticConsumerTookTurn(t sequence.Transcript) bool {
	missing, extra := t.Last().Differences()
	for _, want := range missing {
		for _, got := range extra {
			if len(queuesOf([]string{want, got}, "")) < 2 {
				continue
			}
			source, channel := want[:len("q1/a")], want[len("q1/"):len("q1/a")]
			if strings.HasPrefix(got, source) && messageOf(want) == messageOf(got) && containsLine(t.Commands(), "qos "+channel, "global=true") &&
				strings.Contains(want, "-auto ") != strings.Contains(got, "-auto ") {
				return true
			}
		}
	}
	return false
}

// redeclaredInTransaction reports whether a queue was missing at some step after the transaction that the last step
// commits had published a message.
func redeclaredInTransaction(t sequence.Transcript, queue string) bool {
	published, missing := false, false
	for _, step := range t[:len(t)-1] {
		if slices.Contains([]string{"commit t", "rollback t", "close t"}, step.Command) {
			published, missing = false, false
		}
		missing = missing || published && ready(step.Want)[queue] == ""
		published = published || strings.Contains(step.Command, " channel=t")
	}
	return missing
}

// surplus returns how many more ready messages a queue has in Trine than in the reference.
func surplus(step sequence.Step, queue string) int {
	return number(cmp.Or(ready(step.Got)[queue], "0")) - number(cmp.Or(ready(step.Want)[queue], "0"))
}

// largestSize returns the size of the largest message that was published.
func largestSize(t sequence.Transcript) int {
	largest := defaultSize
	for _, step := range t {
		if c := sequence.Parse(step.Command); c.Verb == "publish" {
			largest = max(largest, c.Int("size", defaultSize))
		}
	}
	return largest
}

func onlyOrderDiffers(step sequence.Step) bool {
	missing, extra := step.Differences()
	return len(missing)+len(extra) == 0
}

// publication returns the command that published the message of a delivery.
func publication(t sequence.Transcript, delivery string) (c sequence.Command) {
	remaining := number(strings.TrimPrefix(messageOf(delivery), "m"))
	for i := 0; i < len(t) && remaining > 0; i++ {
		c = sequence.Parse(t[i].Command)
		if c.Verb == "publish" {
			remaining -= c.Int("count", 1)
		}
	}
	return c
}

// swapsCopiesOfDeadLetter reports whether the last results differ only in the order of one message's dead letters.
func swapsCopiesOfDeadLetter(t sequence.Transcript) bool {
	return onlyOrderDiffers(t.Last()) && equalExcept(t.Last(), deaths, " death")
}

// deadLetterMetClosingChannel reports whether a channel has closed that consumed from both a queue with a length limit
// and its dead-letter queue. Trine must have the same messages in another order, or keep more of them at the close.
func deadLetterMetClosingChannel(t sequence.Transcript) bool {
	last := t.Last()
	names := sequence.Step{Want: replace(last.Want, countOfDeadLetter, "$2"), Got: replace(last.Got, countOfDeadLetter, "$2")}
	_, early, _ := firstReordered(names)
	consumed := map[string][]string{} // by channel
	for i, step := range t {
		switch c := sequence.Parse(step.Command); c.Verb {
		case "consume":
			consumed[c.Args[0]] = append(consumed[c.Args[0]], c.Args[1])
		case "close":
			for _, source := range consumed[c.Args[0]] {
				for _, target := range consumed[c.Args[0]] {
					reordered := onlyOrderDiffers(names) && strings.Contains(early, " death="+source+":maxlen")
					kept := i == len(t)-1 && slices.Equal(differingQueues(last), []string{target}) && surplus(last, target) > 0
					if configured(t, source, "max-length", "dead-letter="+target) && (reordered || kept) {
						return true
					}
				}
			}
			delete(consumed, c.Args[0])
		}
	}
	return false
}

// burstExceedsGlobalPrefetch reports whether a consumer with automatic acknowledgments has received as many messages
// of a burst as its channel's global prefetch allows, from a queue that drops the others.
func burstExceedsGlobalPrefetch(t sequence.Transcript) bool {
	missing, _ := t.Last().Differences()
	if len(missing) == 0 || !strings.Contains(missing[0], "-auto ") || !strings.Contains(t.Last().Command, " count=") {
		return false
	}
	consumer := strings.Fields(missing[0])[0]
	queue, tag, _ := strings.Cut(consumer, "/")
	prefetch := globalPrefetch(t, tag[:1])
	drops := configured(t, queue, "max-length") || configured(t, queue, "message-ttl=0")
	return drops && prefetch > 0 && len(queuesOf(t.Last().Got, consumer)) >= prefetch
}

// prefetchFollowsUncommittedAcknowledgment reports whether the open transaction has settled a message, and its channel
// has set a global prefetch since.
func prefetchFollowsUncommittedAcknowledgment(t sequence.Transcript) (follows bool) {
	settled := false
	for _, step := range t {
		c := sequence.Parse(step.Command)
		if len(c.Args) == 0 || c.Args[0] != "t" {
			continue
		}
		switch c.Verb {
		case "commit", "rollback", "close":
			settled, follows = false, false
		case "ack", "nack", "reject":
			settled = true
		case "qos":
			follows = follows || settled && c.Bool("global")
		}
	}
	return follows
}

// globalPrefetch returns the global prefetch that a channel has set last, or 0.
func globalPrefetch(t sequence.Transcript, channel string) (prefetch int) {
	for _, step := range t {
		if c := sequence.Parse(step.Command); c.Verb == "qos" && c.Args[0] == channel && c.Bool("global") {
			prefetch = number(c.Args[1])
		}
	}
	return prefetch
}
