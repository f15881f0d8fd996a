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

	"trine/internal/cli/brokers"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/front/interop/sharing"
	kafkaapi "trine/internal/protocol/kafka/httpapi"
	kafka "trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
	rocketapi "trine/internal/protocol/rocketmq/httpapi"
	rocketmq "trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

// routes are the API paths that configure each protocol's topics.
var routes = map[sharing.Protocol]string{kafka.Name: "topics", rocketmq.Name: "rocketmq/topics"}

// rocketFlags apply only to RocketMQ topics, and so they select that protocol.
var rocketFlags = []string{"queues", "read-queues", "write-queues", "type", "permission", "broker"}

// topicFlags are the flags of create and alter.
type topicFlags struct {
	rocket                                    rocketapi.Properties
	partitions, replicas, queues, read, write int
	settings                                  []string
}

// addRocketFlags registers the flags for RocketMQ topics. Their help shows the defaults if the topic is being created.
func (f *topicFlags) addRocketFlags(c *commands, cmd *cobra.Command, creating bool) {
	help := func(text, byDefault string) string {
		if creating {
			text += " (default: " + byDefault + ")"
		}
		return "RocketMQ: " + text
	}
	flags := cmd.Flags()
	flags.IntVar(&f.queues, "queues", 0, help("number of queues per broker", "8"))
	flags.IntVar(&f.read, "read-queues", 0, help("number of queues per broker that consumers read", "--queues"))
	flags.IntVar(&f.write, "write-queues", 0, help("number of queues per broker that producers write to", "--queues"))
	flags.StringVar(&f.rocket.MessageType, "type", "", help("message type: "+strings.Join(rocketapi.MessageTypes, ", "), "normal"))
	flags.StringVar(&f.rocket.Permission, "permission", "", help("what clients may do: rw, r (read), w (write) or none", "rw"))
	flags.StringSliceVar(&f.rocket.Brokers, "broker", nil, help("brokers that store the topic, as in trine broker list", "all"))
	term.Offer(cmd, "type", rocketapi.MessageTypes...)
	term.Offer(cmd, "permission", "rw", "r", "w", "none")
	_ = cmd.RegisterFlagCompletionFunc("broker", brokers.Complete(&c.Client)) // the flag exists
}

func (f *topicFlags) addSettingFlag(cmd *cobra.Command, more string) {
	cmd.Flags().StringArrayVar(&f.settings, "setting", nil,
		"topic setting as NAME=VALUE, such as retention.ms=7d or retention.bytes=1GiB for Kafka, or reserve.time=24h for RocketMQ (repeatable)"+more)
	names := rocketapi.TopicSettingNames()
	for _, s := range settings.Topics {
		names = append(names, s.Name)
	}
	slices.Sort(names)
	term.OfferSettings(cmd, slices.Compact(names)...)
}

// request returns the request body for a protocol. It rejects the flags of the other protocol.
func (f *topicFlags) request(cmd *cobra.Command, p sharing.Protocol, name string) (any, error) {
	settings, err := term.ParseSettings(f.settings)
	if err != nil {
		return nil, err
	}
	changed := cmd.Flags().Changed
	for _, limit := range []struct {
		flag       string
		value, max int
	}{{"partitions", f.partitions, topics.PartitionsMax}, {"replicas", f.replicas, topics.ReplicasMax}, {"queues", f.queues, topology.QueuesMax},
		{"read-queues", f.read, topology.QueuesMax}, {"write-queues", f.write, topology.QueuesMax}} {
		if changed(limit.flag) && (limit.value < 1 || limit.value > limit.max) {
			return nil, fmt.Errorf("invalid --%s %d: must be from 1 to %d", limit.flag, limit.value, limit.max)
		}
	}
	if p == kafka.Name {
		if i := slices.IndexFunc(rocketFlags, changed); i >= 0 {
			return nil, fmt.Errorf("--%s applies only to RocketMQ topics", rocketFlags[i])
		}
		if value, set := settings["trine.min.zones"]; set && value == nil && cmd.Name() == "create" {
			return nil, errors.New("--setting trine.min.zones has no value; specify a number of zones from 1 to 7, or omit the setting")
		}
		return kafkaapi.TopicChange{Name: name, Properties: kafkaapi.Properties{Settings: settings,
			Partitions: term.IfSet(cmd, "partitions", f.partitions), Copies: term.IfSet(cmd, "replicas", f.replicas)}}, nil
	}
	switch {
	case changed("partitions"):
		return nil, errors.New("--partitions applies only to Kafka topics; for a RocketMQ topic, set the number of queues per broker with --queues")
	case changed("replicas"):
		return nil, errors.New("--replicas applies only to Kafka topics; RocketMQ topics use the replication mode of their brokers (see trine broker alter)")
	}
	t := &f.rocket
	t.Settings, t.Queues = settings, term.IfSet(cmd, "queues", f.queues)
	t.ReadQueues, t.WriteQueues = term.IfSet(cmd, "read-queues", f.read), term.IfSet(cmd, "write-queues", f.write)
	return rocketapi.TopicChange{Name: name, Properties: *t}, nil
}

