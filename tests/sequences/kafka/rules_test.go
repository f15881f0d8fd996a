//go:build full

package kafka

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"trine/tests/support/sequence"
)

const (
	manual      = "docs/kafka/COMPATIBILITY.md"
	differences = "docs/reference/KAFKA-DIFFERENCES.md"
)

var rules = []sequence.Rule{{
	Name: "arbitrary-leader", In: sequence.Peer,
	Reason: "Any member may lead a classic group. Trine chooses the one that joined first, and Kafka an arbitrary one.",
	Matches: func(t sequence.Transcript) bool {
		missing, extra := t.Last().Differences()
		return len(missing) == 2 && equalWithout(` leader members=\d skip=false`, missing, extra) ||
			len(missing) == 1 && contains(t, `settle`) && equalWithout(` leader members=[23] skip=true`, missing, extra)
	},
}, {
	Name: "unused-group-is-forgotten", In: sequence.Peer | sequence.Faults, Page: differences, SameState: true,
	Quote: "A group that has no offsets and has never had members can be forgotten at once",
	Matches: func(t sequence.Transcript) bool {
		return slices.Contains(t.Last().Got, "no offsets") && differs(t, `delete-(group|offset).*`, ``, `GROUP_ID_NOT_FOUND`)
	},
}, {
	Name: "commit-with-earlier-epoch", In: sequence.Peer, Page: manual,
	Quote: "commits with an earlier epoch (KIP-1251)",
	Matches: func(t sequence.Transcript) bool {
		c := sequence.Parse(t.Last().Command)
		return (c.Bool("stale") || lostResponse(t, cmp.Or(c.Options["member"], c.Options["by"]))) &&
			(differs(t, `commit .*`, `STALE_MEMBER_EPOCH|ILLEGAL_GENERATION`, ``) || differs(t, `send-offset .* member=.*`, `ILLEGAL_GENERATION`, ``))
	},
}, {
	Name: "revocation-after-lost-response", In: sequence.Peer,
	Reason: "A heartbeat with the previous epoch does not confirm a revocation, which delays the rebalance by one heartbeat.",
	Matches: func(t sequence.Transcript) bool {
		c := sequence.Parse(t.Last().Command)
		if c.Verb != "poll" && c.Verb != "subscribe" || !lostResponse(t, c.Args[0]) {
			return false
		}
		epoch := regexp.MustCompile(`member ` + c.Args[0] + ` \D*(\d+)`)
		want, got := epoch.FindString(strings.Join(t.Last().Want, ";")), epoch.FindString(strings.Join(t.Last().Got, ";"))
		return want != "" && got != "" && numbers(got)[0] < numbers(want)[0]
	},
}, {
	Name: "subscription-before-rebalance", In: sequence.Peer, Page: differences,
	Quote: "OffsetDelete refuses a topic as soon as a classic member has subscribed to it.",
	Matches: func(t sequence.Transcript) bool {
		if !differs(t, `delete-offset .*`, `(no offsets)?`, `(no offsets;)?GROUP_SUBSCRIBED_TO_TOPIC`) {
			return false
		}
		topic, _, _ := strings.Cut(firstArgument(t), "/")
		return contains(sinceLastRebalance(t), `(start|subscribe) .* topics=(\w,)?`+topic+`\b.*`)
	},
}, {
	Name: "share-redelivers-fewer", In: sequence.Peer,
	Reason: "Records that have often been redelivered arrive in smaller groups. The others follow in the next fetch.",
	Matches: func(t sequence.Transcript) bool {
		want, got := t.Last().Want, t.Last().Got
		return differs(t, `share-fetch .*`, `.+`, ``) && len(got) > 0 && slices.Equal(want[:len(got)], got) &&
			matches(`.*delivery=[45].*`, strings.Join(want, ";"))
	},
}, {
	Name: "share-start-before-acknowledgment", In: sequence.Peer, Page: differences, SameState: true,
	Quote: "Kafka reports -1 until the first acknowledgment.",
	Matches: func(t sequence.Transcript) bool {
		return differs(t, `share-offsets`, `start=-1 lag=-1 ok`, `start=\d+ lag=\d+ ok`)
	},
}, {
	Name: "share-start-lags", In: sequence.Peer, Page: differences, SameState: true,
	Quote: "Kafka reports the start offset of an earlier acknowledgment",
	Matches: func(t sequence.Transcript) bool {
		if !differs(t, `share-offsets`, `start=\d+ lag=\d+ ok`, `start=\d+ lag=\d+ ok`) {
			return false
		}
		want, got := numbers(t.Last().Want[0]), numbers(t.Last().Got[0])
		behind, extraLag := got[0]-want[0], want[1]-got[1]
		return behind > 0 && (extraLag == 0 || contains(t, `trim .*`) && extraLag > 0 && extraLag <= behind)
	},
}, {
	Name: "share-start-deleted-after-reset", In: sequence.Peer, Page: differences, SameState: true,
	Quote: "A share group's start offset and lag are current.",
	Matches: func(t sequence.Transcript) bool {
		start := logStart(t, "t/0")
		return differs(t, `share-offsets`, `start=\d+ lag=-1 ok`, `start=\d+ lag=\d+ ok`) && contains(t, `share-reset .*`) &&
			numbers(t.Last().Want[0])[0] < start && numbers(t.Last().Got[0])[0] == start
	},
}, {
	Name: "share-latest-skips", In: sequence.Peer, Page: differences,
	Quote: "a share group does not skip records when a leader changes or its last member disconnects",
	Matches: func(t sequence.Transcript) bool {
		want, got := t.Last().Want, t.Last().Got
		return contains(t, `share-configure .*=latest.*`) && contains(t, `share-(leave|disconnect) .|.* leave=true`) &&
			differs(t, `share-(fetch|consume) .*`, `(\d+ v\d+ delivery=1;?)*`, `(\d+ v\d+ delivery=1;?)+`) &&
			(len(want) == 0 || numbers(got[0])[0] < numbers(want[0])[0])
	},
}, {
	Name: "static-member-rolls-back", In: sequence.Peer, Page: differences,
	Quote: "If a static classic member replaces the last member that uses the consumer protocol, the group rebalances.",
	Matches: func(t sequence.Transcript) bool {
		c, classic := sequence.Parse(t.Last().Command), func(line string) bool { return strings.HasPrefix(line, "group classic") }
		return c.Verb == "start" && c.Bool("static") && slices.ContainsFunc(t.Last().Want, classic) && slices.ContainsFunc(t.Last().Got, classic) &&
			!strings.Contains(strings.Join(t.Last().Got, ";"), "no response") &&
			strings.Contains(lastDescription(t[:len(t)-1]), "member "+c.Args[0]+" (static)")
	},
}, {
	Name: "rejected-batch-joins-no-transaction", In: sequence.Peer,
	Reason: "The partition gets no marker, but it has no record of that transaction either.",
	Matches: func(t sequence.Transcript) bool {
		return differs(t, `produce .* by=[xy]\b.*`, `in transaction: true`, `in transaction: false`)
	},
}, {
	Name: "stable-offset-below-start", In: sequence.Peer, Page: differences, SameState: true,
	Quote: "The last stable offset is never below the start of a partition.",
	Matches: func(t sequence.Transcript) bool {
		want, got := t.Last().Want, t.Last().Got
		if differs(t, `fetch .*`, `start=.*`, `start=.*`) && equalWithout(`stable=\d+`, want, got) {
			start := numbers(want[0])[0]
			return numbers(want[0])[1] < start && numbers(got[0])[1] == start
		}
		return differs(t, `list .* time=latest committed=true`, `offset=\d+ .*`, `offset=\d+ .*`) &&
			numbers(want[0])[0] < logStart(t, firstArgument(t)) && numbers(got[0])[0] == logStart(t, firstArgument(t))
	},
}, {
	Name: "search-returns-deleted-record", In: sequence.Peer, Page: differences, SameState: true,
	Quote: "A search by timestamp never returns a deleted record.",
	Matches: func(t sequence.Transcript) bool {
		return differs(t, `list .* time=max .*`, `offset=\d+ .*`, `offset=.*`) && numbers(t.Last().Want[0])[0] < logStart(t, firstArgument(t))
	},
}, {
	Name: "share-delivers-deleted-record", In: sequence.Peer, Page: differences,
	Quote: "A share group never receives a record after DeleteRecords has deleted it.",
	Matches: func(t sequence.Transcript) bool {
		want, got, start := t.Last().Want, t.Last().Got, logStart(t, "t/0")
		return differs(t, `share-(fetch|consume) .*`, `\d+ v.*`, `(\d+ v.*)?`) && numbers(want[0])[0] < start &&
			(len(got) == 0 || numbers(got[0])[0] >= start)
	},
}, {
	Name: "size-is-checked-first", In: sequence.Peer, SameState: true,
	Reason: "The batch is too large and its transaction is invalid. Each broker reports one of the errors.",
	Matches: func(t sequence.Transcript) bool {
		return differs(t, `produce .* large=true by=.*`, `TRANSACTION_ABORTABLE|INVALID_PRODUCER_EPOCH|INVALID_TXN_STATE`, `MESSAGE_TOO_LARGE`)
	},
}, {
	Name: "sequence-is-checked-first", In: sequence.Peer, SameState: true,
	Reason: "The batch has a gap in its sequence numbers and its producer is fenced. Each broker reports one of the errors.",
	Matches: func(t sequence.Transcript) bool {
		return differs(t, `produce .* skip=.* stale=true.*`, `INVALID_PRODUCER_EPOCH`, `OUT_OF_ORDER_SEQUENCE_NUMBER`)
	},
}, {
	Name: "fenced-producer-aborts-nothing", In: sequence.Peer, Page: differences,
	Quote: "An InitProducerId request with an outdated epoch does not affect the open transaction.",
	Matches: func(t sequence.Transcript) bool {
		return differs(t, `init \w+ resume=true stale=true`, `transaction CompleteAbort`, `transaction Ongoing`)
	},
}, {
	Name: "retry-from-earlier-transaction", In: sequence.Peer,
	Reason: "Kafka rejects a valid batch after the retry of one from an earlier transaction. Trine accepts it.",
	Matches: func(t sequence.Transcript) bool {
		c := sequence.Parse(t.Last().Command)
		return differs(t, `produce .* by=old.*`, `OUT_OF_ORDER_SEQUENCE_NUMBER;in transaction: true`, `offset=\d+`) &&
			!c.Has("skip") && contains(t[:len(t)-1], `produce `+c.Args[0]+` .* by=old repeat=.*`)
	},
}, {
	Name: "replica-not-compacted-yet", In: sequence.Faults, Page: "docs/kafka/RETENTION.md", SameState: true,
	Quote: "Each replica compacts its own files, so a new leader can return records that the previous one had removed.",
	Matches: func(t sequence.Transcript) bool {
		fault := slices.IndexFunc(t, func(step sequence.Step) bool { return strings.HasPrefix(step.Command, "fault") })
		if fault < 0 || !contains(t[:fault], `compact .*`) || !differs(t, `fetch .*`, ``, `(\d+ .=.*)+`) {
			return false
		}
		// A consumer of committed records gets only values that a later one supersedes.
		got := t.Last().Got
		_, extra := t.Last().Differences()
		return !sequence.Parse(t.Last().Command).Bool("committed") || !slices.ContainsFunc(extra, func(line string) bool {
			key := strings.Fields(line)[1][:2]
			return !strings.Contains(strings.Join(got[slices.Index(got, line)+1:], ";"), " "+key)
		})
	},
}}

