package topics

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/front/interop"
	"trine/internal/front/monitor"
	"trine/internal/protocol/kafka/httpapi"
	kafka "trine/internal/protocol/kafka/interop"
)

type commands struct {
	remote.Client
	protocol string
}

// Topic returns `trine topic`.
func Topic() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "topic", Aliases: []string{"topics"},
		Short:   "Manage Kafka and RocketMQ topics and their messages",
		Example: "  trine topic create clicks --partitions 4 --replicas 3\n  trine topic read clicks --from first"}
	c.Flags(cmd)
	cmd.PersistentFlags().StringVar(&c.protocol, "protocol", "", "protocol of the topic, if the name is ambiguous: "+interop.Words(interop.WithTopics(), "or"))
	_ = cmd.RegisterFlagCompletionFunc("protocol", cobra.FixedCompletions(interop.WithTopics(),
		cobra.ShellCompDirectiveNoFileComp)) // it is there
	cmd.AddCommand(c.list(), c.describe(), c.create(), c.alter(), c.delete(), c.purge(), c.publish(), c.read())
	return cmd
}

// requireKafka refuses another --protocol in a command that changes only Kafka topics. mqadmin is the subcommand of
// RocketMQ's tool that does the same.
func (c *commands) requireKafka(cmd *cobra.Command, mqadmin string) error {
	if c.protocol != "" && c.protocol != string(kafka.Name) {
		return fmt.Errorf("%s supports only --protocol kafka, not %q; for a RocketMQ topic, use mqadmin %s",
			cmd.CommandPath(), c.protocol, mqadmin)
	}
	c.protocol = string(kafka.Name) // so that prompts and suggestions are about the same topic
	return nil
}

// find returns the topics whose names have a text in them, or all.
func (c *commands) find(text, sort string, internal bool) ([]monitor.Object, error) {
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
	var found []*monitor.Object
	for i := range all {
		if all[i].Name == name {
			found = append(found, &all[i])
		}
	}
	switch len(found) {
	case 0:
		if all, err = c.find("", "name", true); err != nil {
			return nil, err
		}
		known := make([]string, len(all))
		for i := range all {
			known[i] = all[i].Name
		}
		return nil, term.MissingName(fmt.Sprintf("topic %q", name), name, known)
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("topic %q exists in both Kafka and RocketMQ; select one with --protocol", name)
}

// complete offers the topics.
func (c *commands) complete(most int) cobra.CompletionFunc {
	return c.Complete(most, func() string { return "/api/trine/v1/objects?kind=topic" })
}

func (c *commands) list() *cobra.Command {
	var asJSON, internal bool
	var sort string
	cmd := &cobra.Command{
		Use:     "list [FILTER]",
		Aliases: []string{"ls"},
		Short:   "List topics",
		Long:    "List topics. FILTER selects topics whose name contains it.",
		Example: "  trine topic list --sort bytes",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			text := strings.Join(args, "")
			all, err := c.find(text, remote.Sort(sort, "name", "protocol"), internal)
			if err != nil {
				return err
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), all)
			}
			t := term.NewTable(cmd.OutOrStdout(), "PROTOCOL", "NAME", "PARTITIONS", "MESSAGES", "SIZE", "IN", "OUT", "GROUPS",
				"STATE", "DURABILITY")
			for _, o := range all {
				t.Row(o.Protocol, o.Name, o.Partitions, term.Known(o.Stored), term.Size(o.Bytes), term.Known(o.In),
					term.Known(o.Out), term.Known(o.Groups), o.Promise.Label(), o.Promise.Text)
			}
			return t.End("No topics.")
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	cmd.Flags().BoolVar(&internal, "internal", false, "include internal topics")
	cmd.Flags().StringVar(&sort, "sort", "name", "sort field: name, protocol (ascending) or stored, bytes, in, out, groups (descending)")
	return cmd
}

// exact accepts exactly one name.
func exact(example string) cobra.PositionalArgs { return term.OneArg("a topic name", example) }

func (c *commands) describe() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "describe NAME",
		Aliases: []string{"show"},
		Short:   "Show a topic's settings, partitions, replicas and consumer groups",
		Example: "  trine topic describe clicks",
		Args:    exact("clicks"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o, err := c.one(args[0])
			if err != nil {
				return err
			}
			var d monitor.Detail
			if err := c.Call(http.MethodGet, "object", about(o), nil, &d); err != nil {
				return err
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), d)
			}
			return print(cmd.OutOrStdout(), &d)
		},
		ValidArgsFunction: c.complete(1),
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

// about names a topic in a request.
func about(o *monitor.Object) url.Values {
	return url.Values{"protocol": {string(o.Protocol)}, "name": {o.Name}}
}

// settings reads NAME=VALUE; no value stands for the default.
func settings(given []string) (map[string]*string, error) {
	all := map[string]*string{}
	for _, one := range given {
		name, value, ok := strings.Cut(one, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("invalid --setting %q (expected NAME=VALUE)", one)
		}
		all[name] = &value
		if value == "" {
			all[name] = nil
		}
	}
	return all, nil
}

const settingHelp = "Kafka topic setting as NAME=VALUE, such as retention.ms=60000 (repeatable)"

