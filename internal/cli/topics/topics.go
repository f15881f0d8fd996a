package topics

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

type commands struct {
	remote.Client
	protocol       string
	kafkaByDefault bool // selectProtocol chose Kafka because no flag selected a protocol
}

// Topic returns `trine topic`.
func Topic() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "topic", Aliases: []string{"topics"},
		Short:   "Manage Kafka and RocketMQ topics and their messages",
		Example: "  trine topic create clicks --partitions 4\n  trine topic read clicks --from first"}
	c.Flags(cmd)
	term.TopicProtocolVar(cmd, &c.protocol, "protocol of the topic: %s "+
		"(default: kafka for create, alter and delete; otherwise the one that has the topic)")
	cmd.AddCommand(c.list(), c.describe(), c.create(), c.alter(), c.delete(), c.purge(), c.publish(), c.read())
	return cmd
}

// find returns the topics whose names have a text in them, or all.
func (c *commands) find(text, sort string, internal bool) ([]monitor.Object, error) {
	if err := term.CheckTopicProtocol(c.protocol); err != nil {
		return nil, err
	}
	q := url.Values{"kind": {"topic"}, "sort": {sort}}
	if text != "" {
		q.Set("name", text)
	}
	if c.protocol != "" {
		q.Set("protocol", c.protocol)
	}
	if internal {
		q.Set("internal", "1")
	}
	return remote.All[monitor.Object](&c.Client, "objects", q)
}

// one returns the topic of a name.
func (c *commands) one(name string) (*monitor.Object, error) {
	all, err := c.find(name, "name", true)
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(all, func(o monitor.Object) bool { return o.Name != name })
	switch len(found) {
	case 0:
		if err := c.rocketHint(name); err != nil {
			return nil, err
		}
		if all, err = c.find("", "name", true); err != nil {
			return nil, err
		}
		known := make([]string, len(all))
		for i := range all {
			known[i] = all[i].Name
		}
		return nil, term.MissingName(fmt.Sprintf("topic %q", name), name, known)
	case 1:
		return &found[0], nil
	}
	return nil, ambiguous(name)
}

func ambiguous(name string) error {
	return fmt.Errorf("topic %q exists in both Kafka and RocketMQ; select one with --protocol", name)
}

// complete offers the topics.
func (c *commands) complete(most int) cobra.CompletionFunc {
	return c.Complete(most, func() string { return "/api/trine/v1/objects?kind=topic" })
}

func (c *commands) list() *cobra.Command {
	var internal bool
	var sort string
	cmd := &cobra.Command{
		Use:     "list [FILTER]",
		Aliases: []string{"ls"},
		Short:   "List topics",
		Long:    "List topics. FILTER selects topics whose name contains it.",
		Example: "  trine topic list --sort size",
		Args:    cobra.MaximumNArgs(1),
	}
	cmd.Flags().BoolVar(&internal, "internal", false, "include internal topics")
	cmd.Flags().StringVar(&sort, "sort", "name", "sort field: name, protocol (ascending) or messages, size, in, out, groups (descending)")
	term.Offer(cmd, "sort", "name", "protocol", "messages", "size", "in", "out", "groups")
	fetch := func(args []string) ([]monitor.Object, error) {
		text := strings.Join(args, "")
		return c.find(text, remote.Sort(strings.NewReplacer("messages", "stored", "size", "bytes").Replace(sort), "name", "protocol"), internal)
	}
	return term.Show(cmd, fetch, func(w io.Writer, all []monitor.Object) error {
		const sizeColumn = 4
		headings := []string{"PROTOCOL", "NAME", "PARTITIONS", "MESSAGES", "SIZE", "IN", "OUT", "GROUPS", "STATE", "DURABILITY"}
		tiered := slices.ContainsFunc(all, func(o monitor.Object) bool { return o.Tier != nil })
		if tiered {
			headings = slices.Replace(headings, sizeColumn, sizeColumn+1, "LOCAL SIZE", "REMOTE SIZE", "UPLOAD LAG")
		}
		t := term.NewTable(w, headings...)
		for _, o := range all {
			stored, size := term.Known(o.Stored), term.Size(o.Bytes)
			if o.Partial {
				stored, size = fmt.Sprint(">=", stored), fmt.Sprint(">=", size)
			}
			row := []any{o.Protocol, o.Name, o.Partitions, stored, size, term.Known(o.In),
				term.Known(o.Out), term.Known(o.Groups), o.Promise.Label(), o.Promise.Text}
			if o.Tier != nil {
				row = slices.Insert(row, sizeColumn+1, term.Size(&o.Tier.RemoteBytes), term.Size(&o.Tier.UploadLagBytes))
			} else if tiered {
				row = slices.Insert(row, sizeColumn+1, nil, nil)
			}
			t.Row(row...)
		}
		return t.End("No topics.")
	})
}

// exact accepts exactly one name.
func exact(example string) cobra.PositionalArgs { return term.OneArg("a topic name", example) }

// about names a topic in a request.
func about(o *monitor.Object) url.Values {
	return url.Values{"protocol": {string(o.Protocol)}, "name": {o.Name}}
}

// missing replaces the error of a request with a suggestion if one of its topics does not exist.
func (c *commands) missing(err error, names ...string) error {
	if _, partial := errors.AsType[*operation.PartialError](err); partial || !remote.NotFound(err) {
		return err
	}
	for _, name := range names {
		if _, near := c.one(name); near != nil {
			return near
		}
	}
	return err
}

func (c *commands) purge() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "purge NAME",
		Aliases: []string{"empty"},
		Short:   "Delete all messages from a topic",
		Long: "Delete all messages from a topic. The topic is kept, and its offsets are not reset.\n" +
			"If a partition is unavailable, nothing is deleted.",
		Example:           "  trine topic purge clicks",
		Args:              exact("clicks"),
		ValidArgsFunction: c.complete(1),
	}
	change := c.Changer(cmd, remote.Destroys)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		o, err := c.one(args[0])
		if err != nil {
			return err
		}
		return change.Run(remote.Say("Purged topic %q.", o.Name),
			remote.Request{Method: http.MethodPost, Path: "purge", Body: monitor.Ref{Protocol: o.Protocol, Name: o.Name}})
	}
	return cmd
}