// contains reports whether a command of the script matches the pattern.
func contains(t sequence.Transcript, command string) bool {
	return slices.ContainsFunc(t, func(step sequence.Step) bool { return matches(command, step.Command) })
}

// lostResponse reports whether a member has lost the response to its last heartbeat before the last step.
func lostResponse(t sequence.Transcript, member string) bool {
	for _, step := range slices.Backward(t[:len(t)-1]) {
		if matches(`settle|(start|stop|poll|subscribe) `+member+`\b.*`, step.Command) {
			return strings.HasSuffix(step.Command, "lose=true")
		}
	}
	return false
}

// sinceLastRebalance returns the steps from the one in which a classic member first reported the current generation.
func sinceLastRebalance(t sequence.Transcript) sequence.Transcript {
	pattern, first, current := regexp.MustCompile(`generation=[1-9]\d*`), 0, ""
	for i, step := range t {
		for _, generation := range pattern.FindAllString(strings.Join(step.Want, ";"), -1) {
			if generation != current {
				first, current = i, generation
			}
		}
	}
	return t[first:]
}

func firstArgument(t sequence.Transcript) string { return sequence.Parse(t.Last().Command).Args[0] }

// logStart returns the first offset of a partition, according to the last successful trim.
func logStart(t sequence.Transcript, partition string) int {
	for _, step := range slices.Backward(t) {
		if strings.HasPrefix(step.Command, "trim "+partition) && strings.HasPrefix(step.Got[0], "start=") {
			return numbers(step.Got[0])[0]
		}
	}
	return 0
}

