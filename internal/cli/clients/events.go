package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/auth"
	"trine/internal/front/interop/registry"
	"trine/internal/protocol/rocketmq/proxy"
)

// This file has the command that shows what happened lately: who was refused and why, and what became of nodes.

// everyEvent is more than nodes remember.
const everyEvent = 1_000_000

// followEvery is how often nodes are asked for what is new.
const followEvery = time.Second

type command struct {
	remote.Client
	kind, protocol, text string
	since                time.Duration
	count                int
	asJSON               bool
}

// Events returns `trine events`.
func Events() *cobra.Command {
	c := &command{}
	var follow bool
	kinds := []string{front.EventRefused, front.EventNode, front.EventElection, front.EventVersion}
	protocols := append(registry.Names(), proxy.Name, auth.HTTPName)
	cmd := &cobra.Command{
		Use:        "events [TEXT]",
		Aliases:    []string{"event"},
		SuggestFor: []string{"log", "logs", "errors", "refused"},
		Short:      "Show who was refused lately and why, and what became of nodes",
		Long: "Show who was refused lately and why, and what became of nodes, the newest last; with a text only what has it in the\n" +
			"client's address, its user, what it asked for, or the reason. Equal refusals are one line, with how often and the\n" +
			"last time. Nodes remember the last 1,000 refusals, and as many others, until they stop.\n\n" +
			"The kinds are:\n" +
			"  refused   a login or a request of a client\n" +
			"  node      a node died, returned, is drained or removed\n" +
			"  election  another node leads\n" +
			"  version   a node runs another release, or the cluster another version",
		Example: "  trine events --kind refused\n  trine events 10.0.0.7 --since 1h\n  trine events --follow",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if c.text = strings.ToLower(strings.Join(args, "")); c.kind != "" && !slices.Contains(kinds, c.kind) {
				return fmt.Errorf("--kind %q is none of %s", c.kind, strings.Join(kinds, ", "))
			}
			if c.protocol != "" && !slices.Contains(protocols, strings.ToLower(c.protocol)) {
				return fmt.Errorf("unknown protocol %q (use %s)", c.protocol, registry.Words(protocols, "or"))
			}
			if c.count < 0 || c.since < 0 {
				return errors.New("--count and --since must not be negative")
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
	f.StringVar(&c.kind, "kind", "", strings.Join(kinds, ", ")+" (default: all)")
	f.StringVar(&c.protocol, "protocol", "", registry.Words(protocols, "or")+": only what its clients asked for")
	f.DurationVar(&c.since, "since", 0, "only of the last 10m, 2h (default: all that nodes remember)")
	f.IntVarP(&c.count, "count", "n", 50, "how many at the most, the last ones")
	f.BoolVarP(&follow, "follow", "f", false, "go on with what happens from now on")
	f.BoolVar(&c.asJSON, "json", false, "as JSON; with --follow an event a line")
	_ = cmd.RegisterFlagCompletionFunc("kind", cobra.FixedCompletions(kinds, cobra.ShellCompDirectiveNoFileComp)) // it is there
	return cmd
}

// begin returns the time of the first event that is wanted.
func (c *command) begin() core.Stamp {
	if c.since == 0 {
		return 0
	}
	return core.Stamp(time.Now().Add(-c.since).UnixMilli())
}

// find returns the wanted events after a time, the newest last.
func (c *command) find(after core.Stamp, problems io.Writer) ([]front.Event, error) {
	q := url.Values{"since": {strconv.FormatInt(int64(after), 10)}, "max": {strconv.Itoa(everyEvent)}}
	if c.kind != "" {
		q.Set("kind", c.kind)
	}
	var got admin.Events
	if err := c.Call(http.MethodGet, "events", q, nil, &got); err != nil {
		return nil, err
	}
	for _, n := range got.Missing {
		fmt.Fprintf(problems, "Node %d does not answer: what it refused is not shown.\n", n)
	}
	all := slices.DeleteFunc(got.Items, func(e front.Event) bool { return !c.wants(&e) })
	slices.Reverse(all)
	return all[max(0, len(all)-c.count):], nil
}

func (c *command) wants(e *front.Event) bool {
	return (c.protocol == "" || strings.EqualFold(c.protocol, e.Protocol)) &&
		strings.Contains(strings.ToLower(strings.Join([]string{e.Client, e.User, e.Asked, e.Text}, "\n")), c.text)
}

func (c *command) show(w io.Writer, all []front.Event) error {
	if c.asJSON {
		return term.JSON(w, all)
	}
	t := term.NewTable(w, "TIME", "NODE", "KIND", "PROTOCOL", "CLIENT", "USER", "ASKED FOR", "TIMES", "WHAT")
	for i := range all {
		e := &all[i]
		t.Row(moment(e), e.Node, e.Kind, e.Protocol, e.Client, e.User, e.Asked, e.Times, e.Text)
	}
	return t.End("No events.")
}

// moment writes when something happened, with its day where that is not today.
func moment(e *front.Event) string {
	at := time.UnixMilli(int64(e.At))
	if at.Format(time.DateOnly) == time.Now().Format(time.DateOnly) {
		return at.Format(time.TimeOnly)
	}
	return at.Format(time.DateTime)
}

// follow shows events as they happen, after the last ones, until a signal comes.
func (c *command) follow(w, problems io.Writer) error {
	ctx, end := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer end()
	last, first := c.begin(), true
	for {
		all, err := c.find(last, problems)
		switch {
		case err != nil && first:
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
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(followEvery):
		}
	}
}

// line prints one event while others may follow.
func (c *command) line(w io.Writer, e *front.Event) error {
	if c.asJSON {
		return term.Line(w, e)
	}
	who := ""
	if e.Kind == front.EventRefused {
		who = fmt.Sprintf("%s %s as %s, %s: ", e.Protocol, e.Client, cmp.Or(e.User, "nobody"), cmp.Or(e.Asked, "connection"))
	}
	_, err := fmt.Fprintf(w, "%s  node %d  %-8s  %s\n", moment(e), e.Node, e.Kind, term.Text(who+e.Text))
	return err
}
