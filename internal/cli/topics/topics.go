// Package topics has the commands for the topics of Kafka's and RocketMQ's clients.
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
	"trine/internal/front/interop/registry"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/monitor"
	"trine/internal/protocol/kafka/httpapi"
)

type commands struct {
	remote.Client
	protocol string
}

// Topic returns `trine topic`.
func Topic() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "topic", Aliases: []string{"topics"},
		Short:   "List, describe, create, alter, empty and delete topics; publish and read messages",
		Example: "  trine topic create clicks --partitions 4 --copies 3\n  trine topic read clicks --from first"}
	c.Flags(cmd)
	cmd.PersistentFlags().StringVar(&c.protocol, "protocol", "", registry.Words(registry.WithTopics(), "or")+", where both have a topic of that name")
	_ = cmd.RegisterFlagCompletionFunc("protocol", cobra.FixedCompletions(registry.WithTopics(),
		cobra.ShellCompDirectiveNoFileComp)) // it is there
	cmd.AddCommand(c.list(), c.describe(), c.create(), c.alter(), c.delete(), c.purge(), c.publish(), c.read())
	return cmd
}

// requireKafka refuses another --protocol in a command that changes only Kafka topics. mqadmin is the subcommand of
// RocketMQ's tool that does the same.
func (c *commands) requireKafka(cmd *cobra.Command, mqadmin string) error {
	if c.protocol != "" && c.protocol != string(sharing.Kafka) {
		return fmt.Errorf("%s supports only --protocol kafka, not %q; for a RocketMQ topic, use mqadmin %s",
			cmd.CommandPath(), c.protocol, mqadmin)
	}
	c.protocol = string(sharing.Kafka) // so that prompts and suggestions are about the same topic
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
	return nil, fmt.Errorf("there is a topic %q of Kafka and one of RocketMQ: say whose with --protocol", name)
}

// complete offers the topics.
func (c *commands) complete(most int) cobra.CompletionFunc {
	return c.Complete(most, func() string { return "/api/trine/v1/objects?kind=topic" })
}

func (c *commands) list() *cobra.Command {
	var asJSON, internal bool
	var sort string
	cmd := &cobra.Command{
		Use:     "list [TEXT]",
		Aliases: []string{"ls"},
		Short:   "List topics, or those whose names have a text in them",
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
				"STATE", "PROMISE")
			for _, o := range all {
				t.Row(o.Protocol, o.Name, o.Partitions, term.Known(o.Stored), term.Size(o.Bytes), term.Known(o.In),
					term.Known(o.Out), term.Known(o.Groups), o.Promise.State, o.Promise.Text)
			}
			return t.End("No topics.")
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
	cmd.Flags().BoolVar(&internal, "internal", false, "with those that no client made")
	cmd.Flags().StringVar(&sort, "sort", "name", "name, protocol, or the greatest first: stored, bytes, in, out, groups")
	return cmd
}

// exact takes one name.
func exact(example string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			return nil
		}
		return fmt.Errorf("%s takes one argument, a topic's name, and was given %d: for instance %s %s", cmd.CommandPath(),
			len(args), cmd.CommandPath(), example)
	}
}

func (c *commands) describe() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "describe NAME",
		Aliases: []string{"show"},
		Short:   "Show a topic: its partitions, their copies and offsets, who reads it, its settings",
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
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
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
			return nil, fmt.Errorf("--setting %q is not of the form NAME=VALUE", one)
		}
		all[name] = &value
		if value == "" {
			all[name] = nil
		}
	}
	return all, nil
}

const settingHelp = "NAME=VALUE with a name of Kafka's, for instance retention.ms=60000; may be given several times"

func (c *commands) create() *cobra.Command {
	var t httpapi.Topic
	var given []string
	cmd := &cobra.Command{
		Use:     "create NAME",
		Aliases: []string{"add"},
		Short:   "Create a topic for Kafka's clients",
		Long: "Create a topic for Kafka's clients. RocketMQ's are created by their clients, or by mqadmin updateTopic;\n" +
			"trine stream share lets them use this one.",
		Example: "  trine topic create clicks --partitions 4 --copies 3 --setting min.insync.replicas=2",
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
			fmt.Fprintf(cmd.OutOrStdout(), "topic %s is there\n", term.Text(t.Name))
			return nil
		},
	}
	cmd.Flags().Int32Var(&t.Partitions, "partitions", 0, "how many (default: as --kafka-partitions says)")
	cmd.Flags().Int16Var(&t.Copies, "copies", 0, "of each partition; Kafka's replication factor (default: as --kafka-copies says)")
	cmd.Flags().StringArrayVar(&given, "setting", nil, settingHelp)
	return cmd
}

func (c *commands) alter() *cobra.Command {
	var t httpapi.Topic
	var given []string
	cmd := &cobra.Command{
		Use:   "alter NAME",
		Short: "Give a topic more partitions, or other settings",
		Long: "Give a topic of Kafka's clients more partitions, or other settings. Copies are changed by\n" +
			"trine stream alter topic NAME --copies 3.",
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
				return errors.New("nothing to change is named: --partitions or --setting")
			}
			if err := c.Call(http.MethodPatch, "topics", url.Values{"name": args}, t, nil); err != nil {
				return c.missing(err, args[0])
			}
			fmt.Fprintf(cmd.OutOrStdout(), "topic %s is changed\n", term.Text(args[0]))
			return nil
		},
		ValidArgsFunction: c.complete(1),
	}
	cmd.Flags().Int32Var(&t.Partitions, "partitions", 0, "how many it is to have: more than now")
	cmd.Flags().StringArrayVar(&given, "setting", nil, settingHelp+"; without a value it has its default again")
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
			text += ", which " + term.Count(int64(*o.Groups), "group reads", "groups read")
		}
		what = append(what, text)
	}
	return term.Confirm(false, fmt.Sprintf("This %s %s.", does, strings.Join(what, "; ")))
}

func (c *commands) delete() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "delete NAME...",
		Aliases: []string{"rm"},
		Short:   "Delete topics of Kafka's clients with their messages",
		Example: "  trine topic delete clicks",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.requireKafka(cmd, "deleteTopic"); err != nil {
				return err
			}
			if err := c.ask(yes, "deletes topic", args); err != nil {
				return err
			}
			var all []error
			for _, name := range args {
				err := c.missing(c.Call(http.MethodDelete, "topics", url.Values{"name": {name}}, nil, nil), name)
				if all = append(all, err); err == nil {
					fmt.Fprintf(cmd.OutOrStdout(), "topic %s is deleted\n", term.Text(name))
				}
			}
			return errors.Join(all...)
		},
		ValidArgsFunction: c.complete(100),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}

func (c *commands) purge() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "purge NAME",
		Aliases: []string{"empty"},
		Short:   "Delete all messages of a topic; it stays, and its offsets go on",
		Example: "  trine topic purge clicks",
		Args:    exact("clicks"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.ask(yes, "deletes all messages of topic", args); err != nil {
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
			fmt.Fprintf(cmd.OutOrStdout(), "topic %s is empty\n", term.Text(args[0]))
			return nil
		},
		ValidArgsFunction: c.complete(1),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}