// selectProtocol sets and returns the protocol that --protocol or a RocketMQ flag selects, or else Kafka. It does not
// depend on which topics exist, so that repeating a command never changes another protocol's topic of the same name.
func (c *commands) selectProtocol(cmd *cobra.Command) (sharing.Protocol, error) {
	p := sharing.Protocol(c.protocol)
	switch {
	case routes[p] != "":
	case p != "":
		return "", term.CheckTopicProtocol(c.protocol)
	case slices.ContainsFunc(rocketFlags, cmd.Flags().Changed):
		p = rocketmq.Name
	default:
		p, c.kafkaByDefault = kafka.Name, true
	}
	c.protocol = string(p) // so that prompts and suggestions are about the same topic
	return p, nil
}

// rocketHint returns an error that suggests --protocol rocketmq if the user may have meant a RocketMQ topic, or nil.
func (c *commands) rocketHint(name string) error {
	if !c.mayMeanRocketMQ(name) {
		return nil
	}
	return fmt.Errorf("topic %q not found in Kafka; to select the RocketMQ topic with that name, add --protocol rocketmq", name)
}

// mayMeanRocketMQ reports whether Kafka was selected by default although RocketMQ has a topic with the name.
func (c *commands) mayMeanRocketMQ(name string) bool {
	if !c.kafkaByDefault {
		return false
	}
	o, _ := (&commands{Client: c.Client, protocol: string(rocketmq.Name)}).one(name)
	return o != nil
}

func (c *commands) create() *cobra.Command {
	var f topicFlags
	cmd := &cobra.Command{
		Use:     "create NAME",
		Aliases: []string{"add"},
		Short:   "Create a Kafka or RocketMQ topic",
		Long: "Create a Kafka topic, or a RocketMQ topic with --protocol rocketmq or any RocketMQ flag.\n" +
			"A RocketMQ topic uses the replication mode of its brokers; see trine broker.\n" +
			"To make a topic available to other protocols, use trine stream share.",
		Example: "  trine topic create clicks --partitions 4 --setting retention.ms=1d\n" +
			"  trine topic create orders --protocol rocketmq --type fifo --queues 4",
		Args: exact("clicks --partitions 4"),
	}
	change := c.Changer(cmd, remote.Creates)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		p, err := c.selectProtocol(cmd)
		if err != nil {
			return err
		}
		request := remote.Request{Method: http.MethodPost, Path: routes[p]}
		if request.Body, err = f.request(cmd, p, args[0]); err != nil {
			return err
		}
		var created rocketapi.TopicDescription
		if p == rocketmq.Name {
			request.Result = &created
		}
		return change.Run(func(w io.Writer) {
			fmt.Fprintf(w, "Created topic %q%s.\n", args[0], placement(&created))
			c.warnAboutSettings(p, args[0])
		}, request)
	}
	cmd.Flags().IntVar(&f.partitions, "partitions", 0, "Kafka: number of partitions (default: the node's --kafka-partitions)")
	cmd.Flags().IntVar(&f.replicas, "replicas", 0, "Kafka: replication factor (default: the node's --kafka-replicas, or the cluster's default)")
	f.addRocketFlags(c, cmd, true)
	f.addSettingFlag(cmd, "")
	return cmd
}

// warnAboutSettings prints the warnings for a Kafka topic's settings, if the user may read them.
func (c *commands) warnAboutSettings(p sharing.Protocol, name string) {
	var d kafkaapi.Description
	if p == kafka.Name && c.Call(http.MethodGet, routes[p], url.Values{"name": {name}}, nil, &d) == nil {
		printWarnings(d.Settings)
	}
}

func printWarnings(settings []monitor.Setting) {
	for _, s := range settings {
		if s.Warning != "" {
			term.Warn("%s", term.Text(s.Warning))
		}
	}
}

