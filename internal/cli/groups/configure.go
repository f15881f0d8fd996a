package groups

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/protocol/rocketmq/httpapi"
	rocketmq "trine/internal/protocol/rocketmq/interop"
)

const rocketRoute = "rocketmq/groups"

// shortcuts maps flags to the settings that they set.
var shortcuts = map[string]string{"ordered": "consumeMessageOrderly", "max-retries": "retryMaxTimes",
	"retry-delays": "groupRetryPolicy", "lite-topic": "lite.bind.topic"}

// addSettingFlags registers the flags of create and alter, and returns a function that builds the request from them.
func (c *commands) addSettingFlags(cmd *cobra.Command) func(name string) (*httpapi.GroupChange, error) {
	flags := cmd.Flags()
	flags.Bool("ordered", false, "deliver each queue's messages in order to gRPC consumers (consumeMessageOrderly)")
	flags.Int("max-retries", 0, "retries before a message moves to the dead-letter topic (retryMaxTimes; 16 in a new group)")
	flags.String("retry-delays", "", "delays between the retries of gRPC push consumers, such as 10s,1m,5m (groupRetryPolicy)")
	flags.String("lite-topic", "", "parent topic whose lite topics the group consumes (lite.bind.topic)")
	given := flags.StringArray("setting", nil, "group setting as NAME=VALUE, such as consumeEnable=false (repeatable); "+
		"an empty value restores the default")
	term.OfferSettings(cmd, httpapi.GroupSettingNames()...)
	_ = cmd.RegisterFlagCompletionFunc("lite-topic", c.completeTopic()) // the flag exists
	return func(name string) (*httpapi.GroupChange, error) {
		if err := term.CheckTopicProtocol(c.protocol); err != nil {
			return nil, err
		}
		if c.protocol != "" && c.protocol != string(rocketmq.Name) {
			return nil, fmt.Errorf("%s supports only RocketMQ groups; a Kafka group is created when its first consumer joins", cmd.CommandPath())
		}
		all := *given
		for flag, setting := range shortcuts {
			if flags.Changed(flag) {
				all = append(all, setting+"="+flags.Lookup(flag).Value.String())
			}
		}
		settings, err := term.ParseSettings(all)
		return &httpapi.GroupChange{Name: name, Settings: settings}, err
	}
}

func (c *commands) create() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "create NAME",
		Aliases: []string{"add"},
		Short:   "Create a RocketMQ consumer group",
		Long: "Create a RocketMQ consumer group (subscription group). This is required only for settings other than\n" +
			"the defaults, because a consumer that joins an unknown group creates it.",
		Example: "  trine group create billing --protocol rocketmq --ordered --max-retries 5",
		Args:    exact("billing --ordered"),
	}
	request, change := c.addSettingFlags(cmd), c.Changer(cmd, remote.Creates)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		g, err := request(args[0])
		if err != nil {
			return err
		}
		return change.Run(remote.Say("Created RocketMQ group %q.", g.Name), remote.Request{Method: http.MethodPost, Path: rocketRoute, Body: g})
	}
	return cmd
}

func (c *commands) alter() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "alter NAME",
		Short: "Change a RocketMQ consumer group's settings",
		Long: "Change a RocketMQ consumer group's settings. A setting that you do not specify keeps its value.\n" +
			"To list the settings, run trine group describe NAME --all-settings.",
		Example: "  trine group alter billing --max-retries 3 --retry-delays 10s,1m\n" +
			"  trine group alter billing --ordered=false",
		Args:              exact("billing --max-retries 3"),
		ValidArgsFunction: c.complete(),
	}
	request, change := c.addSettingFlags(cmd), c.Changer(cmd, 0)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		g, err := request(args[0])
		if err != nil {
			return err
		}
		if len(g.Settings) == 0 {
			return errors.New("no changes specified; use a flag such as --max-retries or --setting")
		}
		err = change.Run(remote.Say("Updated group %q.", g.Name),
			remote.Request{Method: http.MethodPatch, Path: rocketRoute, Query: url.Values{"name": args}, Body: g})
		if remote.NotFound(err) {
			if other, _ := c.one(g.Name); other != nil && other.Protocol != rocketmq.Name {
				return fmt.Errorf("group %q is a Kafka group, and this command changes only RocketMQ groups", g.Name)
			}
		}
		return err
	}
	return cmd
}
