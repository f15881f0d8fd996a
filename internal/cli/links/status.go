package links

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/admin/health"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/links"
	"trine/internal/util/english"
)

// objectsShown is how many objects status lists without --all.
const objectsShown = 20

func (c *commands) list() *cobra.Command {
	return &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List links and their lag",
		Example: "  trine link list", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			var list admin.LinkList
			if err := c.Call(http.MethodGet, "links", nil, nil, &list); err != nil {
				return err
			}
			if c.asJSON {
				return term.PrintJSON(list.Items)
			}
			return PrintTable(term.Stdout, list.Items)
		},
	}
}

// PrintTable prints one row for each link, and what the loss of this site would lose.
func PrintTable(w io.Writer, all []health.LinkStatus) error {
	t := term.NewTable(w, "LINK", "KIND", "PHASE", "STATE", "LAG", "BACKLOG", "NODE", "PEER")
	for i := range all {
		s := &all[i]
		peer := ""
		if len(s.Peer) > 0 {
			peer = s.Peer[0]
		}
		if len(s.Peer) > 1 {
			peer += fmt.Sprintf(" and %d more", len(s.Peer)-1)
		}
		t.Row(s.Name, s.Kind, s.Phase, s.State, health.LagText(s.LagMs), backlogText(s.Backlog), nodeText(s), peer)
	}
	err := t.End("No links.")
	for i := range all {
		printLoss(w, &all[i])
	}
	return err
}

func printLoss(w io.Writer, s *health.LinkStatus) {
	if s.IfLost != nil {
		fmt.Fprintf(w, "If this site is lost now: %s.\n", term.Text(s.IfLost.Text))
	}
}

func backlogText(n int64) string {
	if n < 0 {
		return "unknown"
	}
	return english.Number(n)
}

func nodeText(s *health.LinkStatus) string {
	if s.Node == 0 {
		return "none"
	}
	return fmt.Sprint(s.Node)
}

func (c *commands) status() *cobra.Command {
	var all bool
	var wait time.Duration
	cmd := &cobra.Command{Use: "status NAME", Aliases: []string{"describe"}, Short: "Show the lag and the problems of a link",
		Long: "Show the phase, the lag and the problems of a link. The lag is the age of the oldest write that may not\n" +
			"have been copied. The backlog is the number of messages that have not been copied.\n\n" +
			"With --wait, the command waits until the link is connected and has copied all messages that were written\n" +
			"before the command started. Consumer positions and acknowledgments follow within seconds. A RabbitMQ\n" +
			"link moves messages on demand, so it only has to be ready.",
		Example: "  trine link status dr\n  trine link status dr --wait 10m"}
	cmd.Flags().BoolVar(&all, "all", false, "list up to 1,000 topics, queues and groups instead of 20")
	term.DurationVar(cmd.Flags(), &wait, "wait", 0, "maximum time to wait for the link to catch up; fail if it does not")
	return c.named(cmd, func(name string) error {
		s, err := c.get(name)
		if err == nil && wait > 0 {
			s, err = c.awaitCaughtUp(s, wait)
		}
		switch {
		case s == nil:
			return err
		case c.asJSON:
			return errors.Join(term.PrintJSON(s), err)
		}
		return errors.Join(printStatus(term.Stdout, s, all), err)
	})
}

// awaitCaughtUp returns the last status that it got, also with an error.
func (c *commands) awaitCaughtUp(s *health.LinkStatus, timeout time.Duration) (*health.LinkStatus, error) {
	defer term.Waiting(fmt.Sprintf("waiting for link %q to catch up", s.Name))()
	for start := time.Now(); ; time.Sleep(pollInterval) {
		var next health.LinkStatus
		waited := time.Since(start)
		err := c.Call(http.MethodGet, path(s.Name), nil, nil, &next)
		if err == nil {
			s = &next
		} else {
			c.Anew()
		}
		switch {
		case err == nil && caughtUp(s, waited):
			return s, nil
		case isMissing(err) || remote.PasswordRefused(err):
			return nil, err
		case waited >= timeout:
			return s, errors.Join(fmt.Errorf("link %q did not catch up within %v", s.Name, timeout), err)
		}
	}
}

// caughtUp reports whether a link works, and has copied what was written more than age ago.
func caughtUp(s *health.LinkStatus, age time.Duration) bool {
	switch {
	case s.Finding != nil:
		return false
	case s.Phase == links.PhaseComplete:
		return true
	case !s.Ready || s.Kind == links.RabbitMQ:
		return s.Ready
	case s.LagMs < 0:
		return s.Kind != links.Standby && s.Backlog == 0
	}
	return s.LagMs <= age.Milliseconds()
}

func printStatus(w io.Writer, s *health.LinkStatus, all bool) error {
	t := term.NewTable(w)
	t.Row("Link:", fmt.Sprintf("%s (%s)", s.Name, s.Kind))
	if s.Term > 0 {
		t.Row("Phase:", fmt.Sprintf("%s (term %d)", s.Phase, s.Term))
	} else {
		t.Row("Phase:", s.Phase)
	}
	t.Row("State:", s.State)
	t.Row("Node:", nodeText(s))
	t.Row("Peer:", term.List(s.Peer))
	if s.PeerPhase == links.PhaseUnlinked || s.PeerPhase != "" && s.Connected {
		t.Row("Peer's phase:", s.PeerPhase)
	} else if s.PeerPhase != "" {
		t.Row("Peer's phase:", s.PeerPhase+" (last heard)")
	}
	t.Row("Selection:", cmp.Or(term.List(s.Selection), "everything"))
	t.Row("Last contact:", s.ContactText())
	t.Row("Lag:", health.LagText(s.LagMs))
	t.Row("Backlog:", backlogText(s.Backlog))
	if s.Total > 0 {
		t.Row("Objects:", english.Number(int64(s.Total)))
	}
	if s.Error != "" {
		t.Row("Error:", s.Error)
	}
	if err := t.End(""); err != nil {
		return err
	}
	if s.IfLost != nil {
		fmt.Fprintln(w)
		printLoss(w, s)
	}
	err := printObjects(w, s.Objects, all)
	for i, warning := range s.Warnings {
		if i == 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "WARNING: %s\n", term.Text(warning))
	}
	if s.Finding != nil && s.Finding.Next != "" {
		fmt.Fprintf(w, "\nNext: %s.\n", term.Text(s.Finding.Next))
	}
	return err
}

func printObjects(w io.Writer, objects []links.Object, all bool) error {
	if len(objects) == 0 {
		return nil
	}
	shown := objects
	if !all {
		shown = objects[:min(len(objects), objectsShown)]
	}
	fmt.Fprintln(w)
	t := term.NewTable(w, "OBJECT", "STATE", "BACKLOG", "PROBLEM")
	for _, o := range shown {
		t.Row(o.Name, o.State, backlogText(o.Backlog), o.Problem)
	}
	err := t.End("")
	if more := len(objects) - len(shown); more > 0 {
		fmt.Fprintf(w, "Use --all to list %d more.\n", more)
	}
	return err
}
