package messages

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	rocketmq "trine/internal/protocol/rocketmq/interop"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
)

// produceCommand is the flags of trine produce.
type produceCommand struct {
	session
	input
	key, exchange, routingKey string
	tag, messageGroup         string
	delay                     time.Duration
	partition                 int
	atLeastOnce               bool
	headers, properties       []string
}

// Produce returns `trine produce`.
func Produce() *cobra.Command {
	c := &produceCommand{}
	cmd := &cobra.Command{
		Use:   "produce NAME [FILE...]",
		Short: "Send messages from standard input to a queue or topic",
		Long: "Send each line of standard input as a message to the queue or topic NAME. If files are specified,\n" +
			"each file is sent as one message instead; - is standard input. With --exchange, omit NAME.\n\n" +
			"The exit code is 0 only if every message was acknowledged. Otherwise, the command reports how many were.\n" +
			"The user needs the management tag.",
		Example: "  seq 1000 | trine produce clicks\n" +
			"  printf 'user-7:login\\n' | trine produce clicks --key-delimiter : --header source=web\n" +
			"  trine produce images logo.png icon.png\n" +
			"  trine produce --exchange amq.topic --routing-key orders.eu < orders.txt\n" +
			"  trine consume clicks --format json | trine produce clicks-copy --format json",
		RunE: c.run,
	}
	f := cmd.Flags()
	f.StringVar(&c.format, "format", formatRaw, "input format: raw (message bodies) or json (one object per line, as trine consume prints)")
	f.StringVarP(&c.delimiterText, "delimiter", "D", "", `message separator, such as '\0'; the input is then read as exact bytes `+
		"(default: LF or CRLF line endings)")
	f.StringVarP(&c.keyDelimiterText, "key-delimiter", "K", "", "separator between the key and the body of each message")
	f.StringVarP(&c.key, "key", "k", "", "key of all messages; messages with the same key go to the same partition")
	f.StringArrayVarP(&c.headers, "header", "H", nil, "message header as NAME=VALUE (repeatable)")
	f.IntVarP(&c.partition, "partition", "p", -1, "target partition; -1 chooses by key, even for JSON lines that have a partition")
	f.BoolVarP(&c.tombstones, "tombstones", "Z", false, "send empty bodies as tombstones, which delete their key in a compacted topic")
	f.BoolVar(&c.skipEmpty, "skip-empty", false, "ignore empty lines instead of sending empty messages")
	f.StringArrayVar(&c.properties, "property", nil, "AMQP or RocketMQ message property as NAME=VALUE, such as content_type=text/plain (repeatable)")
	f.StringVar(&c.exchange, "exchange", "", "AMQP exchange to publish to, instead of a queue")
	f.StringVar(&c.routingKey, "routing-key", "", "routing key for --exchange (default: the message key)")
	term.AllowEmpty(f, "key", "routing-key")
	f.StringVar(&c.tag, "tag", "", "RocketMQ message tag")
	f.StringVar(&c.messageGroup, "message-group", "", "RocketMQ message group, required for FIFO topics")
	term.DurationVar(f, &c.delay, "delay", 0, "RocketMQ delivery delay, such as 30s; required for delay topics")
	f.BoolVar(&c.atLeastOnce, "at-least-once", false, "resend messages whose outcome is unknown instead of stopping; this can create duplicates")
	c.session.flags(cmd)
	completeName := cmd.ValidArgsFunction
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, part string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 || c.exchange != "" {
			return nil, cobra.ShellCompDirectiveDefault // files
		}
		return completeName(cmd, args, part)
	}
	return cmd
}

func (c *produceCommand) run(cmd *cobra.Command, args []string) error {
	parameter, name := "exchange", c.exchange
	if c.files = args; !cmd.Flags().Changed("exchange") {
		if len(args) == 0 {
			return errors.New("trine produce requires a queue or topic name; for example: echo hello | trine produce clicks")
		}
		parameter, name, c.files = "name", args[0], args[1:]
	}
	if err := c.checkInputFlags(cmd); err != nil {
		return err
	}
	if err := c.find(parameter, name, auth.Write); err != nil {
		return err
	}
	if err := c.checkTargetFlags(cmd); err != nil {
		return err
	}
	if err := c.buildTemplate(cmd); err != nil {
		return err
	}
	if len(c.files) == 0 && term.Asked() {
		fmt.Fprintf(term.Stderr, "Enter messages for %s, one per line. Press Ctrl-D to finish.\n", c.describe())
	}
	interrupted, aborted, stop := interrupts()
	defer stop()
	p := newProducer(&c.session, &c.input, c.atLeastOnce)
	if err := p.run(interrupted, aborted); err != nil {
		return p.report(err, interrupted.Err() != nil)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "Produced %s to %s.\n", countMessages(p.acknowledged), c.describe())
	return nil
}