func (c *commands) create() *cobra.Command {
	var t httpapi.Topic
	var given []string
	cmd := &cobra.Command{
		Use:     "create NAME",
		Aliases: []string{"add"},
		Short:   "Create a Kafka topic",
		Long: "Create a Kafka topic. RocketMQ topics are created by clients or with mqadmin updateTopic.\n" +
			"To make a Kafka topic available to other protocols, use trine stream share.",
		Example: "  trine topic create clicks --partitions 4 --replicas 3 --setting min.insync.replicas=2",
		Args:    exact("clicks --partitions 4"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := c.requireKafka(cmd, "updateTopic"); err != nil {
				return err
			}
			t.Name = args[0]
			if t.Settings, err = settings(given); err != nil {
				return err
			}
			if value, set := t.Settings["trine.min.zones"]; set && value == nil {
				return errors.New("--setting trine.min.zones has no value; specify a number of zones from 1 to 7, or omit the setting")
			}
			if err := c.Call(http.MethodPost, "topics", nil, t, nil); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Created topic %q.\n", t.Name)
			return nil
		},
	}
	cmd.Flags().Int32Var(&t.Partitions, "partitions", 0, "number of partitions (default: the node's --kafka-partitions)")
	cmd.Flags().Int16Var(&t.Copies, "replicas", 0, "replication factor (default: the node's --kafka-replicas)")
	term.FlagAlias(cmd, "replicas", "copies")
	cmd.Flags().StringArrayVar(&given, "setting", nil, settingHelp)
	return cmd
}

func (c *commands) alter() *cobra.Command {
	var t httpapi.Topic
	var given []string
	cmd := &cobra.Command{
		Use:   "alter NAME",
		Short: "Add partitions to a Kafka topic or change its settings",
		Long: "Add partitions to a Kafka topic or change its settings. To change the replication factor, run this\n" +
			"for each partition: trine stream alter kafka/TOPIC/PARTITION --replicas N",
		Example: "  trine topic alter clicks --partitions 8 --setting retention.ms=3600000\n" +
			"  trine topic alter clicks --setting retention.ms=",
		Args: exact("clicks --partitions 8"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := c.requireKafka(cmd, "updateTopic"); err != nil {
				return err
			}
			if t.Settings, err = settings(given); err != nil {
				return err
			}
			if t.Partitions == 0 && len(given) == 0 {
				return errors.New("no changes specified; use --partitions or --setting")
			}
			if err := c.Call(http.MethodPatch, "topics", url.Values{"name": args}, t, nil); err != nil {
				return c.missing(err, args[0])
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Updated topic %q.\n", args[0])
			return nil
		},
		ValidArgsFunction: c.complete(1),
	}
	cmd.Flags().Int32Var(&t.Partitions, "partitions", 0, "new number of partitions (can only increase)")
	cmd.Flags().StringArrayVar(&given, "setting", nil, settingHelp+"; an empty value restores the default")
	return cmd
}

// missing says of a topic that is not there what is like it.
func (c *commands) missing(err error, name string) error {
	if remote.NotFound(err) {
		if _, near := c.one(name); near != nil {
			return near
		}
	}
	return err
}

// ask says what goes with topics, and asks whether that is wanted.
func (c *commands) ask(yes bool, does string, args []string) error {
	if yes || !term.Asked() {
		return nil
	}
	var what []string
	for _, name := range args {
		o, err := c.one(name)
		if err != nil {
			return err
		}
		text := term.Text(name)
		if o.Stored != nil {
			text += " with " + term.Count(*o.Stored, "message", "messages")
		}
		if o.Groups != nil && *o.Groups > 0 {
			text += ", read by " + term.Count(int64(*o.Groups), "consumer group", "consumer groups")
		}
		what = append(what, text)
	}
	return term.Confirm(false, fmt.Sprintf("This will %s %s.", does, strings.Join(what, "; ")))
}

func (c *commands) delete() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "delete NAME...",
		Aliases: []string{"rm"},
		Short:   "Delete Kafka topics and their messages",
		Example: "  trine topic delete clicks",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.requireKafka(cmd, "deleteTopic"); err != nil {
				return err
			}
			if err := c.ask(yes, "delete topic", args); err != nil {
				return err
			}
			var all []error
			for _, name := range args {
				err := c.missing(c.Call(http.MethodDelete, "topics", url.Values{"name": {name}}, nil, nil), name)
				if all = append(all, err); err == nil {
					fmt.Fprintf(cmd.OutOrStdout(), "Deleted topic %q.\n", name)
				}
			}
			return errors.Join(all...)
		},
		ValidArgsFunction: c.complete(100),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return cmd
}

func (c *commands) purge() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "purge NAME",
		Aliases: []string{"empty"},
		Short:   "Delete all messages from a topic",
		Long:    "Delete all messages from a topic. The topic is kept, and its offsets are not reset.",
		Example: "  trine topic purge clicks",
		Args:    exact("clicks"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.ask(yes, "purge topic", args); err != nil {
				return err
			}
			o, err := c.one(args[0])
			if err != nil {
				return err
			}
			ask := map[string]string{"protocol": string(o.Protocol), "name": o.Name}
			if err := c.Call(http.MethodPost, "purge", about(o), ask, nil); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Purged topic %q.\n", args[0])
			return nil
		},
		ValidArgsFunction: c.complete(1),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return cmd
}
