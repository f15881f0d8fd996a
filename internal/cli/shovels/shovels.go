package shovels

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/util/english"
)

type commands struct {
	remote.Client
	vhost string
}

// Shovel returns `trine shovel`.
func Shovel() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "shovel", Aliases: []string{"shovels"},
		Short: "Manage shovels, which move messages between queues and brokers",
		Example: "  trine shovel create retry --src-queue failed --dest-queue jobs --delete-after queue-length\n" +
			"  trine shovel list"}
	c.Flags(cmd)
	cmd.PersistentFlags().StringVarP(&c.vhost, "vhost", "p", "/", "virtual host")
	_ = cmd.RegisterFlagCompletionFunc("vhost", c.Complete(100, func() string { return remote.Rabbit("vhosts") })) // defined above
	cmd.AddCommand(c.create(), c.list(), c.describe(), c.start(), c.restart(), c.delete())
	return cmd
}

// parameter returns the path of the virtual host's shovel parameters, or of something below it.
func (c *commands) parameter(parts ...string) string {
	return remote.Rabbit(append([]string{"parameters", "shovel", c.vhost}, parts...)...)
}

func (c *commands) completeName() cobra.CompletionFunc {
	return c.Complete(1, func() string { return c.parameter() })
}

// explain replaces a 404 response with an error that suggests a similar name.
func (c *commands) explain(err error, name string) error {
	if remote.NotFound(err) {
		return term.MissingName("shovel", name, c.Names(c.parameter(), ""))
	}
	return err
}

// status is an entry of GET /api/shovels.
type status map[string]any

func (s status) text(key string) string {
	text, _ := s[key].(string)
	return text
}

func (s status) count(key string) int64 {
	n, _ := s[key].(float64)
	return int64(n)
}

// end describes the source (prefix "src_") or the destination (prefix "dest_").
func (s status) end(prefix string) string {
	what := "original exchange"
	if _, ok := s[prefix+"exchange"]; ok {
		what = "exchange " + cmp.Or(s.text(prefix+"exchange"), "(default)")
	}
	if queue := s.text(prefix + "queue"); queue != "" {
		what = "queue " + queue
	}
	if uri := s.text(prefix + "uri"); uri != "" {
		return what + " at " + uri
	}
	return "-"
}

// statuses returns the shovels at path with their exact states.
func (c *commands) statuses(path string) ([]status, error) {
	shovels, err := remote.List[status](&c.Client, path)
	for _, s := range shovels {
		s["state"] = s.text("trine_state")
	}
	return shovels, err
}

func (c *commands) list() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List shovels and their status",
		Example: "  trine shovel list --all",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&all, "all", false, "list the shovels of all virtual hosts")
	fetch := func([]string) ([]status, error) {
		path := remote.Rabbit("shovels", c.vhost)
		if all {
			path = remote.Rabbit("shovels")
		}
		return c.statuses(path)
	}
	return term.Show(cmd, fetch, printList)
}

func printList(w io.Writer, shovels []status) error {
	t := term.NewTable(w, "NAME", "VHOST", "STATE", "SOURCE", "DESTINATION", "FORWARDED", "PENDING")
	for _, s := range shovels {
		t.Row(s.text("name"), s.text("vhost"), s.text("state"), s.end("src_"), s.end("dest_"), s.count("forwarded"), s.count("pending"))
	}
	if err := t.End("No shovels."); err != nil {
		return err
	}
	for _, s := range shovels {
		if reason := s.text("reason"); reason != "" {
			fmt.Fprintf(w, "\n%s: %s\n", term.Text(s.text("name")), term.Text(reason))
		}
	}
	return nil
}

