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

	"trine/internal/admin"
	"trine/internal/admin/health"
	"trine/internal/cli/term"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	kafkaapi "trine/internal/protocol/kafka/httpapi"
	kafka "trine/internal/protocol/kafka/interop"
	rocketapi "trine/internal/protocol/rocketmq/httpapi"
	rocketmq "trine/internal/protocol/rocketmq/interop"
	"trine/internal/service/monitor"
	"trine/internal/util/english"
)

// routes are the API paths that configure each protocol's topics.
var routes = map[sharing.Protocol]string{kafka.Name: "topics", rocketmq.Name: "rocketmq/topics"}

// rocketFlags apply only to RocketMQ topics, and so they select that protocol.
var rocketFlags = []string{"queues", "read-queues", "write-queues", "type", "permission", "broker"}

// topicFlags are the flags of create and alter.
type topicFlags struct {
	kafka               kafkaapi.Topic
	rocket              rocketapi.Topic
	queues, read, write int
	settings            []string
}

// addRocketFlags registers the flags for RocketMQ topics. Their help shows the defaults if the topic is being created.
func (f *topicFlags) addRocketFlags(cmd *cobra.Command, creating bool) {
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
	_ = cmd.RegisterFlagCompletionFunc("type", cobra.FixedCompletions(rocketapi.MessageTypes, cobra.ShellCompDirectiveNoFileComp))
}

// request returns the request body for a protocol. It rejects the flags of the other protocol.
func (f *topicFlags) request(cmd *cobra.Command, p sharing.Protocol, name string) (any, error) {
	settings, err := term.ParseSettings(f.settings)
	if err != nil {
		return nil, err
	}
	changed := cmd.Flags().Changed
	if p == kafka.Name {
		if i := slices.IndexFunc(rocketFlags, changed); i >= 0 {
			return nil, fmt.Errorf("--%s applies only to RocketMQ topics", rocketFlags[i])
		}
		f.kafka.Name, f.kafka.Settings = name, settings
		return &f.kafka, nil
	}
	switch {
	case changed("partitions"):
		return nil, errors.New("--partitions applies only to Kafka topics; for a RocketMQ topic, set the number of queues per broker with --queues")
	case changed("replicas"):
		return nil, errors.New("--replicas applies only to Kafka topics; RocketMQ topics use the replication mode of their brokers (see trine broker alter)")
	}
	t := &f.rocket
	t.Name, t.Settings, t.Queues = name, settings, term.IfSet(cmd, "queues", f.queues)
	t.ReadQueues, t.WriteQueues = term.IfSet(cmd, "read-queues", f.read), term.IfSet(cmd, "write-queues", f.write)
	return t, nil
}

// selectProtocol sets and returns the protocol that --protocol or a RocketMQ flag selects, or else Kafka. It does not
// depend on which topics exist, so that repeating a command never changes another protocol's topic of the same name.
func (c *commands) selectProtocol(cmd *cobra.Command) (sharing.Protocol, error) {
	p := sharing.Protocol(c.protocol)
	switch {
	case routes[p] != "":
	case p != "":
		return "", fmt.Errorf("invalid --protocol %q (use %s)", p, interop.Words(interop.WithTopics(), "or"))
	case slices.ContainsFunc(rocketFlags, cmd.Flags().Changed):
		p = rocketmq.Name
	default:
		p, c.kafkaByDefault = kafka.Name, true
	}
	c.protocol = string(p) // so that prompts and suggestions are about the same topic
	return p, nil
}

var errRocketTopic = errors.New("to select the RocketMQ topic with that name, add --protocol rocketmq")

// rocketHint returns an error that suggests --protocol rocketmq if the user may have meant a RocketMQ topic, or nil.
func (c *commands) rocketHint(name string) error {
	if !c.mayMeanRocketMQ(name) {
		return nil
	}
	return fmt.Errorf("topic %q not found in Kafka; %w", name, errRocketTopic)
}

// mayMeanRocketMQ reports whether Kafka was selected by default although RocketMQ has a topic with the name.
func (c *commands) mayMeanRocketMQ(name string) bool {
	if !c.kafkaByDefault {
		return false
	}
	o, _ := (&commands{Client: c.Client, protocol: string(rocketmq.Name)}).one(name)
	return o != nil
}