func (c *produceCommand) checkInputFlags(cmd *cobra.Command) error {
	set := cmd.Flags().Changed
	switch {
	case set("key") && set("key-delimiter"):
		return errors.New("--key cannot be used with --key-delimiter")
	case set("exchange") && set("protocol") && c.protocol != "amqp":
		return errors.New("--exchange requires the protocol amqp")
	case c.delay < 0:
		return fmt.Errorf("invalid --delay %s: must not be negative", c.delay)
	}
	for _, name := range c.files {
		if _, err := os.Stat(name); err != nil && name != "-" {
			return fmt.Errorf("%w; the arguments after the name are files, so pass message text on standard input", err)
		}
	}
	if len(c.files) > 0 {
		const situation = "files, each of which is one message; redirect standard input with < to read lines from a file"
		if err := rejectFlags(cmd, situation, "format", "delimiter", "key-delimiter", "tombstones", "skip-empty"); err != nil {
			return err
		}
	}
	return c.formatFlags.parse(cmd)
}

// checkTargetFlags refuses the flags that do not apply to the target.
func (c *produceCommand) checkTargetFlags(cmd *cobra.Command) error {
	var unused []string
	if c.target.Kind != bulk.Exchange {
		unused = append(unused, "routing-key")
	}
	if c.target.Kind != bulk.Topic {
		unused = append(unused, "partition")
	}
	if c.target.Protocol != rocketmq.Name {
		unused = append(unused, "tag", "message-group", "delay")
	}
	if c.propertyNames() == nil {
		unused = append(unused, "property")
	}
	if err := rejectFlags(cmd, c.describe(), unused...); err != nil {
		return err
	}
	if err := bulk.CheckPartition(c.partition, c.target.Partitions); err != nil {
		return fmt.Errorf("invalid --partition: %w", err)
	}
	return nil
}

// propertyNames returns the message properties of the target's protocol.
func (c *produceCommand) propertyNames() []string {
	switch {
	case c.target.Kind != bulk.Topic:
		return bulk.AMQPProperties
	case c.target.Protocol == rocketmq.Name:
		return bulk.RocketMQProperties
	}
	return nil
}

// buildTemplate converts the flags to the fields that all messages have.
func (c *produceCommand) buildTemplate(cmd *cobra.Command) (err error) {
	set, a := cmd.Flags().Changed, &c.attributes
	a.RoutingKey = c.routingKey
	for _, text := range c.headers {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return fmt.Errorf("invalid --header %q (expected NAME=VALUE)", text)
		}
		c.addHeader(name, value)
	}
	for _, text := range c.properties {
		name, value, ok := strings.Cut(text, "=")
		if !ok || !slices.Contains(c.propertyNames(), name) {
			return fmt.Errorf("invalid --property %q (expected NAME=VALUE with one of the names %s)", text, strings.Join(c.propertyNames(), ", "))
		}
		bulk.Set(&a.Properties, name, any(value))
	}
	for _, p := range []struct {
		flag, name string
		value      any
	}{{"tag", "tag", c.tag}, {"message-group", "message_group", c.messageGroup}, {"delay", "delay_ms", c.delay.Milliseconds()}} {
		if set(p.flag) {
			bulk.Set(&a.Properties, p.name, p.value)
		}
	}
	c.template = bulk.Message{Partition: c.partition, Offset: -1, Time: -1}
	if set("key") {
		c.template.Key = append([]byte{}, c.key...)
	}
	c.overridePartition, c.bytesMax = set("partition"), c.target.BytesMax
	c.template.Attributes, err = a.Encode()
	return err
}

// addHeader adds a --header. AMQP headers have types, as in trine queue publish. A repeated name becomes a list.
func (c *produceCommand) addHeader(name, text string) {
	value := bulk.HeaderValue(append([]byte{}, text...))
	if c.target.Kind != bulk.Topic && utf8.ValidString(text) {
		value = remote.Value(text)
	}
	bulk.AddHeader(&c.attributes.Headers, name, value)
}