// lastDescription returns the results of the last step that describes the consumer group.
func lastDescription(t sequence.Transcript) string {
	for _, step := range slices.Backward(t) {
		if results := strings.Join(step.Got, ";"); strings.Contains(results, "group ") {
			return results
		}
	}
	return ""
}

func numbers(line string) (all []int) {
	for _, digits := range regexp.MustCompile(`-?\d+`).FindAllString(line, -1) {
		all = append(all, must(strconv.Atoi(digits)))
	}
	return all
}

// differs reports whether the last command, and the results that only one broker has, match these patterns.
func differs(t sequence.Transcript, command, onlyReference, onlyTrine string) bool {
	missing, extra := t.Last().Differences()
	return matches(command, t.Last().Command) && matches(onlyReference, strings.Join(missing, ";")) && matches(onlyTrine, strings.Join(extra, ";"))
}

func matches(pattern, text string) bool {
	return regexp.MustCompile(`^(?:` + pattern + `)$`).MatchString(text)
}

// equalWithout reports whether two lists are equal, apart from the text that a pattern matches.
func equalWithout(pattern string, a, b []string) bool {
	ignored := regexp.MustCompile(pattern)
	return slices.EqualFunc(a, b, func(x, y string) bool { return ignored.ReplaceAllString(x, "") == ignored.ReplaceAllString(y, "") })
}