const settingHelp = "topic setting as NAME=VALUE, such as retention.ms=60000 for Kafka or reserve.time=24 for RocketMQ (repeatable)"

func (c *commands) create() *cobra.Command {
	var f topicFlags
	cmd := &cobra.Command{
		Use:     "create NAME",
		Aliases: []string{"add"},
		Short:   "Create a Kafka or RocketMQ topic",
		Long: "Create a Kafka topic, or a RocketMQ topic with --protocol rocketmq or any RocketMQ flag.\n" +
			"A RocketMQ topic uses the replication mode of its brokers; see trine broker.\n" +
			"To make a topic available to other protocols, use trine stream share.",
		Example: "  trine topic create clicks --partitions 4 --setting retention.ms=86400000\n" +
			"  trine topic create orders --protocol rocketmq --type fifo --queues 4",
		Args: exact("clicks --partitions 4"),
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := c.selectProtocol(cmd)
			if err != nil {
				return err
			}
			body, err := f.request(cmd, p, args[0])
			if err != nil {
				return err
			}
			if value, set := f.kafka.Settings["trine.min.zones"]; set && value == nil {
				return errors.New("--setting trine.min.zones has no value; specify a number of zones from 1 to 7, or omit the setting")
			}
			var created rocketapi.TopicDescription
			var answer any
			if p == rocketmq.Name {
				answer = &created
			}
			if err := c.Call(http.MethodPost, routes[p], nil, body, answer); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Created topic %q%s.\n", args[0], placement(&created))
			c.warnAboutSettings(p, args[0])
			return nil
		},
	}
	cmd.Flags().Int32Var(&f.kafka.Partitions, "partitions", 0, "Kafka: number of partitions (default: the node's --kafka-partitions)")
	cmd.Flags().Int16Var(&f.kafka.Copies, "replicas", 0, "Kafka: replication factor (default: the node's --kafka-replicas, or the cluster's default)")
	f.addRocketFlags(cmd, true)
	cmd.Flags().StringArrayVar(&f.settings, "setting", nil, settingHelp)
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

// reportKeptQueues tells the user about the brokers that have kept more read queues than --queues specifies.
func (c *commands) reportKeptQueues(w io.Writer, name string, f *topicFlags) {
	var d rocketapi.TopicDescription
	_ = c.Call(http.MethodGet, routes[rocketmq.Name], url.Values{"name": {name}}, nil, &d) // the change itself has succeeded
	for _, b := range d.Brokers {
		if b.ReadQueues > f.queues && (len(f.rocket.Brokers) == 0 || slices.Contains(f.rocket.Brokers, b.Name)) {
			fmt.Fprintf(w, "%s keeps %d read queues, because they have unread messages. Repeat this command when they are consumed.\n",
				b.Name, b.ReadQueues)
		}
	}
}

