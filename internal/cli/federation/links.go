package federation

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
)

type commands struct {
	remote.Client
	vhost string
}

// Command returns `trine federation`.
func Command() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{
		Use:   "federation",
		Short: "Manage federation upstreams and links",
		Long: "Manage federation upstreams and links. An upstream is another broker. A policy selects the exchanges and\n" +
			"queues that receive its messages, and each of them gets a link to the upstream.",
		Example: "  trine federation set east --uri amqp://app:secret@east.example.com\n" +
			"  trine policy set federated --pattern '^events' --definition federation-upstream=east\n" +
			"  trine federation links",
	}
	c.Flags(cmd)
	cmd.PersistentFlags().StringVarP(&c.vhost, "vhost", "p", "/", "virtual host")
	cmd.AddCommand(c.upstreams(), c.set(), c.delete(), c.start(), c.links(), c.restart())
	return cmd
}

// link is an entry of GET /api/federation-links.
type link map[string]any

func (l link) text(field string) string { s, _ := l[field].(string); return s }

func (c *commands) fetchLinks() ([]link, error) {
	return remote.List[link](&c.Client, remote.Rabbit("federation-links", c.vhost))
}

func (c *commands) links() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "links",
		Aliases: []string{"status"},
		Short:   "List federation links and their status",
		Example: "  trine federation links --vhost shop",
		Args:    cobra.NoArgs,
	}
	fetch := func([]string) ([]link, error) { return c.fetchLinks() }
	return term.Show(cmd, fetch, func(w io.Writer, links []link) error {
		if len(links) == 0 {
			fmt.Fprintf(w, "No federation links in virtual host %q. %s\n", c.vhost, c.adviceWithoutLinks())
			return nil
		}
		t := term.NewTable(w, "ID", "TYPE", "NAME", "UPSTREAM", "NODE", "STATUS", "ERROR")
		for _, l := range links {
			t.Row(l.text("id"), l.text("type"), cmp.Or(l.text("exchange"), l.text("queue")), l.text("upstream"),
				l.text("node"), l.text("status"), l.text("error"))
		}
		return t.End("")
	})
}

// adviceWithoutLinks names the other virtual hosts that have links, or else explains how to get a link.
func (c *commands) adviceWithoutLinks() string {
	var all []link
	if c.Call(http.MethodGet, remote.Rabbit("federation-links"), nil, nil, &all) != nil || len(all) == 0 {
		return "A link needs an upstream and a policy that selects it."
	}
	var vhosts []string
	for _, l := range all {
		vhosts = append(vhosts, l.text("vhost"))
	}
	slices.Sort(vhosts)
	return fmt.Sprintf("Use --vhost to list the links in: %s.", term.List(slices.Compact(vhosts)))
}

func (c *commands) restart() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "restart ID|UPSTREAM",
		Short:   "Restart a link, or all links of an upstream",
		Example: "  trine federation restart east",
		Args:    term.OneArg("a link's ID or an upstream's name", "east"),
	}
	ch := c.Changer(cmd, 0)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		links, err := c.fetchLinks()
		if err != nil {
			return err
		}
		var requests []remote.Request
		for _, l := range links {
			if l.text("id") == args[0] || l.text("upstream") == args[0] {
				requests = append(requests, remote.Request{Method: http.MethodDelete,
					Path: remote.Rabbit("federation-links", "vhost", c.vhost, l.text("id"), l.text("node"), "restart")})
			}
		}
		if len(requests) == 0 {
			return fmt.Errorf("no link in virtual host %q has the ID or upstream %q; to list the links: trine federation links", c.vhost, args[0])
		}
		return ch.Run(remote.Say("Restarted %s.", term.Count(len(requests), "link")), requests...)
	}
	return cmd
}
