package groups

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/core"
	kafka "trine/internal/protocol/kafka/interop"
	rocketmq "trine/internal/protocol/rocketmq/interop"
	"trine/internal/service/monitor"
	"trine/internal/util/english"
)

type commands struct {
	remote.Client
	protocol string
}

// Group returns `trine group`.
func Group() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "group", Aliases: []string{"groups"},
		Short:   "Manage Kafka and RocketMQ consumer groups",
		Example: "  trine group list\n  trine group reset billing --topic clicks --to first --dry-run"}
	c.Flags(cmd)
	term.TopicProtocolVar(cmd, &c.protocol, "protocol of the group, if the name is ambiguous: %s")
	cmd.AddCommand(c.list(), c.describe(), c.create(), c.alter(), c.reset(), c.delete())
	return cmd
}

func (c *commands) find(text, sort string) ([]monitor.Group, error) {
	q, err := c.query(text, sort)
	if err != nil {
		return nil, err
	}
	return remote.All[monitor.Group](&c.Client, "groups", q)
}

// query selects the groups whose names contain text.
func (c *commands) query(text, sort string) (url.Values, error) {
	if err := term.CheckTopicProtocol(c.protocol); err != nil {
		return nil, err
	}
	q := url.Values{"sort": {sort}}
	if text != "" {
		q.Set("name", text)
	}
	if c.protocol != "" {
		q.Set("protocol", c.protocol)
	}
	return q, nil
}

type missingGroup struct{ error }

// one returns the group of a name.
func (c *commands) one(name string) (*monitor.Group, error) {
	q, err := c.query(name, "name")
	if err != nil {
		return nil, err
	}
	all, _, missing, err := remote.Pages[monitor.Group](&c.Client, "groups", q, 0)
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(all, func(g monitor.Group) bool { return g.Name != name })
	if c.protocol != string(rocketmq.Name) { // every node knows all RocketMQ groups
		if len(found) == 0 {
			if found, err = c.askCoordinator(name, missing); err != nil {
				return nil, err
			}
		} else if len(missing) > 0 {
			term.Warn("the list of groups may be incomplete: no response from %s", english.Nodes(missing))
		}
	}
	switch len(found) {
	case 0:
		q.Del("name")
		if all, _, _, err = remote.Pages[monitor.Group](&c.Client, "groups", q, 0); err != nil {
			return nil, err
		}
		known := make([]string, len(all))
		for i := range all {
			known[i] = all[i].Name
		}
		return nil, missingGroup{term.MissingName(fmt.Sprintf("group %q", name), name, known)}
	case 1:
		return &found[0], nil
	}
	return nil, fmt.Errorf("group %q exists in both Kafka and RocketMQ; select one with --protocol", name)
}

// askCoordinator returns a Kafka group that was not listed, if it exists. The list lacks the groups of the silent nodes,
// and those of a coordinator that is loading.
func (c *commands) askCoordinator(name string, silent []core.NodeID) ([]monitor.Group, error) {
	g := monitor.Group{Protocol: kafka.Name, Name: name}
	err := c.Call(http.MethodGet, "group", about(&g), nil, &g)
	switch {
	case err == nil:
		return []monitor.Group{g}, nil
	case remote.NotFound(err):
		return nil, nil
	case len(silent) > 0:
		return nil, fmt.Errorf("cannot determine whether group %q exists: no response from %s; run trine status", name, english.Nodes(silent))
	case remote.Status(err) == http.StatusBadRequest: // the node does not serve Kafka
		return nil, nil
	}
	return nil, err
}

func about(g *monitor.Group) url.Values {
	return url.Values{"protocol": {string(g.Protocol)}, "name": {g.Name}}
}

func (c *commands) complete() cobra.CompletionFunc {
	return c.Complete(1, func() string { return "/api/trine/v1/groups" })
}

func (c *commands) completeTopic() cobra.CompletionFunc {
	return c.Complete(100, func() string { return "/api/trine/v1/objects?kind=topic" })
}

// exact accepts exactly one name.
func exact(example string) cobra.PositionalArgs { return term.OneArg("a group name", example) }

func (c *commands) list() *cobra.Command {
	var sort string
	cmd := &cobra.Command{
		Use:     "list [FILTER]",
		Aliases: []string{"ls"},
		Short:   "List consumer groups and their lag",
		Long: "List consumer groups, highest lag first. FILTER selects groups whose name contains it.\n\n" +
			"  LAG      messages that the group has not consumed\n" +
			"  GROWTH   change in lag per second, if known\n" +
			"  LAG AGE  age of the oldest unconsumed message\n" +
			"  TYPE     Kafka's group type: classic, consumer or share",
		Example: "  trine group list\n  trine group list --sort name --json",
		Args:    cobra.MaximumNArgs(1),
	}
	cmd.Flags().StringVar(&sort, "sort", "lag", "sort field: name, protocol, state (ascending) or lag, lag_ms, change, members (descending)")
	term.Offer(cmd, "sort", "name", "protocol", "state", "lag", "lag_ms", "change", "members")
	fetch := func(args []string) ([]monitor.Group, error) {
		return c.find(strings.Join(args, ""), remote.Sort(sort, "name", "protocol", "state"))
	}
	return term.Show(cmd, fetch, func(w io.Writer, all []monitor.Group) error {
		t := term.NewTable(w, "PROTOCOL", "NAME", "STATE", "MEMBERS", "LAG", "GROWTH", "LAG AGE", "TYPE", "TOPICS")
		for _, g := range all {
			t.Row(g.Protocol, g.Name, stateOf(&g), g.MemberCount, term.Known(g.Lag), term.Known(g.Change), term.Age(g.LagMs),
				g.Type, strings.Join(g.Topics, ", "))
		}
		return t.End("No groups.")
	})
}

// stateOf returns a group's state as the console shows it.
func stateOf(g *monitor.Group) string {
	if len(g.BlockedBy) > 0 {
		return "blocked"
	}
	return g.State
}

// numbered names a partition, for RocketMQ with its broker, which numbers its queues by itself.
func numbered(broker string, n int) string {
	if broker == "" {
		return strconv.Itoa(n)
	}
	return broker + " " + strconv.Itoa(n)
}

func (c *commands) delete() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "delete NAME",
		Aliases:           []string{"rm"},
		Short:             "Delete a consumer group and its offsets",
		Example:           "  trine group delete billing",
		Args:              exact("billing"),
		ValidArgsFunction: c.complete(),
	}
	change := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		g, err := c.one(args[0])
		if change.Lenient() && errors.As(err, &missingGroup{}) {
			return change.Run(nil)
		} else if err != nil {
			return err
		}
		return change.Run(remote.Say("Deleted group %q.", g.Name), remote.Request{Method: http.MethodDelete, Path: "group", Query: about(g)})
	}
	return cmd
}
