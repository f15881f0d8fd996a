package clients

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/interop"
	"trine/internal/protocol/rocketmq/proxy"
	"trine/internal/service/auth"
	"trine/internal/service/jobs"
	"trine/internal/service/links"
	"trine/internal/util/ctxtime"
)

// This file has the command that shows what happened lately: who was refused and why, and what became of nodes.

// everyEvent is more than nodes remember.
const everyEvent = 1_000_000

// followEvery is how often nodes are asked for what is new.
const followEvery = time.Second

type command struct {
	remote.Client
	kind, protocol, text string
	since                time.Time // zero without --since
	count                int
	asJSON               bool
}

// Events returns `trine events`.
func Events() *cobra.Command {
	c := &command{}
	var follow bool
	var since string
	kinds := []string{events.EventRefused, events.EventNode, events.EventElection, events.EventLoss, events.EventVersion, jobs.EventKind, links.EventKind}
	protocols := append(interop.Names(), proxy.Name, auth.HTTPName)
	cmd := &cobra.Command{
		Use:        "events [FILTER]",
		Aliases:    []string{"event"},
		SuggestFor: []string{"log", "logs", "errors", "refused"},
		Short:      "Show recent cluster events and rejected requests",
		Long: "Show recent cluster events and rejected client requests, oldest first. If you specify FILTER, only events\n" +
			"that contain that text in the client address, user, request or message are shown.\n\n" +
			"Identical rejections are shown once, with a count and the time of the most recent occurrence.\n" +
			"Each node keeps its last 1,000 rejections and 1,000 other events in memory.\n\n" +
			"Event kinds:\n" +
			"  refused   a client login or request was rejected\n" +
			"  node      a node failed, recovered, or was drained or removed\n" +
			"  election  leadership moved to another node\n" +
			"  loss      acknowledged messages were lost, or may have been lost (kept across restarts),\n" +
			"            or retention deleted messages that a consumer group had not read\n" +
			"  transfer  a shovel or federation link failed or recovered\n" +
			"  link      a link to another cluster changed its phase, failed or recovered\n" +
			"  version   a node's release or the cluster version changed",
		Example: "  trine events --kind refused\n  trine events 10.0.0.7 --since 1h\n  trine events --follow",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if c.text = strings.ToLower(strings.Join(args, "")); c.kind != "" && !slices.Contains(kinds, c.kind) {
				return fmt.Errorf("unknown event kind %q (use %s)", c.kind, interop.Words(kinds, "or"))
			}
			if c.protocol != "" && !slices.Contains(protocols, strings.ToLower(c.protocol)) {
				return fmt.Errorf("unknown protocol %q (use %s)", c.protocol, interop.Words(protocols, "or"))
			}
			if c.count < 0 {
				return fmt.Errorf("invalid --count %d: must not be negative", c.count)
			}
			if err := c.parseSince(since); err != nil {
				return err
			}
			if follow {
				return c.follow(cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			all, err := c.find(c.begin(), cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			return c.show(cmd.OutOrStdout(), all)
		},
	}
	c.Flags(cmd)
	f := cmd.Flags()
	f.StringVar(&c.kind, "kind", "", "filter by event kind: "+interop.Words(kinds, "or"))
	f.StringVar(&c.protocol, "protocol", "", "filter by protocol: "+interop.Words(protocols, "or"))
	f.StringVar(&since, "since", "", "maximum age of events, such as 10m or 2d, or a time, such as '2026-12-24 08:00' (default: no limit)")
	f.IntVarP(&c.count, "count", "n", 50, "maximum number of recent events to show")
	f.BoolVarP(&follow, "follow", "f", false, "keep printing new events as they occur")
	f.BoolVar(&c.asJSON, "json", false, "output as JSON (one event per line with --follow)")
	_ = cmd.RegisterFlagCompletionFunc("kind", cobra.FixedCompletions(kinds, cobra.ShellCompDirectiveNoFileComp)) // it is there
	return cmd
}

// parseSince parses the value of --since.
func (c *command) parseSince(text string) (err error) {
	c.since, err = parseAgeOrTime("since", text)
	return err
}

// parseAgeOrTime parses the value of a flag such as --since. It returns the zero time for no value or an age of 0.
func parseAgeOrTime(flag, text string) (at time.Time, err error) {
	if age, err := term.ParseDuration(cmp.Or(text, "0")); err == nil && age == 0 {
		return at, nil
	}
	if at, err = term.ParseTime(text); err != nil {
		return at, fmt.Errorf("invalid --%s %q (%w)", flag, text, err)
	}
	return at, nil
}

// begin returns the time of the first event that is wanted.
func (c *command) begin() core.Stamp {
	if c.since.IsZero() {
		return 0
	}
	return core.Stamp(max(c.since.UnixMilli(), 0))
}

// find returns the wanted events after a time, the newest last.
func (c *command) find(after core.Stamp, problems io.Writer) ([]events.Event, error) {
	q := url.Values{"since": {strconv.FormatInt(int64(after), 10)}, "max": {strconv.Itoa(everyEvent)}}
	if c.kind != "" {
		q.Set("kind", c.kind)
	}
	var got admin.Events
	if err := c.Call(http.MethodGet, "events", q, nil, &got); err != nil {
		return nil, err
	}
	for _, n := range got.Missing {
		fmt.Fprintf(problems, "Node %d did not respond; its events are not shown.\n", n)
	}
	all := slices.DeleteFunc(got.Items, func(e events.Event) bool { return !c.wants(&e) })
	slices.Reverse(all)
	return all[max(0, len(all)-c.count):], nil
}

func (c *command) wants(e *events.Event) bool {
	return (c.protocol == "" || strings.EqualFold(c.protocol, e.Protocol)) &&
		strings.Contains(strings.ToLower(strings.Join([]string{e.Client, e.User, e.Asked, e.Text}, "\n")), c.text)
}

func (c *command) show(w io.Writer, all []events.Event) error {
	if c.asJSON {
		return term.JSON(w, all)
	}
	t := term.NewTable(w, "TIME", "NODE", "KIND", "PROTOCOL", "CLIENT", "USER", "REQUEST", "COUNT", "MESSAGE")
	for i := range all {
		e := &all[i]
		t.Row(moment(e), e.Node, e.Kind, e.Protocol, e.Client, e.User, e.Asked, e.Times, e.Remedy.Append(e.Text))
	}
	return t.End("No events.")
}

// moment writes when something happened, with its day where that is not today.
func moment(e *events.Event) string {
	at := time.UnixMilli(int64(e.At))
	if at.Format(time.DateOnly) == time.Now().Format(time.DateOnly) {
		return at.Format(time.TimeOnly)
	}
	return at.Format(time.DateTime)
}

// follow shows events as they happen, after the last ones, until a signal comes.
func (c *command) follow(w, problems io.Writer) error {
	ctx, end := term.UntilInterrupted()
	defer end()
	last, first := c.begin(), true
	for {
		all, err := c.find(last, problems)
		switch {
		case err != nil && first, remote.PasswordRefused(err):
			return err
		case err != nil:
			fmt.Fprintln(problems, "trine:", err) // the node that is asked may be the one that just died
			c.Anew()
		}
		first = false
		for i := range all {
			e := &all[i]
			last = max(last, e.At)
			if err := c.line(w, e); err != nil {
				return err
			}
		}
		if ctxtime.Sleep(ctx, followEvery) != nil {
			return nil
		}
	}
}

// line prints one event while others may follow.
func (c *command) line(w io.Writer, e *events.Event) error {
	if c.asJSON {
		return term.Line(w, e)
	}
	who := ""
	if e.Combined {
		who = e.Client + ": "
	} else if e.Kind == events.EventRefused {
		who = fmt.Sprintf("%s %s as %s, %s: ", e.Protocol, e.Client, cmp.Or(e.User, "anonymous"), cmp.Or(e.Asked, "connection"))
	}
	_, err := fmt.Fprintf(w, "%s  node %d  %-8s  %s\n", moment(e), e.Node, e.Kind, term.Text(who+e.Remedy.Append(e.Text)))
	return err
}