func (c *commands) describe() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "describe NAME",
		Aliases:           []string{"show"},
		Short:             "Show a shovel's status and settings",
		Long:              "Show a shovel's status and settings. URIs are shown without their credentials.",
		Example:           "  trine shovel describe orders",
		Args:              term.OneArg("NAME", "orders"),
		ValidArgsFunction: c.completeName(),
	}
	fetch := func(args []string) (status, error) {
		s, err := c.fetch(args[0])
		return s, c.explain(err, args[0])
	}
	return term.Show(cmd, fetch, printDetails)
}

// fetch returns a shovel's status, with its definition under the key "settings".
func (c *commands) fetch(name string) (status, error) {
	var parameter struct{ Value any }
	if err := c.Call(http.MethodGet, remote.Rabbit("shovels", "vhost", c.vhost, name), nil, nil, &parameter); err != nil {
		return nil, err
	}
	shovels, err := c.statuses(remote.Rabbit("shovels", c.vhost))
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(shovels, func(s status) bool { return s.text("name") == name })
	if i < 0 {
		return nil, fmt.Errorf("shovel %q has no status: it has just been deleted", name)
	}
	settings, _ := parameter.Value.(map[string]any)
	maps.DeleteFunc(settings, func(key string, _ any) bool { return strings.HasSuffix(key, "-uri") })
	shovels[i]["settings"] = settings
	return shovels[i], nil
}

func printDetails(w io.Writer, s status) error {
	line := func(label, value string) {
		if value != "" {
			fmt.Fprintf(w, "%-14s%s\n", label, term.Text(value))
		}
	}
	line("Name:", s.text("name"))
	line("Virtual host:", s.text("vhost"))
	line("State:", s.text("state"))
	line("Reason:", s.text("reason"))
	if s.text("state") != "stopped" {
		line("Since:", s.text("timestamp")+" UTC")
		line("Node:", s.text("node"))
		line("Forwarded:", english.Number(s.count("forwarded")))
		line("Pending:", english.Number(s.count("pending")))
	}
	line("Source:", s.end("src_"))
	line("Destination:", s.end("dest_"))
	line("Started by:", s.text("started_by"))
	settings, _ := s["settings"].(map[string]any)
	label := "Settings:"
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		line(label, key+"="+term.Value(settings[key]))
		label = ""
	}
	return nil
}

// action completes a command that sends one request about a shovel, and prints result.
func (c *commands) action(cmd *cobra.Command, traits remote.Trait, result, method string, path func(name string) string) *cobra.Command {
	cmd.Example = "  trine shovel " + cmd.Name() + " orders"
	cmd.Args, cmd.ValidArgsFunction = term.OneArg("NAME", "orders"), c.completeName()
	ch := c.Changer(cmd, traits)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		err := ch.Run(remote.Say("%s shovel %q.", result, args[0]), remote.Request{Method: method, Path: path(args[0])})
		return c.explain(validationError(err), args[0])
	}
	return cmd
}

func (c *commands) start() *cobra.Command {
	return c.action(&cobra.Command{Use: "start NAME", Short: "Start a stopped shovel",
		Long: "Start a shovel that was stored by an earlier release, restored from a backup, copied by a link or read\n" +
			"from --definitions. Its connections to this cluster get your permissions. You can also use this command to\n" +
			"take over a shovel from another user.",
	}, 0, "Started", http.MethodPost, func(name string) string { return c.parameter(name, "start") })
}

func (c *commands) restart() *cobra.Command {
	return c.action(&cobra.Command{Use: "restart NAME", Short: "Close a shovel's connections and reconnect"}, 0, "Restarted",
		http.MethodDelete, func(name string) string { return remote.Rabbit("shovels", "vhost", c.vhost, name, "restart") })
}

func (c *commands) delete() *cobra.Command {
	return c.action(&cobra.Command{Use: "delete NAME", Aliases: []string{"rm"}, Short: "Delete a shovel",
		Long: "Delete a shovel. Its source and destination queues remain. If its source is an exchange, the messages\n" +
			"that it has not copied yet are deleted.",
	}, remote.Deletes, "Deleted", http.MethodDelete, func(name string) string { return c.parameter(name) })
}
