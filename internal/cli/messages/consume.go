package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
)

// consumer is the flags and the shared state of trine consume.
type consumer struct {
	session
	output
	follow, ack, peek    bool
	count                int
	offset, since, until string
	isolation            string
	seek                 bulk.Seek

	interrupted context.Context // ends with the first signal
	aborted     context.Context // ends with the second signal
	printing    context.Context // ends shortly after the first signal, in case the output is blocked
}

// printGrace is how long the current batch may take to print after a signal.
const printGrace = 2 * time.Second

// Consume returns `trine consume`.
func Consume() *cobra.Command {
	c := &consumer{}
	cmd := &cobra.Command{
		Use:   "consume NAME",
		Short: "Print messages from a queue or topic",
		Long: "Print the messages that the queue or topic NAME currently contains, and exit. With --follow, wait for more.\n\n" +
			"Messages of a queue are acknowledged, and thereby removed, after they have been written. Use --peek to keep them.\n" +
			"Reading a topic or a stream queue changes nothing, except that --group commits the group's offsets.\n" +
			"If the output is a pipe, the command removes messages or commits offsets only with --ack.\n" +
			"To move messages to another queue, use trine queue move.\n" +
			"The user needs the management tag.",
		Example: "  trine consume clicks\n" +
			"  trine consume clicks --offset end --follow --format json\n" +
			"  trine consume clicks --partition 0 --offset 100:200\n" +
			"  trine consume clicks --since 15m --key-delimiter ' '\n" +
			"  trine consume clicks --group export >> clicks.txt\n" +
			"  trine consume orders --peek --count 10\n" +
			"  trine consume orders --ack | wc -l",
		Args: term.OneArg("a queue or topic name", "clicks"),
		RunE: c.run,
	}
	f := cmd.Flags()
	f.StringVar(&c.format, "format", formatRaw, "output format: raw (message bodies) or json (one object with metadata per line)")
	f.StringVarP(&c.delimiterText, "delimiter", "D", `\n`, "text after each message; may be empty")
	f.StringVarP(&c.keyDelimiterText, "key-delimiter", "K", "", "print the key and this separator before each body")
	f.BoolVarP(&c.follow, "follow", "f", false, "wait for new messages until interrupted")
	f.IntVarP(&c.count, "count", "n", 0, "maximum number of messages (default: no limit)")
	f.BoolVar(&c.peek, "peek", false, "leave the messages in the queue, without marking them as redelivered; with --group, commit no offsets")
	f.BoolVar(&c.ack, "ack", false, "remove or commit messages even if the output is a pipe, as soon as the next program has read them")
	f.IntSliceVarP(&c.seek.Partitions, "partition", "p", nil, "partitions to read, separated by commas (default: all)")
	f.StringVarP(&c.offset, "offset", "o", "start", "position in each partition: start, end, an offset, -N for the last N offsets, "+
		"or a range FROM:TO that excludes TO")
	f.StringVar(&c.since, "since", "", "time of the first message, such as 2026-12-24T08:00:00Z or the local time "+
		"'2026-12-24 08:00', or an age, such as 15m or 2d")
	f.StringVar(&c.until, "until", "", "time or age before which to stop")
	f.StringVarP(&c.seek.Group, "group", "g", "", "consumer group whose offsets are resumed and committed; it must have no active members")
	f.StringVar(&c.isolation, "isolation", "read_committed", "read_committed, or read_uncommitted to include open and aborted Kafka transactions")
	term.AllowEmpty(f, "delimiter")
	c.session.flags(cmd)
	return cmd
}

func (c *consumer) run(cmd *cobra.Command, args []string) error {
	if err := c.parseFlags(cmd); err != nil {
		return err
	}
	if err := c.find("name", args[0], auth.Read); err != nil {
		return err
	}
	if err := c.checkTargetFlags(cmd); err != nil {
		return err
	}
	removes := c.target.Kind == bulk.Queue && !c.peek
	c.partitioned, c.confirming = c.target.Kind == bulk.Topic, removes || c.seek.Group != "" && !c.peek
	if err := c.open(); err != nil {
		return err
	}
	if c.confirming && c.feedsProgram() && !c.ack {
		return c.pipeError()
	}
	signal.Ignore(syscall.SIGPIPE)
	var stop func()
	c.interrupted, c.aborted, stop = interrupts()
	defer stop()
	printing, cancel := context.WithCancel(c.aborted)
	defer cancel()
	c.printing = printing
	context.AfterFunc(c.interrupted, func() { time.AfterFunc(printGrace, cancel) })
	if removes {
		return c.exit((&queueReader{consumer: c}).run())
	}
	return c.exit((&logReader{consumer: c}).run())
}

