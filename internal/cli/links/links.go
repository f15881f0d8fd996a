package links

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin/health"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/links"
	"trine/internal/standby"
)

type commands struct {
	remote.Client
	asJSON bool
}

// Command returns `trine link`.
func Command() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "link", Aliases: []string{"links"},
		Short: "Manage a standby cluster, or a migration from Kafka or RabbitMQ",
		Long: "Manage links, which copy data from another cluster to this one. Create a link on the destination.\n\n" +
			"A standby link makes this cluster follow another Trine cluster, the primary. Use switch to exchange their\n" +
			"roles, promote after the primary is lost, and rejoin when it returns.\n\n" +
			"A migration link follows a running Kafka or RabbitMQ while clients move. Finish it with cutover.",
		Example: "  trine link create dr --from https://east.example.com:15671 --from-user admin \\\n" +
			"      --advertise https://west.example.com:15671\n" +
			"  trine link status dr"}
	c.Flags(cmd)
	cmd.PersistentFlags().BoolVar(&c.asJSON, "json", false, "output as JSON")
	cmd.AddCommand(c.create(), c.update(), c.list(), c.status(), c.pause(), c.resume(),
		c.switchRoles(), c.promote(), c.report(), c.rejoin(), c.lost(), c.cutover(), c.delete())
	return cmd
}

// path returns the path of a link, or of one of its commands.
func path(name string, verb ...string) string {
	p := "links/" + remote.Segment(name)
	for _, v := range verb {
		p += "/" + v
	}
	return p
}

// named completes a command whose only argument is the name of an existing link.
func (c *commands) named(cmd *cobra.Command, run func(name string) error) *cobra.Command {
	cmd.Args = term.OneArg("the name of the link", "dr")
	cmd.ValidArgsFunction = c.Complete(1, func() string { return "links" })
	cmd.RunE = func(_ *cobra.Command, args []string) error { return run(args[0]) }
	return cmd
}

// get returns the status of a link.
func (c *commands) get(name string) (*health.LinkStatus, error) {
	var s health.LinkStatus
	if err := c.Call(http.MethodGet, path(name), nil, nil, &s); err != nil {
		if isMissing(err) {
			return nil, term.MissingName(fmt.Sprintf("link %q", name), name, c.Names("links", ""))
		}
		return nil, err
	}
	return &s, nil
}

// confirm shows the consequences of a command, and requires the user's consent.
func confirm(cmd *cobra.Command, yes bool, consequences string) error {
	if yes {
		return nil
	}
	fmt.Fprintln(term.Stderr, consequences)
	return term.RequireYes(cmd.InOrStdin(), term.Stderr)
}

func yesFlag(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVarP(yes, "yes", "y", false, "do not ask for confirmation (required without a terminal)")
}

// milliseconds converts the value of --timeout.
func milliseconds(timeout time.Duration) (int64, error) {
	if timeout < time.Millisecond {
		return 0, fmt.Errorf("invalid --timeout %v: it must be positive", timeout)
	}
	return timeout.Milliseconds(), nil
}

func (c *commands) pause() *cobra.Command {
	cmd := &cobra.Command{Use: "pause NAME", Short: "Stop copying until the link is resumed",
		Long:    "Stop copying until the link is resumed. For a standby link, run this command on the standby.",
		Example: "  trine link pause dr"}
	return c.named(cmd, func(name string) error { return c.simple(name, "pause", "Paused") })
}

func (c *commands) resume() *cobra.Command {
	cmd := &cobra.Command{Use: "resume NAME", Short: "Resume a paused link", Example: "  trine link resume dr"}
	return c.named(cmd, func(name string) error { return c.simple(name, "resume", "Resumed") })
}

func (c *commands) simple(name, verb, past string) error {
	if _, err := c.get(name); err != nil {
		return err
	}
	result, err := c.run(&request{link: name, verb: verb})
	if err != nil {
		return err
	}
	return c.printResult(result, fmt.Sprintf("%s link %q.", past, name))
}

func (c *commands) delete() *cobra.Command {
	var yes, force bool
	cmd := &cobra.Command{Use: "delete NAME", Aliases: []string{"rm"}, Short: "Delete a link",
		Long: "Delete a link. The data that it has copied is kept.\n\n" +
			"If the link cannot be deleted safely, for example because a migration is not complete, the command\n" +
			"explains why and changes nothing.",
		Example: "  trine link delete old-kafka"}
	yesFlag(cmd, &yes)
	cmd.Flags().BoolVar(&force, "force", false, "delete the link even if it is unfinished or the other cluster is unreachable")
	return c.named(cmd, func(name string) error {
		s, err := c.get(name)
		if err != nil {
			return err
		}
		if err := confirm(cmd, yes, describeDeletion(s)); err != nil {
			return err
		}
		q := url.Values{"force": {strconv.FormatBool(force)}}
		if _, err := c.run(&request{link: name, method: http.MethodDelete, query: q}); err != nil {
			return err
		}
		if c.asJSON {
			return term.PrintJSON(map[string]any{"name": name, "deleted": true})
		}
		term.Printf("Deleted link %q.\n", name)
		return nil
	})
}

func describeDeletion(s *health.LinkStatus) string {
	text := fmt.Sprintf("This deletes the %s link %q, whose phase is %s.", s.Kind, s.Name, s.Phase)
	switch {
	case s.Kind == links.Standby && s.Phase == string(standby.Primary):
		return text + " This cluster will no longer be protected against the loss of its site."
	case s.Phase == links.PhaseComplete:
		return text
	}
	return text + " Nothing more will be copied to this cluster."
}