// placement lists the brokers of a new RocketMQ topic, which exclude those that are down.
func placement(d *rocketapi.TopicDescription) string {
	if len(d.Brokers) == 0 {
		return ""
	}
	var names []string
	for _, b := range d.Brokers {
		names = append(names, b.Name)
	}
	return fmt.Sprintf(" for %s messages on %s", d.MessageType, term.List(names))
}

func (c *commands) alter() *cobra.Command {
	var f topicFlags
	cmd := &cobra.Command{
		Use:   "alter NAME",
		Short: "Change a topic's settings, partitions or queues",
		Long: "Change a topic's settings, partitions or queues. Anything that you do not specify keeps its value.\n" +
			"If one part of the change is refused, nothing changes. In a terminal, the command asks before it deletes\n" +
			"messages or replicas.\n" +
			"A RocketMQ topic requires --protocol rocketmq or a RocketMQ flag.\n\n" +
			"For a RocketMQ topic, --broker selects the brokers whose queues and permission change, and adds the\n" +
			"topic to those that do not have it. If you lower --queues, consumers continue to read the removed queues that\n" +
			"have unread messages. Repeat the command when those are consumed.\n\n" +
			"For a Kafka topic, --replicas changes the replication factor of all partitions. The cluster copies them in\n" +
			"the background, and raises their minimum of in-sync replicas when the new replicas have caught up.",
		Example: "  trine topic alter clicks --partitions 8 --setting retention.ms=1h\n" +
			"  trine topic alter clicks --setting retention.ms=\n" +
			"  trine topic alter clicks --replicas 3\n" +
			"  trine topic alter orders --queues 8 --setting reserve.time=24",
		Args:              exact("clicks --partitions 8"),
		ValidArgsFunction: c.complete(1),
	}
	change := c.Changer(cmd, remote.Destroys)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !slices.ContainsFunc(append([]string{"partitions", "replicas", "setting"}, rocketFlags...), cmd.Flags().Changed) {
			return errors.New("no changes specified; use --partitions, --replicas or --setting, or a RocketMQ flag such as --queues")
		}
		p, err := c.selectProtocol(cmd)
		if err != nil {
			return err
		}
		body, err := f.request(cmd, p, args[0])
		if err != nil {
			return err
		}
		return c.missing(change.Run(func(w io.Writer) {
			if len(change.Plan.Changes) == 0 {
				fmt.Fprintf(w, "Topic %q is unchanged.\n", args[0])
			} else {
				fmt.Fprintf(w, "Updated topic %q.\n", args[0])
			}
			c.warnAboutSettings(p, args[0])
		}, remote.Request{Method: http.MethodPatch, Path: routes[p], Query: url.Values{"name": args}, Body: body}), args...)
	}
	cmd.Flags().IntVar(&f.partitions, "partitions", 0, "Kafka: new number of partitions (can only increase)")
	cmd.Flags().IntVar(&f.replicas, "replicas", 0, "Kafka: new replication factor of all partitions")
	f.addRocketFlags(c, cmd, false)
	f.addSettingFlag(cmd, "; an empty value restores the default")
	return cmd
}

func (c *commands) delete() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "delete NAME...",
		Aliases: []string{"rm"},
		Short:   "Delete topics and their messages",
		Long: "Delete topics and their messages. A RocketMQ topic requires --protocol rocketmq.\n" +
			"If both protocols have a topic with the name, --protocol is required.",
		Example:           "  trine topic delete clicks\n  trine topic delete orders --protocol rocketmq",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: c.complete(100),
	}
	change := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		p, err := c.selectProtocol(cmd)
		if err != nil {
			return err
		}
		var requests []remote.Request
		for i, name := range args {
			if c.mayMeanRocketMQ(name) {
				if o, _ := c.one(name); o != nil { // otherwise, the error has the hint
					return ambiguous(name)
				}
			}
			if !slices.Contains(args[:i], name) {
				requests = append(requests, remote.Request{Method: http.MethodDelete, Path: routes[p], Query: url.Values{"name": {name}}})
			}
		}
		return c.missing(change.Run(func(w io.Writer) {
			for _, r := range requests {
				name := r.Query.Get("name") // a node of the previous release has no plan that names it
				if slices.ContainsFunc(change.Plan.Changes, func(c operation.Change) bool { return c.Name == name || c.Name == "" }) {
					fmt.Fprintf(w, "Deleted topic %q.\n", name)
				}
			}
		}, requests...), args...)
	}
	return cmd
}
