package messages

import (
	"fmt"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
)

// Publish completes trine queue publish or trine exchange publish, which are trine produce for a single message. The
// command's arguments are a name and an optional body. kind is bulk.Queue or bulk.Exchange.
func Publish(cmd *cobra.Command, client *remote.Client, vhost *string, kind string) *cobra.Command {
	c := &produceCommand{partition: -1}
	f := cmd.Flags()
	f.StringArrayVar(&c.properties, "property", nil, "message property as NAME=VALUE, such as content_type=text/plain (repeatable)")
	f.StringArrayVar(&c.headers, "header", nil, "message header as NAME=VALUE (repeatable)")
	parameter := "name"
	if kind == bulk.Exchange {
		parameter = "exchange"
		f.StringVarP(&c.routingKey, "key", "k", "", "routing key")
		term.AllowEmpty(f, "key")
	}
	cmd.Args = cobra.RangeArgs(1, 2)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c.session = session{Client: *client, protocol: "amqp", vhost: *vhost}
		if c.files = []string{"-"}; len(args) == 2 && args[1] != "-" {
			c.body = &args[1]
		}
		name, parameter := args[0], parameter
		if kind == bulk.Exchange && name == "amq.default" {
			name, parameter, c.routingKey = c.routingKey, "name", ""
		}
		if err := c.find(parameter, name, auth.Write); err != nil {
			return err
		}
		if err := c.buildTemplate(cmd); err != nil {
			return err
		}
		c.template.Key = nil // --key is the routing key here
		interrupted, aborted, stop := interrupts()
		defer stop()
		p := newProducer(&c.session, &c.input, false)
		if err := p.run(interrupted, aborted); err != nil && p.unknown > 0 {
			return fmt.Errorf("%w; the message may have been stored", err)
		} else if err != nil {
			return err
		}
		fmt.Fprintf(cmd.OutOrStdout(), "Published to %s %q.\n", kind, args[0])
		return nil
	}
	return cmd
}