func (c *commands) alter() *cobra.Command {
	var f topicFlags
	var replicas int
	cmd := &cobra.Command{
		Use:   "alter NAME",
		Short: "Change a topic's settings, partitions or queues",
		Long: "Change a topic's settings, partitions or queues. Anything that you do not specify keeps its value.\n" +
			"A RocketMQ topic requires --protocol rocketmq or a RocketMQ flag.\n\n" +
			"For a RocketMQ topic, --broker selects the brokers whose queues and permission change, and adds the\n" +
			"topic to those that do not have it. If you lower --queues, consumers continue to read the removed queues that\n" +
			"have unread messages. Repeat the command when those are consumed.\n\n" +
			"For a Kafka topic, --replicas changes the replication factor of all partitions. The cluster copies them in\n" +
			"the background, and raises their minimum of in-sync replicas when the new replicas have caught up.",
		Example: "  trine topic alter clicks --partitions 8 --setting retention.ms=3600000\n" +
			"  trine topic alter clicks --setting retention.ms=\n" +
			"  trine topic alter clicks --replicas 3\n" +
			"  trine topic alter orders --queues 8 --setting reserve.time=24",
		Args: exact("clicks --partitions 8"),
		RunE: func(cmd *cobra.Command, args []string) error {
			resizes := cmd.Flags().Changed("replicas")
			if f.kafka.Partitions == 0 && len(f.settings) == 0 && !resizes && !slices.ContainsFunc(rocketFlags, cmd.Flags().Changed) {
				return errors.New("no changes specified; use --partitions, --replicas or --setting, or a RocketMQ flag such as --queues")
			}
			if resizes && (replicas < 1 || replicas > replicasMax) {
				return fmt.Errorf("invalid --replicas %d: must be from 1 to %d", replicas, replicasMax)
			}
			p, err := c.selectProtocol(cmd)
			if err != nil {
				return err
			}
			body, err := f.request(cmd, p, args[0])
			if err != nil {
				return err
			}
			if resizes {
				if err := c.checkReplicationFactor(args[0], replicas); err != nil {
					return err
				}
			}
			if err := c.Call(http.MethodPatch, routes[p], url.Values{"name": args}, body, nil); err != nil {
				return c.missing(err, args[0])
			}
			if cmd.Flags().Changed("queues") && !cmd.Flags().Changed("read-queues") {
				c.reportKeptQueues(cmd.ErrOrStderr(), args[0], &f)
			}
			if resizes {
				if err := c.setReplicationFactor(args[0], replicas); err != nil {
					return err
				}
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Updated topic %q.\n", args[0])
			c.warnAboutSettings(p, args[0])
			return nil
		},
		ValidArgsFunction: c.complete(1),
	}
	cmd.Flags().Int32Var(&f.kafka.Partitions, "partitions", 0, "Kafka: new number of partitions (can only increase)")
	cmd.Flags().IntVar(&replicas, "replicas", 0, "Kafka: new replication factor of all partitions")
	f.addRocketFlags(cmd, false)
	cmd.Flags().StringArrayVar(&f.settings, "setting", nil, settingHelp+"; an empty value restores the default")
	return cmd
}

// replicasMax is the highest replication factor.
const replicasMax = 7

// checkReplicationFactor returns an error if a Kafka topic does not exist, or if the cluster has too few nodes.
func (c *commands) checkReplicationFactor(topic string, replicas int) error {
	if _, err := c.one(topic); err != nil {
		return err
	}
	var cluster admin.Replicas
	if err := c.Call(http.MethodGet, "cluster/replicas", nil, nil, &cluster); err != nil {
		return err
	}
	if replicas > cluster.Nodes {
		return fmt.Errorf("invalid --replicas %d: the cluster has only %s", replicas,
			english.Count(cluster.Nodes, "node that stores messages", "nodes that store messages"))
	}
	return nil
}

// setReplicationFactor changes each partition of a Kafka topic. It can be repeated after a failure.
func (c *commands) setReplicationFactor(topic string, replicas int) error {
	var partitions []health.Stream
	if err := c.Call(http.MethodGet, "streams", url.Values{"prefix": {"kafka/" + topic + "/"}}, nil, &partitions); err != nil {
		return err
	}
	if len(partitions) == 0 {
		return fmt.Errorf("topic %q has no partitions of its own; change the topic or stream that it is shared from", topic)
	}
	for i, p := range partitions {
		if err := c.Call(http.MethodPatch, "streams", url.Values{"name": {p.Name}}, admin.Change{Copies: replicas}, nil); err != nil {
			return fmt.Errorf("changed %d of %d partitions: %w", i, len(partitions), err)
		}
	}
	return nil
}

func (c *commands) delete() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "delete NAME...",
		Aliases: []string{"rm"},
		Short:   "Delete topics and their messages",
		Long: "Delete topics and their messages. A RocketMQ topic requires --protocol rocketmq.\n" +
			"If both protocols have a topic with the name, --protocol is required.",
		Example: "  trine topic delete clicks\n  trine topic delete orders --protocol rocketmq",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := c.selectProtocol(cmd)
			if err != nil {
				return err
			}
			for _, name := range args {
				if !c.mayMeanRocketMQ(name) {
					continue
				}
				if o, _ := c.one(name); o != nil { // otherwise, the error has the hint
					return ambiguous(name)
				}
			}
			if err := c.ask(yes, "delete", args); err != nil {
				return err
			}
			var all []error
			for _, name := range args {
				err := c.missing(c.Call(http.MethodDelete, routes[p], url.Values{"name": {name}}, nil, nil), name)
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
