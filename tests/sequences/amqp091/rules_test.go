//go:build full

package amqp091

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

const (
	compatibility = "docs/rabbitmq/COMPATIBILITY.md"
	differences   = "docs/reference/RABBITMQ-DIFFERENCES.md"
	always        = sequence.Peer | sequence.Faults | sequence.Release
)

var (
	countOfDeadLetter = regexp.MustCompile(`( redelivered| count=\d+)+( death=)`)
	consumerName      = regexp.MustCompile(`/[a-z]+\d+(-auto)? `)
	redelivered       = regexp.MustCompile(` redelivered`)
	deliveryCount     = regexp.MustCompile(` count=\d+`)
	deaths            = regexp.MustCompile(`( death=\S+)+`)
	limitOrExpiry     = regexp.MustCompile(`:(maxlen|expired):`)
)

// rules lists the harmless differences first, so that a script continues if it can.
var rules = []sequence.Rule{
	{Name: "count-of-dead-letter", In: sequence.Peer, SameState: true, Page: differences, Quote: "A dead letter starts without `x-delivery-count`",
		Matches: func(t sequence.Transcript) bool {
			rest := sequence.Step{Want: replace(t.Last().Want, countOfDeadLetter, "$2"), Got: replace(t.Last().Got, countOfDeadLetter, "$2")}
			return containsLine(t.Last().Want, " count=", " death=") && (slices.Equal(rest.Want, rest.Got) || onlyReasonsDiffer(t, rest))
		}},
	{Name: "reason-of-dead-letter", In: sequence.Peer, SameState: true,
		Reason:  "Both reasons are true for a message that expires and exceeds a limit.",
		Matches: func(t sequence.Transcript) bool { return onlyReasonsDiffer(t, t.Last()) }},
	{Name: "redelivered-after-a-crash", In: sequence.Faults, SameState: true, Page: differences, Quote: "After a crash, `redelivered` can be set",
		Matches: func(t sequence.Transcript) bool {
			missing, _ := t.Last().Differences()
			return t.Fault() == "kill" && !containsLine(missing, "redelivered") && equalExcept(t.Last(), redelivered, "")
		}},
	{Name: "converted-queue", In: sequence.Faults, SameState: true, Page: differences, Quote: "convert a classic queue to a quorum queue while it is in use",
		Matches: func(t sequence.Transcript) bool {
			return t.Fault() == "mode" && t[0].Command == "mirror" && equalExcept(t.Last(), deliveryCount, "")
		}},

	{Name: "turns-of-consumers", In: always,
		Reason: "No broker promises in which order consumers with credit take turns.",
		Matches: func(t sequence.Transcript) bool {
			missing, _ := t.Last().Differences()
			want, got := replace(t.Last().Want, consumerName, "/ "), replace(t.Last().Got, consumerName, "/ ")
			return len(missing) > 0 && slices.Equal(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(got)))
		}},
	{Name: "turn-for-a-requeued-message", In: always,
		Reason: "No broker promises in which order consumers with credit take turns.",
		Matches: func(t sequence.Transcript) bool {
			missing, extra := t.Last().Differences()
			return requeues(t.Last()) && slices.ContainsFunc(missing, func(want string) bool {
				consumer, rest, _ := strings.Cut(want, " ")
				return strings.Contains(rest, "redelivered") && containsLine(extra, consumer[:min(3, len(consumer))], " "+rest) // another one has it
			})
		}},
	{Name: "turn-of-automatic-consumer", In: always,
		Reason:  "No broker promises in which order consumers with credit take turns.",
		Matches: automaticConsumerTookTurn},
	{Name: "dead-letter-in-a-commit", In: always,
		Reason: "No broker orders a dead letter and a message that was published to its target directly.",
		Matches: func(t sequence.Transcript) bool {
			_, want, got := firstReordered(t.Last())
			return containsLine(t.Commands(), "commit t") && strings.Contains(want, " death=") != strings.Contains(got, " death=")
		}},
	{Name: "turns-of-queues", In: always,
		Reason: "No broker promises in which order the queues of a channel use its global prefetch.",
		Matches: func(t sequence.Transcript) bool {
			return slices.ContainsFunc([]string{"a", "b", "t"}, func(channel string) bool {
				served := slices.Concat(queuesOf(t.Last().Want, "/"+channel), queuesOf(t.Last().Got, "/"+channel))
				return containsLine(t.Commands(), "qos "+channel, "global=true") && len(slices.Compact(slices.Sorted(slices.Values(served)))) > 1
			})
		}},
	{Name: "exclusive-quorum-consumer", In: sequence.Peer, Page: compatibility, Quote: "Quorum queues enforce exclusive consumers",
		Matches: func(t sequence.Transcript) bool {
			c := sequence.Parse(t.Last().Command)
			_, extra := t.Last().Differences()
			return c.Verb == "consume" && configured(t, c.Args[1], "type=quorum") && !configured(t, c.Args[1], "single-active-consumer") &&
				containsLine(extra, "closed with 403")
		}},
	{Name: "overflow-of-quorum-queue", In: sequence.Peer, Page: compatibility, Quote: "A quorum queue supports `reject-publish-dlx`",
		Matches: func(t sequence.Transcript) bool {
			c := sequence.Parse(t.Last().Command)
			_, extra := t.Last().Differences()
			return c.Verb == "publish" && configured(t, c.Args[0], "type=quorum", "overflow=reject-publish-dlx") && containsLine(extra, "refused ")
		}},
	{Name: "limit-of-dead-letter", In: sequence.Peer, Page: differences, Quote: "A dead letter starts without `x-delivery-count`",
		Matches: func(t sequence.Transcript) bool {
			return requeues(t.Last()) && slices.ContainsFunc(t, func(s sequence.Step) bool {
				return s.Rule == "count-of-dead-letter" && anyConfigured(t, queuesOf(s.Want, " death="), "delivery-limit")
			})
		}},
	{Name: "strict-priorities", In: sequence.Peer, Page: differences, Quote: "Priorities are strict, as in RabbitMQ 4.3.",
		Matches: func(t sequence.Transcript) bool {
			queue, want, got := firstReordered(t.Last())
			return queue != "" && configured(t, queue, "type=quorum") && containsLine(t.Commands(), "priority=9") && !strings.Contains(want+got, "redelivered")
		}},
	{Name: "order-of-closed-consumers", In: sequence.Peer, Page: differences, Quote: "their messages return consumer by consumer",
		Matches: func(t sequence.Transcript) bool {
			queue, want, got := firstReordered(t.Last())
			if queue == "" || !configured(t, queue, "type=quorum") || !strings.Contains(want, "redelivered") || !strings.Contains(got, "redelivered") {
				return false
			}
			first, second := lastConsumer(t, queue, want), lastConsumer(t, queue, got)
			return first != second || first == queue+"/get" // RabbitMQ treats each basic.get as a consumer
		}},
	{Name: "requeue-into-full-queue", In: sequence.Peer, Page: differences, Quote: "requeued into a full queue reaches a waiting consumer",
		Matches: func(t sequence.Transcript) bool {
			return requeues(t.Last()) && anyConfigured(t, queuesOf(t.Last().Got, " redelivered"), "max-length")
		}},
	{Name: "burst-at-the-limit", In: sequence.Peer | sequence.Faults, Page: differences, Quote: "A burst can exceed it by that credit",
		Matches: func(t sequence.Transcript) bool {
			missing, extra := t.Last().Differences()
			burst := strings.Contains(t.Last().Command, " count=")
			return burst && (containsLine(missing, "refused ") && containsLine(t.Commands(), "global=true") ||
				containsLine(extra, "refused ") && (containsLine(t.Commands(), "message-ttl=0") || strings.Contains(t.Last().Command, "expiration=0")))
		}},
	{Name: "overtaking-of-a-full-channel", In: always, Page: differences, Quote: "Later messages can overtake them",
		Matches: func(t sequence.Transcript) bool {
			queue, _, _ := firstReordered(t.Last())
			missing, extra := t.Last().Differences()
			return queue != "" && len(missing)+len(extra) == 0 && containsLine(t.Commands(), "global=true")
		}},
	{Name: "automatic-consumer-of-a-full-channel", In: sequence.Peer,
		Reason: "A consumer with automatic acknowledgments that predates a global prefetch is not limited by it, so it only receives its messages earlier.",
		Matches: func(t sequence.Transcript) bool {
			for i, step := range t {
				c := sequence.Parse(step.Command)
				affected := func(queue string) bool { // a message that the consumer keeps does not become a dead letter
					return queue == c.Args[1] || configured(t, c.Args[1], "dead-letter="+queue) && ready(t.Last().Got)[queue] == ready(t[len(t)-2].Got)[queue]
				}
				if c.Verb == "consume" && c.Bool("no-ack") && slices.ContainsFunc(differingQueues(t.Last()), affected) &&
					containsLine(t[i:].Commands(), "qos "+c.Args[0], "global=true") {
					return true
				}
			}
			return false
		}},
	{Name: "prefetch-of-deleted-queue", In: sequence.Peer,
		Reason: "The messages of a deleted queue no longer count toward a global prefetch, so other messages only arrive earlier.",
		Matches: func(t sequence.Transcript) bool {
			missing, extra := t.Last().Differences()
			return slices.ContainsFunc([]string{"a", "b", "t"}, func(channel string) bool {
				return containsLine(t.Commands(), "qos "+channel, "global=true") && receivedFromDeletedQueue(t, channel) &&
					len(queuesOf(extra, "/"+channel)) > len(queuesOf(missing, "/"+channel))
			})
		}},
	{Name: "dropped-messages-of-closed-consumers", In: sequence.Peer, Page: differences, Quote: "their messages return consumer by consumer",
		Matches: func(t sequence.Transcript) bool { // the order decides what a limit drops, and the order of the dead letters
			return slices.ContainsFunc([]string{"q1", "q2", "q3"}, func(queue string) bool {
				drops := configured(t, queue, "max-length") || configured(t, queue, "message-ttl=0") || configured(t, queue, "delivery-limit")
				return drops && configured(t, queue, "type=quorum") && closedWithSeveralConsumers(t, queue)
			})
		}},
	{Name: "successor-of-active-consumer", In: sequence.Peer,
		Reason: "Any waiting consumer of equal priority may become active. Trine chooses the oldest, and RabbitMQ the one with the most credit.",
		Matches: func(t sequence.Transcript) bool {
			want, got := t.Last().Want[0], t.Last().Got[0]
			queues := queuesOf([]string{want, got}, "")
			return len(queues) == 2 && configured(t, queues[0], "type=quorum", "single-active-consumer") &&
				messageOf(want) == messageOf(got) && strings.Fields(want)[0] != strings.Fields(got)[0]
		}},
	{Name: "successor-of-canceled-consumer", In: sequence.Peer,
		Reason: "The next single active consumer starts at once. RabbitMQ 3.10 starts the same one after a later event.",
		Matches: func(t sequence.Transcript) bool {
			return t[0].Command == "mirror" && strings.HasPrefix(t.Last().Command, "cancel ") && len(queuesOf(t.Last().Want, "")) == 0 &&
				anyConfigured(t, queuesOf(t.Last().Got, ""), "single-active-consumer")
		}},
	{Name: "policy-with-reject-publish", In: sequence.Peer,
		Reason: "Trine keeps the messages above a new limit, as the policy specifies. RabbitMQ can drop them before it applies reject-publish.",
		Matches: func(t sequence.Transcript) bool {
			c := sequence.Parse(t.Last().Command)
			return c.Verb == "policy" && c.Has("overflow") && slices.Contains(differingQueues(t.Last()), c.Args[0])
		}},
	{Name: "prefetch-of-automatic-consumer", In: sequence.Peer, Page: differences, Quote: "A prefetch does not apply to consumers with automatic",
		Matches: func(t sequence.Transcript) bool {
			_, extra := t.Last().Differences()
			return strings.Contains(t.Last().Command, " count=") && anyConfigured(t, queuesOf(extra, "-auto "), "type=quorum")
		}},
	{Name: "priority-of-active-consumer", In: sequence.Peer, Page: differences, Quote: "one with a higher `x-priority` takes over",
		Matches: func(t sequence.Transcript) bool { return differsWithConsumerPriorities(t, "type=classic") }},
	{Name: "resumed-active-consumer", In: sequence.Peer,
		Reason: "The active consumer resumes at once if its replacement leaves. RabbitMQ 4.2 resumes it after its acknowledgments.",
		Matches: func(t sequence.Transcript) bool {
			missing, _ := t.Last().Differences()
			return len(queuesOf(missing, "")) == 0 && differsWithConsumerPriorities(t, "type=quorum")
		}},
	{Name: "commit-to-deleted-queue", In: sequence.Peer, Page: differences, Quote: "`tx.commit` succeeds if a queue was deleted",
		Matches: func(t sequence.Transcript) bool {
			return t.Last().Command == "commit t" && containsLine(t.Last().Want, "t ", " closed with ") &&
				(containsLine(t.Commands(), "delete q") || containsLine(t.Commands(), "declare q", "auto-delete"))
		}},
	{Name: "commit-to-redeclared-queue", In: sequence.Peer, Page: differences, Quote: "RabbitMQ 3.10 routes it to the new queue.",
		Matches: func(t sequence.Transcript) bool {
			_, extra := t.Last().Differences()
			queues := differingQueues(t.Last())
			return t[0].Command == "mirror" && t.Last().Command == "commit t" && len(queues) > 0 && len(queuesOf(extra, "")) == 0 &&
				!slices.ContainsFunc(queues, func(queue string) bool { return !redeclaredInTransaction(t, queue) })
		}},
	{Name: "acknowledgment-of-failed-commit", In: sequence.Peer, Page: differences, Quote: "In RabbitMQ, a failed commit can consume a message.",
		Matches: func(t sequence.Transcript) bool {
			step := t.Last()
			if step.Command != "commit t" || !containsLine(step.Want, "t channel closed") || !containsLine(step.Got, "t channel closed") {
				return false
			}
			queues := differingQueues(step)
			return len(queues) > 0 && containsLine(t.Commands(), "ack t ") && !slices.ContainsFunc(queues, func(queue string) bool {
				return number(cmp.Or(ready(step.Got)[queue], "0")) < number(cmp.Or(ready(step.Want)[queue], "0")) ||
					!slices.ContainsFunc(t, func(s sequence.Step) bool { return containsLine(s.Want, queue+"/t") })
			})
		}},
	{Name: "expiry-behind-the-head", In: sequence.Peer, Page: compatibility, Quote: "A message expires wherever it is in its queue.",
		Matches: func(t sequence.Transcript) bool {
			for i := 1; i < len(t); i++ {
				if expiresBehindOthers(t[i-1], t[i]) ||
					requeues(t.Last()) && (containsLine(t[i].Want, " expiration=0") || containsLine(t[i:i+1].Commands(), "policy ", "message-ttl=0")) {
					return true
				}
			}
			return false
		}},
	{Name: "expiry-behind-older-messages", In: sequence.Peer, Page: compatibility, Quote: "A message expires wherever it is in its queue.",
		Matches: expiresBehindOlderMessages},
	{Name: "requeue-into-full-priority-queue", In: sequence.Peer, Page: differences, Quote: "unless one with a higher priority does",
		Matches: func(t sequence.Transcript) bool {
			queue, _, _ := firstReordered(t.Last())
			return queue != "" && requeues(t.Last()) && configured(t, queue, "max-priority") && configured(t, queue, "max-length") &&
				surplus(t.Last(), queue) > 0
		}},
	{Name: "priorities-of-a-burst", In: sequence.Peer, Page: differences, Quote: "A priority queue sorts messages that arrive together",
		Matches: func(t sequence.Transcript) bool {
			queue, want, got := firstReordered(t.Last())
			return queue != "" && configured(t, queue, "max-priority") && ready(t[len(t)-2].Want)[queue] == "0" &&
				len(t.Last().Want) == len(t.Last().Got) && surplus(t.Last(), queue) == 0 &&
				publication(t, got).Int("priority", 0) > publication(t, want).Int("priority", 0)
		}},
	{Name: "dead-letters-of-different-queues", In: always,
		Reason:  "No broker orders the dead letters of different queues.",
		Matches: swapsCopiesOfDeadLetter},
	{Name: "dead-letter-for-a-closing-channel", In: sequence.Peer,
		Reason:  "In RabbitMQ, a dead letter can reach a consumer of the closing channel, which returns it unread. Trine leaves it in the queue.",
		Matches: deadLetterMetClosingChannel},
	{Name: "dead-letters-at-the-limit", In: sequence.Peer, Page: differences, Quote: "A burst can exceed it by that credit",
		Matches: func(t sequence.Transcript) bool {
			queues := differingQueues(t.Last())
			if len(queues) != 1 || !configured(t, queues[0], "overflow=reject-publish") || !containsLine(t.Commands(), "dead-letter="+queues[0]) {
				return false
			}
			excess := surplus(t.Last(), queues[0])
			perCredit := 1
			if configured(t, queues[0], "max-length-bytes") { // a large message with credit makes room for several small ones
				perCredit = largestSize(t) / defaultSize
			}
			return excess > 0 && slices.ContainsFunc([]string{"a", "b", "t"}, func(channel string) bool {
				return containsLine(t.Commands(), "consume "+channel+" "+queues[0]) && excess <= perCredit*globalPrefetch(t, channel)
			})
		}},
	{Name: "burst-for-a-limited-automatic-consumer", In: sequence.Peer, Page: differences, Quote: "takes only that many messages at a time",
		Matches: burstExceedsGlobalPrefetch},
	{Name: "prefetch-after-uncommitted-acknowledgment", In: sequence.Peer, Page: differences, Quote: "if the prefetch was set after the acknowledgment",
		Matches: func(t sequence.Transcript) bool {
			missing, extra := t.Last().Differences()
			withheld := queuesOf(missing, "/t")
			return len(withheld) > 0 && len(queuesOf(extra, "")) == 0 && surplus(t.Last(), withheld[0]) == len(withheld) &&
				prefetchFollowsUncommittedAcknowledgment(t)
		}},
}
