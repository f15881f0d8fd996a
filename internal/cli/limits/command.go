package limits

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/protocol/kafka/quota"
	"trine/internal/service/limits"
)

// The limits that are Kafka's quotas.
const (
	produceRate = "kafka-produce-rate"
	consumeRate = "kafka-consume-rate"
)

var quotaKinds = map[string]quota.Kind{produceRate: quota.Produced, consumeRate: quota.Fetched}

// known lists the limits for each flag that selects a tenant.
var known = map[string][]string{
	"user":  {"max-connections", "max-channels", produceRate, consumeRate},
	"vhost": {"max-connections", "max-queues", limits.MaxBytes, limits.MaxPublishRate},
	"topic": limits.OfTopics,
}

func isRate(limit string) bool { return limit == limits.MaxPublishRate || quotaKinds[limit] != "" }
func isSize(limit string) bool { return limit == limits.MaxBytes || isRate(limit) }

// Command returns trine limit.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use: "limit", Aliases: []string{"limits"},
		Short: "Limit the resources of users, virtual hosts and topics",
		Long: "Limit what one tenant of the cluster can use. Nothing is limited by default. These limits exist:\n\n" +
			"  --for-user  " + strings.Join(known["user"], ", ") + "\n" +
			"  --vhost     " + strings.Join(known["vhost"], ", ") + "\n" +
			"  --topic     " + strings.Join(known["topic"], ", ") + "\n\n" +
			"A rate is a size per second, and applies to each node. A tenant at its limit can still consume and delete.",
		Example: "  trine limit set --vhost shop max-bytes=10GB max-queues=500\n" +
			"  trine limit set --topic 'shop-*' max-bytes=200GB max-partitions=300\n  trine limit delete --for-user app max-connections",
	}
	cmd.AddCommand(listCommand(),
		changeCommand("set LIMIT=VALUE...", "Set limits, and keep the others", 0),
		changeCommand("delete LIMIT...", "Remove limits", remote.Deletes))
	return cmd
}

func changeCommand(use, short string, traits remote.Trait) *cobra.Command {
	var c remote.Client
	var tenant struct{ user, vhost, topic string }
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.MinimumNArgs(1)}
	changer := c.Changer(cmd, traits)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		selected := map[string]string{"user": tenant.user, "vhost": tenant.vhost, "topic": tenant.topic}
		maps.DeleteFunc(selected, func(_, name string) bool { return name == "" })
		if len(selected) != 1 {
			return errors.New("specify exactly one of --for-user, --vhost and --topic (--user is your own login)")
		}
		kind := slices.Collect(maps.Keys(selected))[0]
		values, err := parse(kind, args, traits == 0)
		if err != nil {
			return err
		}
		return changer.Run(remote.Say("Changed the limits of %s %q.", kind, selected[kind]), requests(kind, selected[kind], values)...)
	}
	c.Flags(cmd)
	cmd.Flags().StringVar(&tenant.user, "for-user", "", "user to limit")
	cmd.Flags().StringVarP(&tenant.vhost, "vhost", "p", "", "virtual host to limit")
	cmd.Flags().StringVar(&tenant.topic, "topic", "", "Kafka and RocketMQ topics to limit together, as a prefix followed by *")
	return cmd
}

// parse returns the limits that the arguments name. Their values are nil unless withValues is set.
func parse(kind string, args []string, withValues bool) (map[string]*int64, error) {
	values := map[string]*int64{}
	for _, arg := range args {
		name, text, hasValue := strings.Cut(arg, "=")
		_, repeated := values[name]
		switch {
		case !slices.Contains(known[kind], name):
			return nil, fmt.Errorf("unknown limit %q for a %s (use %s)", name, kind, strings.Join(known[kind], ", "))
		case repeated:
			return nil, fmt.Errorf("%s is specified twice", name)
		case hasValue && !withValues:
			return nil, fmt.Errorf("invalid argument %q; specify only the name %s", arg, name)
		case !withValues:
			values[name] = nil
			continue
		}
		if isRate(name) {
			text = strings.TrimSuffix(text, "/s")
		}
		n, err := strconv.ParseInt(text, 10, 64)
		example := "100"
		if isSize(name) {
			n, err = term.ParseSize(text)
			example = "10GB"
		}
		if err != nil || n < 0 {
			return nil, fmt.Errorf("invalid argument %q; specify a value such as %s=%s", arg, name, example)
		}
		values[name] = &n
	}
	return values, nil
}

// requests returns the requests that change limits in the APIs that own them.
func requests(kind, name string, values map[string]*int64) (all []remote.Request) {
	if kind == "topic" {
		return []remote.Request{{Method: http.MethodPatch, Path: "limits", Query: url.Values{"topics": {name}}, Body: limits.Changes{Limits: values}}}
	}
	quotas := map[quota.Kind]*int64{}
	for _, limit := range slices.Sorted(maps.Keys(values)) {
		path := remote.Rabbit(kind+"-limits", name, limit)
		switch value := values[limit]; {
		case quotaKinds[limit] != "":
			quotas[quotaKinds[limit]] = value
		case value == nil:
			all = append(all, remote.Request{Method: http.MethodDelete, Path: path})
		default:
			all = append(all, remote.Request{Method: http.MethodPut, Path: path, Body: map[string]int64{"value": *value}})
		}
	}
	if len(quotas) > 0 {
		all = append(all, remote.Request{Method: http.MethodPatch, Path: "kafka/quotas", Query: url.Values{"user": {name}},
			Body: map[string]any{"limits": quotas}})
	}
	return all
}
