//go:build full

package streams

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

const differencesPage = "docs/reference/RABBITMQ-DIFFERENCES.md"

var rules = []sequence.Rule{
	{Name: "deletion-after-offset-request", In: sequence.Peer, SameState: true, Matches: deletionAfterOffsetRequest,
		Reason: "RabbitMQ also notifies connections that have only stored or queried an offset. They have no publisher or subscription to recover."},
	{Name: "publisher-of-missing-stream", In: sequence.Peer, SameState: true, Matches: publisherOfMissingStream,
		Reason: "The request has two errors, a missing stream and an ID that is in use, and each broker reports one."},
	{Name: "committed-chunk", In: sequence.Peer, SameState: true, Matches: committedChunkIsLastMessage, Page: differencesPage,
		Quote: "`committed_chunk_id` and `last_chunk_id` are the offset of the last message."},
	{Name: "invalid-argument", In: sequence.Peer, Matches: invalidArgumentRefused, Page: differencesPage,
		Quote: "Creating a stream with a negative `max-length-bytes` or an invalid `max-age` fails with code 17."},
	{Name: "deleted-partition", In: sequence.Peer, Matches: activeMemberAfterDeletedPartition,
		Reason: "Trine renumbers the remaining partitions, and RabbitMQ does not. Each partition has one active consumer either way."},
}

// deletionAfterOffsetRequest matches if Trine only omits notifications for connections that have stored or queried an
// offset of the stream.
func deletionAfterOffsetRequest(t sequence.Transcript) bool {
	missing, extra := t.Last().Differences()
	for _, line := range missing {
		subject, isNotification := strings.CutSuffix(line, " ended with code 6")
		args := strings.Replace(subject, " stream ", " ", 1) + " "
		if !isNotification || !hasCommand(t, "^(store|query) "+regexp.QuoteMeta(args)) {
			return false
		}
	}
	return len(missing) > 0 && len(extra) == 0
}

func publisherOfMissingStream(t sequence.Transcript) bool {
	step := t.Last()
	cmd := sequence.Parse(step.Command)
	return cmd.Verb == "publisher" && slices.Equal(step.Want, []string{cmd.Args[0] + " code 17"}) &&
		slices.Equal(step.Got, []string{cmd.Args[0] + " code 2"})
}

func invalidArgumentRefused(t sequence.Transcript) bool {
	step := t.Last()
	cmd := sequence.Parse(step.Command)
	invalid := cmd.Int("max-length-bytes", 0) < 0 || cmd.Options["max-age"] == "soon"
	return invalid && slices.Equal(step.Got, []string{cmd.Args[0] + " code 17"})
}

// committedChunkIsLastMessage matches if Trine's last offset can be in the sub-entry batch that RabbitMQ reports.
func committedChunkIsLastMessage(t sequence.Transcript) bool {
	const batchMax = 3
	step := t.Last()
	if !hasCommand(t, " batch=") || len(step.Want) != 1 || len(step.Got) != 1 {
		return false
	}
	before, chunk, isStats := strings.Cut(step.Want[0], "committed=")
	for i := 1; isStats && chunk != "-1" && i < batchMax; i++ {
		if step.Got[0] == fmt.Sprint(before, "committed=", number(chunk)+uint64(i)) {
			return true
		}
	}
	return false
}

// activeMemberAfterDeletedPartition matches if only the members of groups on partitions differ.
func activeMemberAfterDeletedPartition(t sequence.Transcript) bool {
	missing, extra := t.Last().Differences()
	differences := slices.Concat(missing, extra)
	return hasCommand(t, `^delete \w x-`) && slices.ContainsFunc(differences, activation.MatchString) &&
		!slices.ContainsFunc(differences, func(line string) bool { return !partitionMember.MatchString(line) })
}

var (
	partitionMember = regexp.MustCompile(`^\w subscription 1[1-9] `)
	activation      = regexp.MustCompile(` active=(true|false)$`)
)

func hasCommand(t sequence.Transcript, pattern string) bool {
	return slices.ContainsFunc(t.Commands(), regexp.MustCompile(pattern).MatchString)
}