// exit returns the result of the command. A signal is the normal way to end --follow.
func (c *consumer) exit(err error) error {
	switch {
	case errors.Is(err, errOutputClosed):
		return nil
	case c.aborted.Err() != nil:
		return exitInterrupted
	case err != nil && !errors.Is(err, context.Canceled):
		return err
	case c.interrupted.Err() != nil && !c.follow:
		return exitInterrupted
	}
	return nil
}

// pipeError returns the error for a command that would remove or commit messages which only a pipe has received.
func (c *consumer) pipeError() error {
	choices := "  To print them and leave them in the queue, add --peek.\n" +
		"  To remove them as soon as that program has read them, add --ack.\n" +
		"  To move them to another queue, use trine queue move"
	if c.seek.Group != "" {
		choices = "  To print them without committing offsets, add --peek.\n" +
			"  To commit their offsets as soon as that program has read them, add --ack"
	}
	return fmt.Errorf("standard output is a pipe, so messages of %s would be lost if the next program failed; nothing was consumed.\n%s",
		c.describe(), choices)
}

func (c *consumer) parseFlags(cmd *cobra.Command) (err error) {
	set := cmd.Flags().Changed
	switch {
	case set("count") && c.count < 1:
		return fmt.Errorf("invalid --count %d: must be positive", c.count)
	case c.isolation != "read_committed" && c.isolation != "read_uncommitted":
		return fmt.Errorf("invalid --isolation %q (use read_committed or read_uncommitted)", c.isolation)
	case c.ack && c.peek:
		return errors.New("--ack cannot be used with --peek")
	case set("since") && set("offset"):
		return errors.New("--since cannot be used with --offset")
	case !set("count"):
		c.count = math.MaxInt
	}
	c.seek.Uncommitted = c.isolation == "read_uncommitted"
	if c.seek.From, c.seek.Until, err = parseRange(c.offset); err != nil {
		return err
	}
	if set("since") {
		if c.seek.From, err = parseTime("since", c.since); err != nil {
			return err
		}
	}
	if set("until") {
		if c.seek.Until != nil {
			return errors.New("--until cannot be used with an --offset range")
		}
		c.seek.Until = new(bulk.Position)
		if *c.seek.Until, err = parseTime("until", c.until); err != nil {
			return err
		}
		if set("since") && *c.seek.Until.Time < *c.seek.From.Time {
			return fmt.Errorf("--until %s is before --since %s", c.until, c.since)
		}
	}
	if c.follow && c.seek.Until != nil {
		return errors.New("--follow cannot be used with --until or an --offset range")
	}
	return c.formatFlags.parse(cmd)
}

// checkTargetFlags refuses the flags that do not apply to the target. Every target accepts --ack and --peek.
func (c *consumer) checkTargetFlags(cmd *cobra.Command) error {
	if c.target.Kind == bulk.Topic {
		return nil
	}
	if err := rejectFlags(cmd, c.describe(), "partition", "group"); err != nil || c.target.Kind == bulk.Stream {
		return err
	}
	return rejectFlags(cmd, c.describe(), "offset", "since", "until", "isolation")
}

// parseRange parses the value of --offset.
func parseRange(text string) (from bulk.Position, until *bulk.Position, err error) {
	first, last, isRange := strings.Cut(text, ":")
	if isRange {
		first, last = cmp.Or(first, "start"), cmp.Or(last, "end")
	}
	from, ok := parsePosition(first)
	if ok && isRange {
		until = new(bulk.Position)
		*until, ok = parsePosition(last)
	}
	if !ok {
		return from, nil, fmt.Errorf("invalid --offset %q (expected start, end, an offset, -N or FROM:TO; for a time, use --since)", text)
	}
	if isRange && from.Offset != nil && until.Offset != nil && *until.Offset < *from.Offset {
		return from, nil, fmt.Errorf("invalid --offset %q: the range ends before it starts", text)
	}
	return from, until, nil
}

func parsePosition(text string) (bulk.Position, bool) {
	digits, relative := strings.CutPrefix(text, "-")
	p, ok := term.ParseOffset(digits)
	switch {
	case relative || p.Kind == term.Last:
		return bulk.Position{FromEnd: &p.Offset}, ok && relative == (p.Kind == term.AtOffset)
	case p.Kind == term.First:
		return bulk.Position{}, true
	}
	return bulk.Position{Offset: &p.Offset}, ok
}

// parseTime parses a time, an age, or milliseconds since 1970 as --format json prints them.
func parseTime(flag, text string) (bulk.Position, error) {
	at, err := term.ParseTime(text)
	if err != nil {
		return bulk.Position{}, fmt.Errorf("invalid --%s %q (%w)", flag, text, err)
	}
	stamp := core.Stamp(max(at.UnixMilli(), 0))
	return bulk.Position{Time: &stamp}, nil
}
