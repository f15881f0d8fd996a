package links

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin/health"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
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

// changing is like named for a command that changes the link.
func (c *commands) changing(cmd *cobra.Command, traits remote.Trait, run func(ch *remote.Changer, name string) error) *cobra.Command {
	ch := c.Changer(cmd, traits)
	return c.named(cmd, func(name string) error {
		c.asJSON = ch.JSON
		return run(ch, name)
	})
}

// change plans a command, runs it, and passes its result to print.
func (c *commands) change(ch *remote.Changer, r *request, print func(json.RawMessage) error) error {
	return ch.Run(nil, remote.Request{Method: cmp.Or(r.method, http.MethodPost), Path: r.path(), Query: r.query, Body: r.args,
		Send: func(url.Values) error {
			result, err := c.run(r)
			if err != nil {
				return err
			}
			return print(result)
		}})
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
	return c.changing(cmd, 0, func(ch *remote.Changer, name string) error { return c.simple(ch, name, "pause", "Paused") })
}

func (c *commands) resume() *cobra.Command {
	cmd := &cobra.Command{Use: "resume NAME", Short: "Resume a paused link", Example: "  trine link resume dr"}
	return c.changing(cmd, 0, func(ch *remote.Changer, name string) error { return c.simple(ch, name, "resume", "Resumed") })
}

func (c *commands) simple(ch *remote.Changer, name, verb, past string) error {
	if _, err := c.get(name); err != nil {
		return err
	}
	return c.change(ch, &request{link: name, verb: verb}, c.printResult(fmt.Sprintf("%s link %q.", past, name)))
}

func (c *commands) delete() *cobra.Command {
	var force bool
	cmd := &cobra.Command{Use: "delete NAME", Aliases: []string{"rm"}, Short: "Delete a link",
		Long: "Delete a link. The data that it has copied is kept.\n\n" +
			"If the link cannot be deleted safely, for example because a migration is not complete, the command\n" +
			"explains why and changes nothing.",
		Example: "  trine link delete old-kafka"}
	cmd.Flags().BoolVar(&force, "force", false, "delete the link even if it is unfinished or the other cluster is unreachable")
	return c.changing(cmd, remote.Deletes|remote.RequiresYes, func(ch *remote.Changer, name string) error {
		if _, err := c.get(name); err != nil && !cmd.Flags().Changed("if-exists") {
			return err
		}
		r := &request{link: name, method: http.MethodDelete, query: url.Values{"force": {strconv.FormatBool(force)}}}
		return c.change(ch, r, func(json.RawMessage) error {
			if c.asJSON {
				return term.PrintJSON(map[string]any{"name": name, "deleted": true})
			}
			term.Printf("Deleted link %q.\n", name)
			return nil
		})
	})
}
